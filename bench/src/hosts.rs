//! Other host machines that run replicas and load generators.
//!
//! The laboratory reaches them with any program that starts a command on another machine and connects its standard input and output:
//! `ssh`, `srun`, `kubectl exec`, `ip netns exec`. It starts [`qlab agent`](crate::agent) there, and copies this program to host
//! machines that lack it.
//!
//! Nothing else passes between this host machine, the *controller*, and the others, unless it also offers the load.

mod agent;
pub mod clock;
mod file;
mod launcher;
mod link;
mod ranges;
pub mod reach;
pub(crate) mod survey;
mod tickets;

use std::collections::HashMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, bail, ensure};

pub(crate) use self::agent::Dialogue;
pub use self::agent::{Agent, Berth};
use self::launcher::Launcher;
pub use self::tickets::Tickets;
use crate::common::console;
use crate::common::cores::Cores;
use crate::common::files::is_file;
use crate::common::interrupt::Interrupt;
use crate::common::ports::Ports;
use crate::plan::{CONTROLLER, Plan, Point};

/// Starts a command on another machine unless the user names another launcher. It never asks for a password.
/// Without the keep-alive, a shared connection that has died would take every later login.
pub const LAUNCHER: &str = "ssh -o BatchMode=yes -o ConnectTimeout=8 -o ServerAliveInterval=5 {host}";
/// Longest wait for a host machine, unless the user names another one.
const PATIENCE: Duration = Duration::from_secs(300);
/// What a launcher has in place of the name of a host machine.
const PLACEHOLDER: &str = "{host}";
/// Launchers that start at the same time. An SSH server, such as a jump host, begins to refuse logins at ten.
const STARTS_MAX: usize = 8;

/// Host machines, as the user describes them.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hosts {
    /// The command that starts a command on one of them.
    #[serde(default = "default_launcher")]
    pub launcher: String,
    /// The ports of all their sockets; by default any.
    pub ports: Option<Ports>,
    /// The host machines. Replica N runs on the one at place N, and load generators on those after the replicas.
    pub host: Vec<Host>,
}

/// One host machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Host {
    /// Its name for the launcher.
    pub name: String,
    /// The address at which the others reach it; by default the one that is its name, or else that at which it listens.
    pub address: Option<Ipv4Addr>,
    /// The address at which it listens; by default `address` if an interface has that, or else that of the interface with the default route.
    pub listen: Option<Ipv4Addr>,
    /// Its region or zone.
    pub site: Option<String>,
    /// The path of its own build of this program, which is then not copied there.
    pub program: Option<PathBuf>,
    /// Folder for journals and for copies of this program; by default one under `/var/tmp`. `~` is the home folder
    /// on that host machine.
    pub data: Option<PathBuf>,
    /// The processors that its replicas and load generators may use; by default all.
    pub cores: Option<Cores>,
}

impl Host {
    /// The host machine with this name, and with all defaults.
    fn named(name: &str) -> anyhow::Result<Self> {
        let name = name.trim();
        ensure!(
            is_name(name),
            "{name:?} is no name of a host: write a host name or an address, with or without USER@"
        );
        Ok(Self { name: name.to_owned(), ..Self::default() })
    }

    /// Those of a list with commas and ranges.
    fn listed(list: &str) -> anyhow::Result<Vec<Self>> {
        let names = ranges::entries(list).map(ranges::names).collect::<anyhow::Result<Vec<_>>>()?;
        names.iter().flatten().map(|name| Self::named(name)).collect()
    }

    /// The address at which the others reach it, if the user has named one.
    fn reached_at(&self) -> Option<Ipv4Addr> {
        let named = self.name.rsplit('@').next().and_then(|name| name.parse::<Ipv4Addr>().ok());
        // A loopback address is the end of a tunnel.
        self.address.or(named.filter(|address| !address.is_loopback() && self.listen.is_none()))
    }
}

/// Whether a launcher can take this text as a name. It may pass the text through a shell, or to a program that reads a leading dash as a
/// flag. A slash or a colon separates the parts of names such as `pod/a` and `a:2222`.
fn is_name(name: &str) -> bool {
    let is_word = |word: &str| {
        let is_allowed = |c: char| c.is_alphanumeric() || "-_.:/+".contains(c);
        !word.is_empty() && !word.starts_with('-') && word.chars().all(is_allowed)
    };
    let (users, host) = name.rsplit_once('@').map_or((None, name), |(users, host)| (Some(users), host));
    let address = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let is_ipv6 = |text: &str| {
        let (address, zone) = text.split_once('%').unwrap_or((text, "0"));
        address.parse::<Ipv6Addr>().is_ok() && is_word(zone)
    };
    users.is_none_or(|users| users.split('@').all(is_word))
        && (is_word(host) || is_ipv6(address.unwrap_or(host)))
}

fn default_launcher() -> String {
    LAUNCHER.to_owned()
}

/// The words of a launcher, split as a shell does.
fn words(launcher: &str) -> anyhow::Result<Vec<String>> {
    shlex::split(launcher)
        .with_context(|| format!("the launcher {launcher:?} ends within quotes or after a backslash"))
}

impl Hosts {
    /// The host machines that `--hosts` names: a list of names, or a file.
    pub fn parse(hosts: &str, launcher: Option<&str>, ports: Option<Ports>) -> anyhow::Result<Self> {
        // Names may contain a slash, as in pod/a.
        let is_file = hosts.starts_with(['/', '.', '~']) || is_file(hosts);
        let mut hosts =
            if is_file { file::read(hosts)? } else { Self::named(Host::listed(hosts).context("--hosts")?) };
        hosts.launcher = launcher.map_or(hosts.launcher, str::to_owned);
        hosts.ports = ports.or(hosts.ports);
        hosts.check()?;
        Ok(hosts)
    }

    fn named(host: Vec<Host>) -> Self {
        Self { launcher: default_launcher(), ports: None, host }
    }

    fn check(&self) -> anyhow::Result<()> {
        ensure!(
            self.launcher.contains(PLACEHOLDER),
            "the launcher {:?} does not contain {PLACEHOLDER}, which stands for the name of the host",
            self.launcher
        );
        words(&self.launcher)?;
        ensure!(
            !self.host.is_empty(),
            "the hosts file names no host: write one in each line, or a table [[host]]"
        );
        for (place, host) in self.host.iter().enumerate() {
            let name = &host.name;
            ensure!(Host::named(name)?.name == *name, "the name {name:?} has blanks around it");
            ensure!(
                self.host[..place].iter().all(|earlier| earlier.name != *name),
                "host {name} is named twice: each replica needs one of its own"
            );
            ensure!(
                host.site.is_some() == self.host[0].site.is_some(),
                "only one of the hosts {} and {name} names its site: name the site of all, or of none",
                self.host[0].name
            );
            if let Some(site) = &host.site {
                let is_allowed = |c: char| c.is_alphanumeric() || "-_.".contains(c);
                ensure!(
                    !site.is_empty() && site != CONTROLLER && site.chars().all(is_allowed),
                    "host {name}: {site:?} is no name of a site: write one like us-east-1"
                );
            }
        }
        Ok(())
    }

    /// The site of each host machine; `None` if they name none.
    pub(crate) fn sites(&self) -> Option<Vec<&str>> {
        self.host.iter().map(|host| host.site.as_deref()).collect()
    }

    /// Checks that the plan can run on these host machines, and places its load generators.
    pub fn place(&self, plan: &mut Plan) -> anyhow::Result<()> {
        if let Some(point) = plan.points.first().filter(|_| !plan.points.iter().any(Point::can_use_hosts)) {
            let what =
                if point.subject.is_simulated() { "a simulation".into() } else { point.system.to_string() };
            bail!("{what} runs on one host only: leave --hosts out, or measure something else");
        }
        for point in plan.points.iter().filter(|point| point.can_use_hosts()) {
            let (cell, system, count) = (&point.cell, point.system, self.host.len());
            ensure!(
                point.started_replicas() as usize <= count || !point.is_service(),
                "cell {cell:?}: {system} needs {} hosts, one for each replica, but --hosts names {count}",
                point.processes()
            );
        }
        let sites = Vec::from_iter(self.host.iter().map(|host| host.site.as_deref()));
        plan.place_generators(&sites).map_err(anyhow::Error::msg)
    }

    /// Starts an agent on every host machine, and waits for each with `patience`. A failure names the host machine.
    pub fn connect(
        &self,
        patience: Option<Duration>,
        interrupt: &Interrupt,
    ) -> anyhow::Result<Vec<Arc<Agent>>> {
        self.ports.into_iter().for_each(Ports::restrict);
        let launcher = Launcher::new(words(&self.launcher)?, self.ports, patience.unwrap_or(PATIENCE))?;
        let (launcher, mut agents) = (Arc::new(launcher), Vec::new());
        for hosts in self.host.chunks(STARTS_MAX) {
            let started: Vec<_> = std::thread::scope(|scope| {
                let start = |host| Agent::start(host, &launcher, interrupt);
                let starts: Vec<_> = hosts.iter().map(|host| scope.spawn(move || start(host))).collect();
                starts
                    .into_iter()
                    .map(|start| start.join().expect("starting an agent does not panic"))
                    .collect()
            });
            for agent in started {
                agents.push(Arc::new(agent?));
            }
        }
        avoid_closed_nat(&mut agents)?;
        let mut names = HashMap::new();
        for agent in &agents {
            if let Some(other) = names.insert(agent.address, &agent.name) {
                bail!(
                    "hosts {other} and {} have the same address, {}: each replica needs a host of its own",
                    agent.name,
                    agent.address
                );
            }
        }
        Ok(agents)
    }
}

/// Host machines of one cloud network are often named by their public addresses, which their firewall opens only for SSH. They then use
/// the addresses at which they listen.
fn avoid_closed_nat(agents: &mut [Arc<Agent>]) -> anyhow::Result<()> {
    let is_guessed = |agent: &Agent| agent.host.address.is_none() && agent.address != agent.ready.listen;
    if agents.iter().any(|agent| is_guessed(agent))
        && reach::Listeners::start(agents, 0)?.between(false)?.missing_rules().is_some()
    {
        console::note(
            "no datagrams pass between the addresses by which the hosts are named, so they use their own",
        );
        for agent in agents.iter_mut().filter_map(Arc::get_mut).filter(|agent| is_guessed(agent)) {
            agent.address = agent.ready.listen;
        }
    }
    Ok(())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(hosts: &str, launcher: Option<&str>) -> String {
        format!("{:#}", Hosts::parse(hosts, launcher, None).unwrap_err())
    }

    #[test]
    fn hosts_are_a_list_of_names_or_a_file() {
        let hosts = Hosts::parse("a, b", None, None).unwrap();
        assert_eq!(hosts.launcher, LAUNCHER);
        assert_eq!(hosts.host.iter().map(|host| &host.name[..]).collect::<Vec<_>>(), ["a", "b"]);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("hosts.toml");
        let file = "ports = \"7000-7100\"\n[[host]]\nname = \"a\"\naddress = \"10.0.0.1\"\ndata = \"/data\"\ncores = \"0-3\"\n";
        std::fs::write(&path, file).unwrap();
        let hosts = Hosts::parse(path.to_str().unwrap(), Some("run {host}"), None).unwrap();
        let host = Host {
            name: "a".into(),
            address: Some([10, 0, 0, 1].into()),
            data: Some("/data".into()),
            cores: Some("0-3".parse().unwrap()),
            ..Host::default()
        };
        assert_eq!(
            hosts,
            Hosts { launcher: "run {host}".into(), ports: "7000-7100".parse().ok(), host: vec![host] }
        );
    }

    #[test]
    fn a_host_machine_that_is_named_by_an_address_is_reached_there() {
        let reached =
            ["me@10.0.0.7", "10.0.0.7", "127.0.0.1", "node7"].map(|it| Host::named(it).unwrap().reached_at());
        assert_eq!(reached, [Some([10, 0, 0, 7].into()), Some([10, 0, 0, 7].into()), None, None]);
    }

    #[test]
    fn wrong_hosts_are_refused_with_their_name() {
        assert!(refusal("a,b,a", None).contains("host a is named twice"));
        assert!(refusal("n{1..3}", None).contains("is no name"));
        assert!(refusal("n[1-2],n2", None).contains("host n2 is named twice"));
        assert!(refusal("a,,b", None).contains("\"\" is no name"));
        assert!(refusal("a,-oProxyCommand=x", None).contains("is no name"));
        assert!(refusal("a,b", Some("ssh")).contains("does not contain {host}"));
        assert!(refusal("a,b", Some("ssh -o 'A=b {host}")).contains("ends within quotes"));
        assert!(refusal("missing.toml", None).starts_with("missing.toml: No such file"));
    }

    #[test]
    fn no_source_of_hosts_accepts_a_name_that_a_shell_or_a_launcher_would_interpret() {
        let dir = tempfile::tempdir().unwrap();
        let in_file = |file: &str, text: String| {
            std::fs::write(dir.path().join(file), text).unwrap();
            dir.path().join(file).display().to_string()
        };
        let special = "$`()<>|&;*?!~^{}\\'\"=% \t".chars().map(|c| format!("a{c}b"));
        let others = [
            "a$(>ran)",
            "-a",
            "me@-oProxyCommand",
            "-me@a",
            "@a",
            "a@",
            "[::1]$(a)",
            "[::1%$(a)]",
            "$(a)@[::1]",
        ];
        for name in special.chain(others.map(str::to_owned)) {
            let toml = format!("[[host]]\nname = {}", toml::Value::from(&name[..]));
            for hosts in [
                format!("x,{name}"),
                format!("x,{name}[1-2]"),
                in_file("hosts.txt", name.clone()),
                in_file("hosts.toml", toml),
            ] {
                // The range completes this name.
                assert_eq!(Hosts::parse(&hosts, None, None).is_ok(), hosts == "x,a@[1-2]", "{name}: {hosts}");
            }
        }
        for name in [
            "n-1.lan",
            "my_pod",
            "pod/a",
            "me@corp.org@10.0.0.1",
            "ssh://me@a:22",
            "fd00::1",
            "me@[fe80::1%eth0]",
        ] {
            assert_eq!(Hosts::parse(name, None, None).unwrap().host[0].name, name);
        }
    }
}
