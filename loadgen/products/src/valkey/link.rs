//! One connection to Valkey, and what its errors mean.
//!
//! Servers and proxies close idle streams. A link then opens another one, so that the other links of its client keep their commands.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::resp::{Commands, Reply};
use crate::client::{Failure, Lifetime, in_time};
use crate::contact::{Contact, DATABASE};
use crate::stream::{self, Outbox, Stream, lock};

/// Room for the replies of one read from the stream.
const READ_BYTES: usize = 8 << 10;
/// A stream that ends sooner was not closed for being idle, and ends its link. Valkey's shortest `timeout` is a second.
const IDLE_TIME_MIN: Duration = Duration::from_millis(500);
/// Longest time for opening another stream.
const REOPEN_TIME_MAX: Duration = Duration::from_secs(4);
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
    answer: oneshot::Sender<Result<Vec<Reply>, Failure>>,
}

impl Link {
    /// Connects, logs in, selects the database, and waits for any reply to the command `greeting`. The link lasts as long as `lifetime`.
    pub(super) async fn dial(
        contact: &Arc<Contact>,
        member: usize,
        greeting: Option<&'static str>,
        lifetime: &mut Lifetime,
    ) -> Result<Arc<Self>, Failure> {
        let (mut stream, link) = (Self::open(contact, member, greeting).await?, Self::new());
        let (serving, contact) = (Serving(link.clone()), contact.clone());
        lifetime.spawn(async move {
            let link = &serving.0;
            let failure = loop {
                let (opened, failure) = (Instant::now(), link.serve(&mut stream).await);
                if opened.elapsed() < IDLE_TIME_MIN {
                    break failure;
                }
                link.fail_outstanding(&failure);
                match in_time(REOPEN_TIME_MAX, Self::open(&contact, member, greeting)).await {
                    Ok(another) => stream = another,
                    Err(failure) => break failure,
                }
            };
            link.end(failure.clone());
            failure
        });
        Ok(link)
    }

    fn new() -> Arc<Self> {
        Arc::new(Self { outbox: Outbox::default(), callers: Mutex::new(Ok(VecDeque::new())) })
    }

    /// A stream that is ready for commands. Its handshake has a link of its own, so that no waiting command is sent before it.
    async fn open(
        contact: &Contact,
        member: usize,
        greeting: Option<&str>,
    ) -> Result<Box<dyn Stream>, Failure> {
        let (mut stream, link) = (stream::open(contact, member, &[]).await?, Self::new());
        let mut handshake = std::pin::pin!(link.shake_hands(contact, greeting));
        tokio::select! {
            biased;
            result = &mut handshake => result?,
            failure = link.serve(&mut stream) => {
                // The last reply may say why.
                link.end(failure.clone());
                return handshake.await.and(Err(failure));
            }
        }
        Ok(stream)
    }

    async fn shake_hands(self: &Arc<Self>, contact: &Contact, greeting: Option<&str>) -> Result<(), Failure> {
        if let Some(password) = &contact.access.password {
            self.log_in(contact.access.user.as_deref(), password).await?;
        }
        if let Some(database) = contact.options.get(DATABASE).and_then(|number| number.as_integer()) {
            let selected = self.call(&Commands::of(&["SELECT", &database.to_string()])).await;
            selected.map_err(|failure| Failure::Refused(format!("database {database}: {failure}")))?;
        }
        if let Some(greeting) = greeting {
            self.send(&Commands::of(&[greeting])).await?;
        }
        Ok(())
    }

    /// Writes commands and reads replies until the stream fails.
    async fn serve(&self, stream: &mut Box<dyn Stream>) -> Failure {
        let (reader, writer) = tokio::io::split(stream);
        tokio::select! {
            biased;
            Err(failure) = self.read(reader) => failure,
            failure = self.outbox.drain(writer) => failure,
        }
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
                .map_err(|_| lock(&link.callers).as_ref().err().cloned().unwrap_or_else(Failure::closed))?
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
                let _ = caller.answer.send(Ok(caller.replies));
            }
        }
        Ok(bytes.len())
    }

    /// Lets the present callers fail. Their commands may have been executed, so none is sent on the next stream.
    fn fail_outstanding(&self, reason: &Failure) {
        if let Ok(callers) = &mut *lock(&self.callers) {
            self.outbox.clear();
            callers.drain(..).for_each(|caller| _ = caller.answer.send(Err(Failure::unknown(reason))));
        }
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
