//! Requests and answers, command by command.

use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Command, Outcome, Request, Sequence};
use qlab_parts::own_sessions::Client;

/// The answer to one command: an outcome, or a status and a value.
pub(super) enum Reply<'a> {
    Written(Outcome),
    Read((u8, &'a [u8])),
}

/// The well-formed commands of a request.
pub(super) fn commands(request: &Request) -> impl Iterator<Item = (Client, Command<'_>)> {
    let (Request::Write(batch) | Request::Read(batch)) = request;
    batch.bursts().flat_map(|burst| {
        burst
            .commands()
            .filter_map(move |(at, bytes)| Some(((burst.session, at), Command::parse(bytes).ok()?)))
    })
}

/// The answers in a frame of a correct replica.
pub(super) fn replies(frame: &[u8]) -> Vec<(Client, Reply<'_>)> {
    let mut replies = Vec::new();
    for answer in answers(frame).map(|answer| answer.expect("correct replicas send valid answers")) {
        let clients = (answer.first.0..).map(|at| (answer.session, Sequence(at)));
        match answer.body {
            AnswerBody::Written(all) => replies.extend(clients.zip(all.iter().map(Reply::Written))),
            AnswerBody::Values(all) => replies.extend(clients.zip(all.iter().map(Reply::Read))),
            AnswerBody::Refused(_) | AnswerBody::Moved(_) => {}
        }
    }
    replies
}
