//! The state and the limits of a member of Valkey, and the removal of keys.

use std::sync::Arc;

use bytes::Bytes;

use super::Config;
use super::client::{Connection, NO_CAS};
use super::link::checked;
use super::resp::{Commands, Reply};
use crate::client::{Client, Failure, Pending, Read, in_time};
use crate::outsider::Settings;
use crate::product::{REMOVAL_STEP_MAX, field};
use crate::steward::{Choice, Condition, MARKER, Naming, Replication, State, Steward, Survey};

/// Keys that one step of a scan visits.
const SCAN_COUNT: &str = "1000";
/// Most connections to one member that a connection of the load consists of: one for reads, and one for writes.
const LINKS: u64 = 2;

/// Lines `NAME:VALUE`, as in the answer to `INFO`.
struct Info(String);

impl Info {
    /// From such a text, or from a list of names and values.
    fn of(reply: &Reply) -> Self {
        let line = |pair: &[Reply]| Some(format!("{}:{}\n", pair[0].text()?, pair.get(1)?.text()?));
        Self(reply.text().unwrap_or_else(|| reply.items().chunks(2).filter_map(line).collect()))
    }

    fn text(&self, name: &str) -> Option<&str> {
        field(&self.0, name)
    }

    fn is(&self, name: &str, value: &str) -> bool {
        self.text(name) == Some(value)
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok()
    }

    fn leads(&self) -> bool {
        self.is("role", "master")
    }

    /// Whether it leads, or follows its primary. `HELLO` does not say whether a replica follows.
    fn has_leader(&self) -> bool {
        // A replica that has received the primary's state writes its log anew, and syncs nothing until then.
        let follows = !self.is("master_link_status", "down") && !self.is("aof_rewrite_in_progress", "1");
        !self.is("loading", "1") && (self.leads() || follows)
    }

    fn version(&self) -> Option<String> {
        let own = self.text("valkey_version").or(self.text("version")).map(str::to_owned);
        own.or_else(|| Some(format!("Redis {}", self.text("redis_version")?)))
    }

    fn has_mode(&self, mode: &str) -> bool {
        ["server_mode", "redis_mode", "mode"].iter().any(|name| self.is(name, mode))
    }

    fn condition(&self) -> Condition {
        Condition {
            leads: self.leads(),
            lacks_leader: !self.has_leader(),
            used_bytes: self.number("used_memory"),
            evicted_keys: self.number("evicted_keys").unwrap_or_default(),
            replication: self.replication(),
            ..Condition::default()
        }
    }

    fn replication(&self) -> Option<Replication> {
        let [full_copies, resumed] =
            ["sync_full", "sync_partial_ok"].map(|name| self.number(name).unwrap_or_default());
        Some(Replication {
            is_cut_off: self.is("master_link_status", "down"),
            replicas: self.number("connected_slaves")?,
            connects: full_copies.saturating_add(resumed),
            full_copies,
        })
    }

    /// A server has a backlog only once it has had a replica or a primary.
    fn unfilled_backlog_bytes(&self) -> u64 {
        let [size, filled] =
            ["repl_backlog_size", "repl_backlog_histlen"].map(|name| self.number(name).unwrap_or_default());
        if self.is("repl_backlog_active", "1") { size.saturating_sub(filled) } else { 0 }
    }

    fn eviction(&self) -> Option<String> {
        match (self.number("maxmemory"), self.text("maxmemory_policy")) {
            (Some(0), _) | (_, Some("noeviction")) => None,
            (_, Some(policy)) => Some(format!("it has a maxmemory and the policy {policy}")),
            (_, None) => Some("this user cannot read its maxmemory-policy with INFO".to_owned()),
        }
    }
}

impl Connection {
    async fn ask(&self, words: &[&str]) -> Result<Reply, Failure> {
        in_time(REMOVAL_STEP_MAX, self.primary.call(&Commands::of(words))).await
    }

    async fn report(&self, words: &[&str]) -> Result<Info, Failure> {
        let info = Info::of(&self.ask(words).await?);
        if info.0.contains(':') { Ok(info) } else { Err(Failure::malformed()) }
    }

    /// The answer to `INFO`, or to `HELLO` for a user who may not send that.
    async fn info(&self) -> Result<Info, Failure> {
        match self.report(&["INFO"]).await {
            Err(Failure::Refused(_)) => self.report(&["HELLO"]).await,
            report => report,
        }
    }

    /// The value of a setting; `None` if this user may not read it.
    async fn setting(&self, name: &str) -> Option<String> {
        self.report(&["CONFIG", "GET", name]).await.ok()?.text(name).map(str::to_owned)
    }

    async fn obstacle(&self, info: &Info) -> Option<String> {
        if info.has_mode("sentinel") {
            return Some("it is a Sentinel; name the primary and its replicas".to_owned());
        }
        if !info.has_mode("cluster") {
            return None;
        }
        match self.report(&["CLUSTER", "INFO"]).await {
            Ok(cluster)
                if cluster.is("cluster_size", "1") && cluster.is("cluster_slots_assigned", "16384") =>
            {
                None
            }
            Ok(_) => Some(
                "in cluster mode, one shard must have all slots; several shards are not supported".to_owned(),
            ),
            Err(failure) => {
                Some(format!("its slots are unknown: {failure}; let this user send CLUSTER INFO"))
            }
        }
    }

    /// Whether it syncs each write, and what to say if the client waits for syncs that may not happen.
    async fn syncs(&self, info: &Info) -> Result<(Option<bool>, Option<String>), Failure> {
        if info.is("aof_enabled", "0") {
            return Ok((Some(false), None));
        }
        let (policy, skips) =
            (self.setting("appendfsync").await, self.setting("no-appendfsync-on-rewrite").await);
        let is_logged = info.is("aof_enabled", "1");
        if is_logged && policy.as_deref() == Some("always") && skips.as_deref() == Some("no") {
            return Ok((Some(true), None));
        }
        let waits = Config::of(&self.contact)?.settings == Settings::Comparable;
        let note = policy.filter(|policy| waits && policy != "always").map(|policy| {
            format!("with appendfsync {policy}, WAITAOF can return before a write is synced: set appendfsync always")
        });
        Ok((None, note))
    }

    /// One step of a scan: the next cursor, which is 0 at the end, and the keys under the prefix, without it.
    async fn scan(&self, cursor: u64) -> Result<(u64, Vec<Vec<u8>>), Failure> {
        let prefix = &self.contact.prefix;
        let step = self
            .ask(&["SCAN", &cursor.to_string(), "MATCH", &format!("{prefix}*"), "COUNT", SCAN_COUNT])
            .await?;
        let [next, Reply::List(keys)] = step.items() else { return Err(Failure::malformed()) };
        let next = next.text().and_then(|next| next.parse().ok()).ok_or_else(Failure::malformed)?;
        let without_prefix = |key: &Reply| match key {
            Reply::Text(key) => Some(key.strip_prefix(prefix.as_bytes())?.to_vec()),
            _ => None,
        };
        Ok((next, keys.iter().filter_map(without_prefix).collect()))
    }

    /// Deletes keys, and returns how many existed. Each has a command of its own: in cluster mode, the keys of a command must share a slot.
    async fn delete(&self, keys: &[Vec<u8>]) -> Result<u64, Failure> {
        if keys.is_empty() {
            return Ok(0);
        }
        let mut commands = Commands::default();
        keys.iter().for_each(|key| commands.push_on("DEL", [self.contact.prefix.as_bytes(), key], &[]));
        let replies = in_time(REMOVAL_STEP_MAX, self.primary.send(&commands)).await?;
        replies.into_iter().map(|reply| Ok(u64::from(checked(reply)? == Reply::Integer(1)))).sum()
    }
}

impl Steward for Connection {
    fn survey(self: Arc<Self>) -> Pending<Survey> {
        Box::pin(async move {
            let info = self.info().await?;
            let (is_synced, note) = self.syncs(&info).await?;
            // The marker does not exist yet, so this writes nothing.
            let swap = self.primary.call(&self.command("SET", MARKER, &[b"", b"IFEQ", b""])).await;
            let replicas = info.number("connected_slaves").filter(|_| info.leads());
            let cut_off = info
                .is("master_link_status", "down")
                .then(|| "this replica has no link to its primary".to_owned());
            Ok(Survey {
                condition: info.condition(),
                version: info.version(),
                // A replica takes the id of its primary's history.
                cluster: info
                    .text("master_replid")
                    .filter(|_| !info.is("master_link_status", "down"))
                    .map(str::to_owned),
                members: replicas.and_then(|count| u32::try_from(count + 1).ok()),
                is_synced,
                limit_bytes: ["maxmemory", "total_system_memory"]
                    .iter()
                    .find_map(|name| info.number(name).filter(|bytes| *bytes > 0)),
                unfilled_backlog_bytes: info.unfilled_backlog_bytes(),
                eviction: info.eviction(),
                obstacle: self.obstacle(&info).await,
                no_cas: swap
                    .is_err_and(|failure| failure.to_string().contains("syntax error"))
                    .then(|| NO_CAS.to_owned()),
                hides_leader: false,
                notes: note.into_iter().chain(cut_off).collect(),
            })
        })
    }

    fn condition(self: Arc<Self>) -> Pending<Condition> {
        Box::pin(async move { Ok(self.info().await?.condition()) })
    }

    fn admit(self: Arc<Self>, connections: u32, _: u32, reserve: u32) -> Pending<()> {
        Box::pin(async move {
            let (info, needed) = (self.info().await?, LINKS * u64::from(connections));
            match info.number("maxclients").zip(info.number("connected_clients")) {
                Some((limit, open)) if open + needed + u64::from(reserve) > limit => {
                    Err(Failure::Refused(format!(
                        "it accepts {limit} clients (maxclients) and has {open}, and the load would add {needed}"
                    )))
                }
                _ => Ok(()),
            }
        })
    }

    fn marker(self: Arc<Self>) -> Pending<Option<Bytes>> {
        self.get(MARKER, Read::Latest)
    }

    fn mark(self: Arc<Self>, marker: Bytes) -> Pending<()> {
        // A write needs its connection until it is answered.
        Box::pin(async move { self.clone().put(&[(MARKER, &marker)]).await })
    }

    fn unmark(self: Arc<Self>) -> Pending<()> {
        Box::pin(async move {
            self.delete(&[MARKER.to_vec()]).await?;
            self.scan(0).await.map(drop)
        })
    }

    fn remove(self: Arc<Self>, choice: Choice) -> Pending<u64> {
        Box::pin(async move {
            let (mut cursor, mut count) = (0, 0);
            loop {
                let (next, mut keys) = self.scan(cursor).await?;
                keys.retain(|key| key != MARKER && choice.has(key));
                (cursor, count) = (next, count + self.delete(&keys).await?);
                if cursor == 0 {
                    return Ok(count);
                }
            }
        })
    }

    fn runs(self: Arc<Self>, naming: Naming) -> Pending<Vec<Vec<u8>>> {
        Box::pin(async move {
            let (mut cursor, mut runs) = (0, Vec::new());
            loop {
                let (next, keys) = self.scan(cursor).await?;
                runs.extend(keys.iter().filter_map(|key| Some(key[..naming(key)?].to_vec())));
                runs.sort_unstable();
                runs.dedup();
                cursor = next;
                if cursor == 0 {
                    return Ok(runs);
                }
            }
        })
    }

    fn state(self: Arc<Self>) -> Pending<State> {
        Box::pin(async move {
            let info = self.info().await?;
            Ok(State {
                leads: info.leads(),
                has_leader: info.has_leader(),
                term: 0,
                version: info.version().unwrap_or_default(),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_may_evict_unless_its_report_rules_that_out() {
        let evicts = |report: &str| Info(report.into()).eviction().is_some();
        assert!(!evicts("maxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\n"));
        assert!(!evicts("maxmemory:9\r\nmaxmemory_policy:noeviction\r\n"));
        assert!(evicts("maxmemory:9\r\nmaxmemory_policy:volatile-ttl\r\n") && evicts("role:master\n"));
    }

    #[test]
    fn redis_is_not_taken_for_valkey() {
        let version = |report: &str| Info(report.into()).version().unwrap();
        assert_eq!(version("redis_version:7.2.4\r\nvalkey_version:9.1.0\r\n"), "9.1.0");
        assert_eq!(version("redis_version:7.0.15\r\n"), "Redis 7.0.15");
    }
}
