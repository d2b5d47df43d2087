//! One connection to Valkey, and what its errors mean.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::oneshot;

use super::resp::{Commands, Reply};
use crate::client::{Failure, Lifetime};
use crate::contact::Contact;
use crate::internal::DATABASE;
use crate::stream::{self, Outbox, lock};

/// Room for the replies of one read from the stream.
const READ_BYTES: usize = 8 << 10;
/// The codes of errors of a server that cannot execute a command now.
const BUSY: [&str; 5] = ["LOADING", "BUSY", "MASTERDOWN", "TRYAGAIN", "READONLY"];
/// The beginnings of the other errors with which a server refuses a command before it executes it.
const REFUSED: [&str; 16] = [
    "ASK ",
    "CLUSTERDOWN ",
    "CROSSSLOT ",
    "DENIED ",
    "MISCONF ",
    "MOVED ",
    "NOAUTH ",
    "NOPERM ",
    "NOREPLICAS ",
    "OOM ",
    "REDIRECT ",
    "WRONGTYPE ",
    "ERR max number of clients",
    "ERR syntax error",
    "ERR unknown ",
    "ERR wrong number of arguments",
];
/// The parts of errors of `AUTH` that are repeated. The rest may contain the password.
const LOGIN_ERRORS: [&str; 5] = [
    "WRONGPASS",
    "unknown command",
    "without any password configured",
    "max number of clients",
    "protected mode",
];

/// A connection. Any number of commands may be outstanding, and their replies come in order.
pub(super) struct Link {
    outbox: Outbox,
    /// Who waits for replies, oldest first, or why the connection has ended.
    callers: Mutex<Result<VecDeque<Caller>, Failure>>,
}

struct Caller {
    /// Number of its commands.
    count: usize,
    replies: Vec<Reply>,
    answer: oneshot::Sender<Vec<Reply>>,
}

impl Link {
    /// Connects, logs in, and selects the database. The connection lasts as long as `lifetime`.
    pub(super) async fn dial(
        contact: &Contact,
        member: usize,
        lifetime: &mut Lifetime,
    ) -> Result<Arc<Self>, Failure> {
        let (reader, writer) = tokio::io::split(stream::open(contact, member, &[]).await?);
        let link = Arc::new(Self { outbox: Outbox::default(), callers: Mutex::new(Ok(VecDeque::new())) });
        let serving = Serving(link.clone());
        lifetime.spawn(async move {
            let link = &serving.0;
            let failure = tokio::select! {
                biased;
                Err(failure) = link.read(reader) => failure,
                failure = link.outbox.drain(writer) => failure,
            };
            link.end(failure.clone());
            failure
        });
        if let Some(password) = &contact.access.password {
            link.log_in(contact.access.user.as_deref(), password).await?;
        }
        if let Some(database) = contact.options.get(DATABASE).and_then(|number| number.as_integer()) {
            let selected = link.call(&Commands::of(&["SELECT", &database.to_string()])).await;
            selected.map_err(|failure| Failure::Refused(format!("database {database}: {failure}")))?;
        }
        Ok(link)
    }

    /// Sends one or more commands at once. The result has a reply for each.
    pub(super) fn send(
        self: &Arc<Self>,
        commands: &Commands,
    ) -> impl Future<Output = Result<Vec<Reply>, Failure>> + use<> {
        let (link, (answer, replies)) = (self.clone(), oneshot::channel());
        if let Ok(callers) = &mut *lock(&self.callers) {
            callers.push_back(Caller {
                count: commands.count,
                replies: Vec::with_capacity(commands.count),
                answer,
            });
            self.outbox.push(|bytes| bytes.extend_from_slice(&commands.bytes));
        }
        async move {
            replies
                .await
                .map_err(|_| lock(&link.callers).as_ref().err().cloned().unwrap_or_else(Failure::closed))
        }
    }

    /// Sends one command at once. An error in its reply is a failure.
    pub(super) fn call(
        self: &Arc<Self>,
        command: &Commands,
    ) -> impl Future<Output = Result<Reply, Failure>> + use<> {
        let replies = self.send(command);
        async { checked(replies.await?.remove(0)) }
    }

    async fn log_in(self: &Arc<Self>, user: Option<&str>, password: &str) -> Result<(), Failure> {
        let words: Vec<&str> = ["AUTH"].into_iter().chain(user).chain([password]).collect();
        match &self.send(&Commands::of(&words)).await?[..] {
            [Reply::Okay] => Ok(()),
            [Reply::Error(error)] => {
                let known = LOGIN_ERRORS.iter().find(|part| error.contains(**part));
                Err(Failure::Refused(format!(
                    "authentication failed: {}",
                    known.unwrap_or(&"AUTH was refused")
                )))
            }
            _ => Err(Failure::malformed()),
        }
    }

    async fn read(&self, mut stream: impl AsyncRead + Unpin) -> Result<Infallible, Failure> {
        let mut buffer = Vec::new();
        loop {
            buffer.reserve(READ_BYTES);
            if stream.read_buf(&mut buffer).await? == 0 {
                return Err(Failure::closed());
            }
            let unread = self.deliver(&buffer)?;
            buffer.drain(..buffer.len() - unread);
        }
    }

    /// Passes the complete replies to their callers, and returns the length of the rest. A server that refuses a connection
    /// says why before it has read a command.
    fn deliver(&self, mut bytes: &[u8]) -> Result<usize, Failure> {
        let mut callers = lock(&self.callers);
        let callers = callers.as_mut().map_err(|failure| failure.clone())?;
        while let Some(reply) = Reply::take(&mut bytes)? {
            match callers.front_mut() {
                Some(caller) => caller.replies.push(reply),
                None => return Err(checked(reply).err().unwrap_or_else(Failure::malformed)),
            }
            if let Some(caller) = callers.pop_front_if(|caller| caller.replies.len() == caller.count) {
                let _ = caller.answer.send(caller.replies);
            }
        }
        Ok(bytes.len())
    }

    /// Lets all callers fail, also later ones. The first reason stays.
    fn end(&self, reason: Failure) {
        let mut callers = lock(&self.callers);
        if callers.is_ok() {
            *callers = Err(Failure::unknown(reason));
        }
    }
}

/// Ends a link whose task is dropped.
struct Serving(Arc<Link>);

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.end(Failure::closed());
    }
}

/// A reply, or what its error says about the effect of the command. An error that is not Valkey's own may come from a proxy, after the
/// server has executed the command.
pub(super) fn checked(reply: Reply) -> Result<Reply, Failure> {
    let Reply::Error(reason) = reply else { return Ok(reply) };
    Err(match reason.split(' ').next() {
        Some(code) if BUSY.contains(&code) => Failure::Busy(reason),
        _ if REFUSED.iter().any(|known| reason.starts_with(known)) => Failure::Refused(reason),
        _ => Failure::Unknown(reason),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_errors_of_valkey_itself_prove_that_a_command_had_no_effect() {
        let failure = |code, details| checked(Reply::Error(format!("{code} {details}"))).unwrap_err();
        assert!(matches!(failure("LOADING", "Valkey is loading the dataset in memory"), Failure::Busy(_)));
        assert!(matches!(failure("OOM", "command not allowed"), Failure::Refused(_)));
        assert!(matches!(failure("ERR", "syntax error"), Failure::Refused(_)));
        for (code, details) in [("ERR", "Connection timed out"), ("upstream", "failure"), ("ERR", "")] {
            assert!(matches!(failure(code, details), Failure::Unknown(_)), "{code} {details}");
        }
    }
}
