//! The state and the limits of a member of etcd, and the removal of keys.

use std::sync::Arc;

use bytes::Bytes;

use super::client::Connection;
use super::message::{self, Method};
use super::metrics::Metrics;
use crate::client::{Client, Failure, Pending, Read, in_time};
use crate::product::REMOVAL_STEP_MAX;
use crate::steward::{Choice, Condition, MARKER, Naming, State, Steward, Survey};

/// Most keys of one listing, and so of one deletion. etcd serves no other write until it has stored all of it.
const LISTED_KEYS_MAX: u64 = 2000;
/// The keys of the laboratory consist of ASCII characters, which all come before this byte.
const AFTER_ASCII: &[u8] = &[0x80];

impl Connection {
    /// A small request, which fails with the reason if the connection ends.
    async fn ask(&self, method: Method, request: Bytes) -> Result<Bytes, Failure> {
        self.lifetime().within(self.call(method, request)).await
    }

    /// What the status says. Many versions show it only to root; other users get as much from the metrics.
    async fn status(&self) -> Result<Survey, Failure> {
        let reply = match self.ask(Method::Status, message::request(&[])).await {
            Err(Failure::Refused(_)) => return Ok(self.without_status().await),
            reply => reply?,
        };
        let parts =
            message::state(&reply).zip(message::database(&reply)).zip(message::cluster_and_term(&reply));
        let ((state, database), (cluster, _)) = parts.ok_or_else(Failure::malformed)?;
        Ok(Survey {
            condition: Condition {
                leads: state.leads,
                lacks_leader: !state.has_leader,
                term: Some(state.term),
                used_bytes: Some(database.bytes),
                is_full: database.is_full,
                ..Condition::default()
            },
            version: Some(state.version),
            cluster: Some(cluster.to_string()),
            limit_bytes: Some(database.quota_bytes).filter(|bytes| *bytes > 0),
            ..Survey::default()
        })
    }

    async fn without_status(&self) -> Survey {
        let metrics = Metrics::read(&self.contact, self.member).await;
        let read = self.ask(Method::Range, message::local_read(&self.contact.key(MARKER))).await;
        let (cluster, term) = read.ok().and_then(|reply| message::cluster_and_term(&reply)).unzip();
        Survey {
            condition: Condition {
                leads: metrics.positive("etcd_server_is_leader").is_some(),
                term,
                used_bytes: metrics.positive("etcd_mvcc_db_total_size_in_bytes"),
                ..Condition::default()
            },
            version: metrics.version(),
            cluster: cluster.map(|id| id.to_string()),
            hides_leader: true,
            ..Survey::default()
        }
    }

    /// The first keys under the prefix that do not sort before `start`, without the prefix.
    async fn list(&self, start: &[u8]) -> Result<Vec<Vec<u8>>, Failure> {
        let request =
            message::first_keys(&self.contact.key(start), &self.contact.key(AFTER_ASCII), LISTED_KEYS_MAX);
        let reply = in_time(REMOVAL_STEP_MAX, self.ask(Method::Range, request)).await?;
        let without_prefix = |key: &[u8]| Some(key.strip_prefix(self.contact.prefix.as_bytes())?.to_vec());
        let keys = message::keys(&reply).and_then(|keys| keys.into_iter().map(without_prefix).collect());
        keys.ok_or_else(Failure::malformed)
    }

    /// Deletes the keys from `first` to `last`, and returns their number.
    async fn delete(&self, first: &[u8], last: &[u8]) -> Result<u64, Failure> {
        let request = message::request(&[&self.contact.key(first), &self.contact.key(&next_after(last))]);
        in_time(REMOVAL_STEP_MAX, self.number(Method::DeleteRange, request)).await
    }
}

/// The lowest key above this one.
fn next_after(key: &[u8]) -> Vec<u8> {
    [key, b"\0"].concat()
}

impl Steward for Connection {
    fn survey(self: Arc<Self>) -> Pending<Survey> {
        Box::pin(async move {
            let mut survey = self.status().await?;
            // A learner refuses this, as it does every operation of a load.
            survey.members = match self.ask(Method::MemberList, message::request(&[])).await {
                Err(Failure::Refused(_)) => None,
                reply => message::members(&reply?)
                    .and_then(|count| u32::try_from(count).ok())
                    .filter(|count| *count > 0),
            };
            if survey.limit_bytes.is_none() {
                let metrics = Metrics::read(&self.contact, self.member).await;
                survey.limit_bytes = metrics.positive("etcd_server_quota_backend_bytes");
            }
            Ok(survey)
        })
    }

    fn condition(self: Arc<Self>) -> Pending<Condition> {
        Box::pin(async move { Ok(self.status().await?.condition) })
    }

    /// etcd has no limit of connections but that of its open files.
    fn admit(self: Arc<Self>, _: u32, _: u32, _: u32) -> Pending<()> {
        Box::pin(async { Ok(()) })
    }

    fn marker(self: Arc<Self>) -> Pending<Option<Bytes>> {
        self.get(MARKER, Read::Latest)
    }

    fn mark(self: Arc<Self>, marker: Bytes) -> Pending<()> {
        Box::pin(async move { self.lifetime().within(self.clone().put(&[(MARKER, &marker)])).await })
    }

    fn unmark(self: Arc<Self>) -> Pending<()> {
        Box::pin(async move {
            self.list(b"").await?;
            self.delete(MARKER, MARKER).await.map(drop)
        })
    }

    fn remove(self: Arc<Self>, choice: Choice) -> Pending<u64> {
        Box::pin(async move {
            let (mut start, mut count) = (Vec::new(), 0);
            loop {
                let keys = self.list(&start).await?;
                let Some(last) = keys.last() else { return Ok(count) };
                for chosen in keys.split(|key| key == MARKER || !choice.has(key)) {
                    if let (Some(first), Some(last)) = (chosen.first(), chosen.last()) {
                        count += self.delete(first, last).await?;
                    }
                }
                start = next_after(last);
            }
        })
    }

    fn runs(self: Arc<Self>, naming: Naming) -> Pending<Vec<Vec<u8>>> {
        Box::pin(async move {
            let (mut start, mut runs) = (Vec::new(), Vec::new());
            let name = |key: &Vec<u8>| Some(key[..naming(key)?].to_vec());
            loop {
                let keys = self.list(&start).await?;
                let Some(last) = keys.last() else { return Ok(runs) };
                runs.extend(keys.iter().filter_map(name));
                runs.dedup();
                // The other keys of the last run are skipped.
                let after_run = name(last).map(|run| [&run, &b"/"[..], AFTER_ASCII].concat());
                start = next_after(last).max(after_run.unwrap_or_default());
            }
        })
    }

    fn state(self: Arc<Self>) -> Pending<State> {
        Box::pin(async move {
            message::state(&self.ask(Method::Status, message::request(&[])).await?)
                .ok_or_else(Failure::malformed)
        })
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderValue, Response};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::contact::Contact;

    const METRICS: &str = "HTTP/1.0 200 OK\r\n\r\netcd_server_is_leader 1\netcd_mvcc_db_total_size_in_bytes 20480\n\
                           etcd_server_quota_backend_bytes 8e+06\netcd_server_version{server_version=\"3.5.30\"} 1\n";
    /// A header (1) with cluster_id 7 and raft_term 3, and two members (2).
    const ANSWER: &[u8] = b"\0\0\0\0\x0a\x0a\x04\x08\x07\x20\x03\x12\0\x12\0";

    /// Answers as a member that shows its status only to root.
    async fn answer(mut socket: TcpStream) {
        let mut request = [0; 256];
        socket.peek(&mut request).await.unwrap();
        if request.starts_with(b"GET /metrics") {
            assert!(socket.read(&mut request).await.unwrap() > 0);
            return socket.write_all(METRICS.as_bytes()).await.unwrap();
        }
        let mut connection = h2::server::handshake(socket).await.unwrap();
        while let Some(Ok((request, mut response))) = connection.accept().await {
            let status = if request.uri().path() == Method::Status.path() { "7" } else { "0" };
            let trailers = [("grpc-status", status), ("grpc-message", "etcdserver: permission denied")];
            let trailers =
                trailers.map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_static(value)));
            let mut stream = response.send_response(Response::new(()), false).unwrap();
            stream.send_data(ANSWER.into(), false).unwrap();
            stream.send_trailers(HeaderMap::from_iter(trailers)).unwrap();
        }
    }

    #[tokio::test]
    async fn a_user_who_may_not_ask_for_the_status_learns_as_much_from_the_metrics() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let contact =
            Contact { endpoints: vec![listener.local_addr().unwrap().into()], ..Contact::default() };
        tokio::spawn(async move {
            loop {
                tokio::spawn(answer(listener.accept().await.unwrap().0));
            }
        });
        let survey = Connection::open(Arc::new(contact), 0).await.unwrap().survey().await.unwrap();
        let Condition { leads, term, used_bytes, .. } = survey.condition;
        assert!(survey.hides_leader && leads);
        assert_eq!((term, used_bytes, survey.limit_bytes), (Some(3), Some(20_480), Some(8_000_000)));
        assert_eq!(
            (survey.version.as_deref(), survey.cluster.as_deref(), survey.members),
            (Some("3.5.30"), Some("7"), Some(2))
        );
    }
}
