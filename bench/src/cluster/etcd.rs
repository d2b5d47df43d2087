//! etcd as a system under test: its own processes on this host machine, with its own protocol.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use qlab_host::control::Status;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;

use crate::cluster::used::Used;
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;
use crate::common::{folder, machine};

/// Longest time until a member accepts clients.
const START_TIME_MAX: Duration = Duration::from_secs(30);
/// Longest time that a member under load may take to report its status.
const STATUS_TIME_MAX: Duration = Duration::from_secs(1);
/// The same for a member that starts. It accepts connections long before it answers, and faults must not wait for it.
const STARTING_STATUS_TIME_MAX: Duration = Duration::from_millis(20);
/// etcd's default quota of storage. It keeps every revision of a key, so a long or heavy load exceeds this.
const QUOTA_BYTES_MIN: u64 = 2 << 30;
/// A member reserves as much address space as its quota.
const QUOTA_BYTES_MAX: u64 = 64 << 30;
/// The only variable of etcd that is passed on: without it, some versions do not start on Arm.
const UNSUPPORTED_ARCH: &str = "ETCD_UNSUPPORTED_ARCH";

/// Members of one cluster. Dropping it kills them.
pub struct EtcdCluster {
    /// The process of each member; `None` if it was killed.
    members: Vec<Option<Child>>,
    /// Whether each member serves clients: it is neither down, nor restarting, nor paused.
    serving: Vec<bool>,
    peers: Vec<SocketAddr>,
    clients: Vec<SocketAddr>,
    program: PathBuf,
    dir: PathBuf,
    quota_bytes: u64,
}

/// The version of the installed program `etcd`, such as `3.5.30`; `None` if there is none.
pub fn version() -> Option<String> {
    let output =
        Command::new("etcd").arg("--version").output().ok().filter(|output| output.status.success())?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().find_map(|line| line.strip_prefix("etcd Version: ")).map(|version| version.trim().to_owned())
}

/// Whether the program `etcd` is on the `PATH`.
pub fn is_installed() -> bool {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join("etcd").is_file())
}

impl EtcdCluster {
    /// Starts `members` members with etcd's default settings but for its quota, each with its data under `dir`. `program` is this one; its verb
    /// `die-with-parent` makes the members end when this process does.
    pub fn start(
        members: usize,
        program: &Path,
        dir: PathBuf,
        interrupt: &Interrupt,
    ) -> anyhow::Result<Self> {
        fs::create_dir_all(&dir).with_context(|| format!("cannot create the folder {}", dir.display()))?;
        let addresses = free_addresses(2 * members)?;
        let (peers, clients) = addresses.split_at(members);
        let (peers, clients, program) = (peers.to_vec(), clients.to_vec(), program.to_owned());
        let serving = vec![true; members];
        // Half of the disk is left for the members' logs, and for other programs.
        let share_bytes = machine::free_disk_bytes(&dir).unwrap_or_default() / 2 / members as u64;
        let quota_bytes = share_bytes.clamp(QUOTA_BYTES_MIN, QUOTA_BYTES_MAX);
        let mut cluster = Self { members: Vec::new(), serving, peers, clients, program, dir, quota_bytes };
        for member in 0..members {
            let process = cluster.spawn(member)?;
            cluster.members.push(Some(process));
        }
        cluster.await_leader(interrupt)?;
        Ok(cluster)
    }

    /// Addresses for clients.
    pub fn clients(&self) -> &[SocketAddr] {
        &self.clients
    }

    /// Processor time of each member; the other figures cannot be read from outside.
    pub fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        let running = self.members.iter().flatten();
        running.map(|member| Ok(Used { cpu_us: cpu_us(member.id())?, ..Used::default() })).collect()
    }

    /// Number and leader of every member that serves.
    pub fn statuses(&self) -> Vec<Status> {
        let report =
            |(node, client): (u16, &SocketAddr)| Some((node, report(*client, STATUS_TIME_MAX).ok()?));
        let serving = (0..).zip(&self.clients).filter(|(node, _)| self.serving[usize::from(*node)]);
        let reports: Vec<(u16, Report)> = serving.filter_map(report).collect();
        let number = |id: &str| {
            let member = reports.iter().find(|(_, report)| report.header.member_id == id);
            member.map(|(node, _)| *node)
        };
        let status = |(node, report): &(u16, Report)| {
            let leader = number(&report.leader);
            Status { node: *node, leader, ..Status::default() }
        };
        reports.iter().map(status).collect()
    }

    /// Kills a member with SIGKILL.
    pub fn kill(&mut self, member: usize) -> anyhow::Result<()> {
        self.serving[member] = false;
        let mut process = self.members[member].take().context("the member is down already")?;
        process.kill()?;
        process.wait()?;
        Ok(())
    }

    /// Starts a killed member again, with its data, without waiting.
    pub fn begin_restart(&mut self, member: usize) -> anyhow::Result<()> {
        self.members[member] = Some(self.spawn(member)?);
        Ok(())
    }

    /// Whether a restarted member serves.
    pub fn restarted(&mut self, member: usize) -> bool {
        self.serving[member] = report(self.clients[member], STARTING_STATUS_TIME_MAX).is_ok();
        self.serving[member]
    }

    /// Stops a member's process with SIGSTOP.
    pub fn pause(&mut self, member: usize) -> anyhow::Result<()> {
        self.serving[member] = false;
        self.signal(member, Signal::STOP)
    }

    /// Continues a stopped process.
    pub fn resume(&mut self, member: usize) -> anyhow::Result<()> {
        self.serving[member] = true;
        self.signal(member, Signal::CONT)
    }

    fn signal(&self, member: usize, signal: Signal) -> anyhow::Result<()> {
        let process = self.members[member].as_ref().context("a killed member cannot be paused")?;
        Ok(kill_process(Pid::from_child(process), signal)?)
    }

    /// Fails if a member has ended that was not killed.
    pub fn expect_alive(&mut self) -> anyhow::Result<()> {
        for (number, member) in self.members.iter_mut().enumerate() {
            if let Some(status) = member.as_mut().map_or(Ok(None), Child::try_wait)? {
                bail!("etcd member {number} ended ({status}); its log is in {}", self.dir.display());
            }
        }
        Ok(())
    }

    /// Ends all members and removes their folder.
    pub fn stop(self) -> anyhow::Result<()> {
        let dir = self.dir.clone();
        drop(self);
        folder::remove(&dir).with_context(|| format!("cannot remove {}", dir.display()))
    }

    fn spawn(&self, member: usize) -> anyhow::Result<Child> {
        let log_path = self.dir.join(format!("member-{member}.log"));
        let log = File::options().create(true).append(true).open(log_path)?;
        let url = |address: SocketAddr| format!("http://{address}");
        let (peer, client) = (url(self.peers[member]), url(self.clients[member]));
        let all_members: Vec<String> =
            self.peers.iter().enumerate().map(|(member, peer)| format!("m{member}=http://{peer}")).collect();
        let mut command = Command::new(&self.program);
        // Removes settings from the environment, so that etcd uses its defaults.
        let inherited = std::env::vars_os().map(|(name, _)| name);
        let settings =
            inherited.filter(|name| name.to_string_lossy().starts_with("ETCD_") && name != UNSUPPORTED_ARCH);
        settings.for_each(|name| _ = command.env_remove(name));
        command
            .args(["die-with-parent", "etcd"])
            .args([
                "--name",
                &format!("m{member}"),
                "--initial-cluster",
                &all_members.join(","),
                "--initial-cluster-state",
                "new",
            ])
            .args(["--quota-backend-bytes", &self.quota_bytes.to_string()])
            .arg("--data-dir")
            .arg(self.dir.join(format!("member-{member}")))
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()
            .context("cannot start etcd: is it installed and on the PATH?")
    }

    /// Waits until every member serves clients and knows the leader.
    fn await_leader(&mut self, interrupt: &Interrupt) -> anyhow::Result<()> {
        let waited = Stopwatch::start();
        while self.statuses().iter().filter(|status| status.leader.is_some()).count() < self.members.len() {
            self.expect_alive()?;
            ensure!(!interrupt.is_requested(), "interrupted while etcd started");
            ensure!(waited.elapsed() < START_TIME_MAX, "etcd has no leader after {START_TIME_MAX:?}");
            wait(Duration::from_millis(20));
        }
        Ok(())
    }
}

/// What a member reports about itself and the leader. Ids are numbers, written as strings.
#[derive(Deserialize)]
struct Report {
    header: Header,
    /// Missing if the member knows no leader.
    #[serde(default)]
    leader: String,
}

#[derive(Deserialize)]
struct Header {
    member_id: String,
}

/// The report of a member; an error if it does not serve clients. Clients of the load ask the same, but asynchronously.
fn report(client: SocketAddr, timeout: Duration) -> std::io::Result<Report> {
    let mut stream = TcpStream::connect(client)?;
    stream.set_read_timeout(Some(timeout))?;
    let request =
        format!("POST /v3/maintenance/status HTTP/1.0\r\nHost: {client}\r\nContent-Length: 2\r\n\r\n{{}}");
    stream.write_all(request.as_bytes())?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply)?;
    let (_, body) = reply.split_once("\r\n\r\n").unwrap_or_default();
    Ok(serde_json::from_str(body)?)
}

impl Drop for EtcdCluster {
    fn drop(&mut self) {
        for member in self.members.iter_mut().flatten() {
            let _ = member.kill();
            let _ = member.wait();
        }
    }
}

/// Ports that are free at this moment: etcd cannot choose its own.
fn free_addresses(count: usize) -> anyhow::Result<Vec<SocketAddr>> {
    let listeners: Vec<TcpListener> =
        (0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).collect::<Result<_, _>>()?;
    listeners.iter().map(|listener| Ok(listener.local_addr()?)).collect()
}

/// User and system time of a process: fields 14 and 15 of its `stat`, in ticks.
fn cpu_us(pid: u32) -> anyhow::Result<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, fields) =
        stat.rsplit_once(')').with_context(|| format!("/proc/{pid}/stat has no process name"))?;
    let ticks: Vec<u64> =
        fields.split_whitespace().skip(11).take(2).filter_map(|field| field.parse().ok()).collect();
    let [user, system] = ticks[..] else { bail!("/proc/{pid}/stat has no times") };
    Ok((user + system) * 1_000_000 / rustix::param::clock_ticks_per_second())
}
