//! Calls with the token of a user.
//!
//! The check of a password costs a member tens of milliseconds, so all connections of a contact to a member share one token. It is renewed
//! before it expires, and when etcd rejects it, as after any change of users or roles. No connection closes for that.

use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::HeaderValue;
use tokio::time::{Instant, sleep, sleep_until};

use super::channel::Channel;
use super::message::{self, Method};
use crate::client::Failure;
use crate::contact::Contact;
use crate::stream::lock;

/// The answer to a password that the cluster does not need.
const NO_AUTHENTICATION: &str = "etcdserver: authentication is not enabled";
/// The errors of a call that was not executed because of its token.
const REJECTIONS: [&str; 3] = [
    "etcdserver: invalid auth token",
    "etcdserver: revision of auth store is old",
    "etcdserver: user name is empty",
];
/// Most renewals for one call.
const RENEWALS_MAX: u32 = 3;
/// Shortest time before a token is renewed that was not rejected.
const RENEWAL_PAUSE: Duration = Duration::from_millis(250);

/// The tokens of the contacts that exist.
static SHARED: Mutex<Vec<Arc<Shared>>> = Mutex::new(Vec::new());

/// A channel on which calls carry the token.
pub(super) struct Login {
    channel: Channel,
    contact: Arc<Contact>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    contact: Weak<Contact>,
    member: usize,
    token: Mutex<Token>,
    /// Held during a renewal.
    renewal: tokio::sync::Mutex<()>,
}

#[derive(Clone, Default)]
struct Token {
    /// Counts the checks of the password that succeeded.
    number: u64,
    /// `None` if the cluster needs none.
    value: Option<HeaderValue>,
    /// When half of its lifetime has passed; `None` if it names none.
    renew_at: Option<Instant>,
    /// Why etcd refuses the password. It is not tried again, because each call would cost a check.
    refusal: Option<Failure>,
}

impl Login {
    /// Has the password checked, unless another connection has.
    pub(super) async fn new(
        channel: Channel,
        contact: &Arc<Contact>,
        member: usize,
    ) -> Result<Self, Failure> {
        let login = Self { channel, contact: contact.clone(), shared: shared(contact, member) };
        login.renew(0).await?;
        Ok(login)
    }

    pub(super) async fn call(&self, method: Method, message: Bytes) -> Result<Bytes, Failure> {
        let mut renewals = 0;
        loop {
            let token = self.token();
            let reason = match self.channel.call(method, message.clone(), token.value.as_ref()).await {
                Err(Failure::Refused(reason)) if token.number > 0 && REJECTIONS.contains(&&reason[..]) => {
                    reason
                }
                answer => return answer,
            };
            if renewals == RENEWALS_MAX {
                return Err(Failure::Refused(reason));
            }
            renewals += 1;
            // The call has had no effect, whatever became of the renewal.
            self.renew(token.number).await.map_err(|failure| match failure {
                Failure::Unknown(reason) => Failure::Busy(reason),
                certain => certain,
            })?;
        }
    }

    /// Renews each token while calls can still use it. Never returns.
    pub(super) async fn renew_in_time(self: Arc<Self>) -> Failure {
        loop {
            let token = self.token();
            let Some(renew_at) = token.renew_at else { return std::future::pending().await };
            sleep_until(renew_at).await;
            if self.renew(token.number).await.is_err() {
                sleep(RENEWAL_PAUSE).await;
            }
        }
    }

    fn token(&self) -> Token {
        lock(&self.shared.token).clone()
    }

    /// Replaces the token with this number, unless another connection has.
    async fn renew(&self, number: u64) -> Result<(), Failure> {
        let Some(password) = &self.contact.access.password else { return Ok(()) };
        let _renewal = self.shared.renewal.lock().await;
        match self.token() {
            Token { refusal: Some(refusal), .. } => return Err(refusal),
            token if token.number != number => return Ok(()),
            _ => {}
        }
        let value = self.authenticate(password).await.inspect_err(|failure| {
            let is_final =
                matches!(failure, Failure::Refused(reason) if reason.contains("authentication failed"));
            lock(&self.shared.token).refusal = is_final.then(|| failure.clone());
        })?;
        let left =
            value.as_ref().and_then(|token| expiry(token.as_bytes())?.duration_since(wall_time()).ok());
        let renew_at = left.and_then(|left| Instant::now().checked_add(RENEWAL_PAUSE.max(left / 2)));
        *lock(&self.shared.token) = Token { number: number + 1, value, renew_at, refusal: None };
        Ok(())
    }

    async fn authenticate(&self, password: &str) -> Result<Option<HeaderValue>, Failure> {
        let user = self.contact.access.user.as_ref();
        let user = user.ok_or_else(|| Failure::Refused("a password needs --user".into()))?;
        let request = message::request(&[user.as_bytes(), password.as_bytes()]);
        let failure = match self.channel.call(Method::Authenticate, request, None).await {
            Ok(reply) => {
                let token = message::token(&reply).and_then(|token| HeaderValue::from_bytes(token).ok());
                return token.map(Some).ok_or_else(Failure::malformed);
            }
            Err(failure) => failure,
        };
        match failure.to_string() {
            reason if reason == NO_AUTHENTICATION => Ok(None),
            // etcd's own errors are fixed texts. Another server may repeat the request.
            reason if !reason.starts_with("etcdserver: ") && reason.contains(password) => {
                Err(Failure::Refused("authentication failed".into()))
            }
            _ => Err(failure),
        }
    }
}

fn shared(contact: &Arc<Contact>, member: usize) -> Arc<Shared> {
    let (mut all, contact) = (lock(&SHARED), Arc::downgrade(contact));
    all.retain(|shared| shared.contact.strong_count() > 0);
    let found = all.iter().find(|shared| shared.contact.ptr_eq(&contact) && shared.member == member).cloned();
    found.unwrap_or_else(|| {
        let shared = Arc::new(Shared { contact, member, ..Shared::default() });
        all.push(shared.clone());
        shared
    })
}

/// When a JSON Web Token expires. etcd's simple tokens do not expire while they are used.
fn expiry(token: &[u8]) -> Option<SystemTime> {
    let claims = URL_SAFE_NO_PAD.decode(token.split(|byte| *byte == b'.').nth(1)?).ok()?;
    let seconds = serde_json::from_slice::<serde_json::Value>(&claims).ok()?["exp"].as_u64()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
}

#[expect(
    clippy::disallowed_methods,
    reason = "a token expires by the wall clock; if that is wrong, etcd rejects the token first"
)]
fn wall_time() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_json_web_token_names_its_expiry() {
        let token = format!("head.{}.signature", URL_SAFE_NO_PAD.encode(r#"{"exp":90,"username":"me"}"#));
        assert_eq!(expiry(token.as_bytes()), Some(SystemTime::UNIX_EPOCH + Duration::from_secs(90)));
        assert_eq!((expiry(b"dQhXKuTzRbEHsdAv.14"), expiry(b"")), (None, None));
    }
}
