//! Keys of etcd.

use std::sync::Arc;

use bytes::Bytes;

use super::channel::Channel;
use super::message::{self, Method};
use super::token::Login;
use crate::client::{Client, Failure, Lifetime, Pending, Read};
use crate::contact::Contact;

/// Most operations in one transaction: etcd's default limit.
const TRANSACTION_PUTS_MAX: usize = 128;

pub(super) struct Connection {
    pub(super) contact: Arc<Contact>,
    pub(super) member: usize,
    login: Arc<Login>,
    lifetime: Lifetime,
}

impl Connection {
    pub(super) async fn open(contact: Arc<Contact>, member: usize) -> Result<Arc<Self>, Failure> {
        let mut lifetime = Lifetime::default();
        let channel = Channel::open(&contact, member, &mut lifetime).await?;
        let login = Arc::new(Login::new(channel, &contact, member).await?);
        lifetime.spawn(login.clone().renew_in_time());
        Ok(Arc::new(Self { contact, member, login, lifetime }))
    }

    pub(super) async fn call(&self, method: Method, message: Bytes) -> Result<Bytes, Failure> {
        self.login.call(method, message).await
    }

    pub(super) async fn number(&self, method: Method, message: Bytes) -> Result<u64, Failure> {
        message::number(&self.call(method, message).await?).ok_or_else(Failure::malformed)
    }
}

impl Client for Connection {
    fn get(self: Arc<Self>, key: &[u8], _: Read) -> Pending<Option<Bytes>> {
        let request = message::request(&[&self.contact.key(key)]);
        Box::pin(async move {
            let reply = self.call(Method::Range, request).await?;
            let value = message::range_response(&reply).ok_or_else(Failure::malformed)?;
            Ok(value.map(|value| reply.slice_ref(value)))
        })
    }

    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let (method, request) = match pairs {
            [(key, value)] => (Method::Put, message::request(&[&self.contact.key(key), value])),
            _ => {
                (Method::Txn, message::puts(pairs.iter().map(|(key, value)| (self.contact.key(key), *value))))
            }
        };
        Box::pin(async move { self.call(method, request).await.map(drop) })
    }

    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        let request = message::cas(&self.contact.key(key), expected, value);
        Box::pin(async move { Ok(self.number(Method::Txn, request).await? != 0) })
    }

    fn puts_max(&self) -> usize {
        TRANSACTION_PUTS_MAX
    }

    fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }
}
