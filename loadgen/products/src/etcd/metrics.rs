//! The page `/metrics` of a member. It needs no user, and before etcd 3.6 nothing else names the quota.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::in_time;
use crate::contact::Contact;
use crate::meters::{Reading, Times};
use crate::stream;

/// Longest time for reading the page.
const TIME_MAX: Duration = Duration::from_secs(5);
/// The longest page that is read. One of etcd 3.5 has 170 kB.
const PAGE_BYTES_MAX: u64 = 8 << 20;

/// The text of the page; empty if the endpoint does not serve it.
pub(super) struct Metrics(String);

impl Metrics {
    pub(super) async fn read(contact: &Contact, member: usize) -> Self {
        let page = async {
            let mut stream = stream::open(contact, member, &["http/1.1"]).await?;
            // In version 1.0 of HTTP, the answer has no chunks and ends with the connection.
            let request = format!("GET /metrics HTTP/1.0\r\nHost: {}\r\n\r\n", contact.endpoints[member]);
            stream.write_all(request.as_bytes()).await?;
            stream.flush().await?;
            let mut page = Vec::new();
            // A member may close its stream without the last message of TLS.
            let _ = stream.take(PAGE_BYTES_MAX).read_to_end(&mut page).await;
            Ok(String::from_utf8_lossy(&page).into_owned())
        };
        Self(in_time(TIME_MAX, page).await.unwrap_or_default())
    }

    /// The value of a metric without labels, if it is above 0. A proxy reports 0 for what only a member knows.
    pub(super) fn positive(&self, name: &str) -> Option<u64> {
        let value = self.real(name)?;
        (value > 0.0).then_some(value as u64)
    }

    pub(super) fn version(&self) -> Option<String> {
        Some(self.after("etcd_server_version", "{server_version=\"")?.split('"').next()?.to_owned())
    }

    /// The meters; `None` unless this is the page of a member, which has synced its log when it started.
    pub(super) fn reading(&self) -> Option<Reading> {
        let syncs = self.times("etcd_disk_wal_fsync_duration_seconds");
        syncs.count().map(|_| Reading {
            syncs,
            commits: self.times("etcd_disk_backend_commit_duration_seconds"),
            cpu_s: self.real("process_cpu_seconds_total"),
            leader_changes: self.positive("etcd_server_leader_changes_seen_total").unwrap_or(0),
            started: self.positive("process_start_time_seconds"),
        })
    }

    fn times(&self, name: &str) -> Times {
        let beginning = format!("{name}_bucket{{le=\"");
        let bucket = |line: &str| {
            let (bound, count) = line.strip_prefix(&beginning)?.split_once("\"} ")?;
            Some((bound.parse().ok()?, count.parse::<f64>().ok()? as u64))
        };
        // The sum follows the buckets, so without it they may have been cut off.
        let with_sum = |sum_s| Times { sum_s, buckets: self.0.lines().filter_map(bucket).collect() };
        self.real(&format!("{name}_sum")).map(with_sum).unwrap_or_default()
    }

    fn real(&self, name: &str) -> Option<f64> {
        self.after(name, " ")?.parse().ok()
    }

    /// The rest of the first line that begins so. A line without an end may have been cut off.
    fn after(&self, name: &str, separator: &str) -> Option<&str> {
        let mut lines = self.0.split_inclusive('\n');
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(separator)?.strip_suffix('\n'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_of_a_window_are_the_growth_of_the_buckets() {
        let reading = |[fast, slow]: [u32; 2], sum_s: f64, started: u32| {
            let name = "etcd_disk_wal_fsync_duration_seconds";
            let buckets = [("0.001", fast), ("0.002", slow), ("+Inf", slow)];
            let buckets =
                buckets.map(|(bound, count)| format!("{name}_bucket{{le=\"{bound}\"}} {count}\n")).concat();
            Metrics(format!("{buckets}{name}_sum {sum_s}\nprocess_start_time_seconds {started}\n")).reading()
        };
        let before = reading([1000, 1000], 0.5, 7).unwrap();
        let syncs = reading([1098, 1100], 0.75, 7).unwrap().since(&before).unwrap().syncs;
        assert_eq!((syncs.mean_s(), syncs.p99_s()), (Some(0.0025), Some(0.002)));
        assert_eq!(reading([2000, 2000], 1.0, 8).unwrap().since(&before), None, "the member has restarted");
        assert_eq!(reading([0, 0], 0.0, 7), None, "a proxy syncs nothing");
    }

    #[test]
    fn only_whole_lines_with_the_exact_name_count() {
        let page = "# HELP quota 1\nquota_max 2\nquota 8e+06\nsize 0\netcd_server_version{server_version=\"3.5.9\"} 1\ncut 12";
        let metrics = Metrics(page.into());
        assert_eq!(
            ["quota", "size", "cut"].map(|name| metrics.positive(name)),
            [Some(8_000_000), None, None]
        );
        assert_eq!(metrics.version().as_deref(), Some("3.5.9"));
    }
}
