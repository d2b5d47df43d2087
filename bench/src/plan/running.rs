//! A cluster that already runs, as the flags describe it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use clap::Args;
use qlab_products::contact::{Access, Contact, DATABASE, Endpoint};
use qlab_products::product::Product;
use qlab_products::valkey::VALKEY;

use super::{Load, Plan, System};
use crate::common::child::PASSWORD;
use crate::common::files::read_file;

const HEADING: &str = "A cluster that already runs";

/// The flags that name a cluster that already runs, and say what a run may do to it.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = HEADING)]
pub struct RunningArgs {
    /// The cluster.
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The space of a member, if qlab cannot read it or it is less: etcd's quota, Valkey's memory, ZooKeeper's heap. A run fills at most
    /// half of what is free [default: what the cluster reports; otherwise 2GiB for etcd, 1000MiB for zookeeper].
    #[arg(long, value_name = "BYTES", requires = "endpoints", value_parser = qlab_input::size)]
    pub quota: Option<u64>,
    /// Measure a Valkey that may evict other keys to make room for those of the load.
    #[arg(long, requires = "endpoints")]
    pub allow_eviction: bool,
    /// After a search for the capacity, also offer 1.5 times as much, as a cluster that qlab starts always gets.
    /// A burst in a run is `--faults overload:3@2s/300ms`.
    #[arg(long, requires = "endpoints")]
    pub overload: bool,
}

/// The flags that name a cluster that already runs.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = HEADING)]
pub struct ClusterArgs {
    /// Measure these members of a product instead of starting any. qlab writes under a new prefix, and removes its keys afterwards.
    #[arg(long, value_name = "URL,…", value_delimiter = ',')]
    pub endpoints: Vec<String>,
    /// Authorities of the servers' certificates, in PEM [default: those of the operating system].
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    pub cacert: Option<String>,
    /// The client's certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "endpoints", requires = "key")]
    pub cert: Option<String>,
    /// The secret key of that certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub key: Option<String>,
    /// The user. The password is in the variable QLAB_PASSWORD, or in --password-file.
    #[arg(long, value_name = "NAME", requires = "endpoints")]
    pub user: Option<String>,
    /// A file whose first line is the password.
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    pub password_file: Option<String>,
    /// The beginning of the prefix, for a user who may write only some keys [default: qlab-].
    #[arg(long, value_name = "TEXT", requires = "endpoints")]
    pub key_prefix: Option<String>,
}

/// A cluster that already runs.
#[derive(Debug)]
pub struct Running {
    /// How it is reached. The prefix is the beginning of all keys of this run; its last part is random.
    pub contact: Contact,
    /// The space of a member, as the user states it.
    pub quota_bytes: Option<u64>,
    /// Whether it may evict keys.
    pub allows_eviction: bool,
    /// Whether a search ends with an overload.
    pub allows_overload: bool,
    /// What the measurements of the run share.
    pub ledger: Ledger,
}

/// What the measurements of a run have done to its cluster.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Number of the last measurement.
    pub measurement: AtomicU32,
    /// Up to how many bytes the run may fill each member, by its endpoint. The first measurement sets them.
    pub ceilings: Mutex<BTreeMap<String, u64>>,
    /// An upper estimate of the space that all writes so far have taken in a history.
    pub written_bytes: AtomicU64,
}

/// The part of a ledger that a resumed run takes over.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Spent {
    ceilings: BTreeMap<String, u64>,
    written_bytes: u64,
}

impl Ledger {
    /// What it says now.
    pub fn spent(&self) -> Spent {
        let ceilings = self.ceilings.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Spent { ceilings, written_bytes: self.written_bytes.load(Ordering::Relaxed) }
    }

    /// Continues from there.
    pub fn restore(&self, spent: Spent) {
        *self.ceilings.lock().unwrap_or_else(PoisonError::into_inner) = spent.ceilings;
        self.written_bytes.store(spent.written_bytes, Ordering::Relaxed);
    }
}

impl Plan {
    /// The cluster that all its cells measure, if that already runs.
    pub(crate) fn running(&self) -> Option<&Running> {
        self.points.iter().find_map(|point| point.running.as_deref())
    }
}

impl PartialEq for Running {
    fn eq(&self, other: &Self) -> bool {
        self.contact == other.contact
    }
}

impl RunningArgs {
    /// Lets all cells of a plan measure this cluster, if one is named.
    pub fn apply(&self, plan: &mut Plan) -> Result<(), String> {
        if self.cluster.endpoints.is_empty() {
            return Ok(());
        }
        let system = plan.points[0].system;
        let (product, contact) = self.cluster.read((plan.system_names().len() == 1).then_some(system))?;
        if plan.points.iter().any(|point| !point.faults.is_overload_only()) {
            return Err(
                "qlab injects no faults into a cluster that it has not started: leave them out".into()
            );
        }
        let mut tuning =
            qlab_products::find_product(system.name()).into_iter().flat_map(|product| product.tuning);
        if let Some(option) =
            tuning.find(|it| plan.points.iter().any(|point| point.own_switches().contains_key(**it)))
        {
            return Err(format!(
                "qlab cannot tune a cluster that it has not started: leave out {system}.{option}"
            ));
        }
        if self.allow_eviction && system.name() != VALKEY.about.name {
            return Err(format!("{system} evicts no keys: leave out --allow-eviction"));
        }
        if self.overload && plan.points.iter().all(|it| it.objective.is_none() && it.load != Load::Saturate) {
            return Err(
                "only a capacity search or the load saturate can overload the cluster: leave out --overload"
                    .into(),
            );
        }
        let running = Arc::new(Running {
            contact: Contact { prefix: format!("{}{:016x}", contact.prefix, random()?), ..contact },
            quota_bytes: self.quota,
            allows_eviction: self.allow_eviction,
            allows_overload: self.overload,
            ledger: Ledger::default(),
        });
        let Contact { endpoints, prefix, .. } = &running.contact;
        for point in &mut plan.points {
            (point.replicas, point.running) = (endpoints.len() as u32, Some(running.clone()));
        }
        plan.notes.push(format!(
            "this writes to {system} at {}, only under keys that begin with {prefix}, and removes them after each measurement. The load \
             slows other clients down, and a heavy one can cost the cluster its leader; --max-rate limits it. Also, {}",
            endpoints.iter().map(Endpoint::to_string).collect::<Vec<_>>().join(", "),
            product.leftover
        ));
        Ok(())
    }
}

impl ClusterArgs {
    /// The product, and how its cluster is reached. The prefix is the beginning of those of all runs. `system` is `None` if there are several.
    pub fn read(&self, system: Option<System>) -> Result<(&'static Product, Contact), String> {
        let Some((system, product)) = system.and_then(|system| Some((system.name(), system.product()?)))
        else {
            let products: Vec<_> =
                System::all().filter(|it| it.product().is_some()).map(System::name).collect();
            return Err(format!("name the one system that runs there: {}", products.join(", ")));
        };
        // Checked first, because the other errors repeat the endpoint.
        if self.endpoints.iter().any(|url| url.contains(['@', '?', '='])) {
            return Err(
                "an endpoint must not contain a user, a password or options: use --user and --password-file"
                    .into(),
            );
        }
        let has_certificates = self.cacert.is_some() || self.cert.is_some();
        let urls = self.endpoints.iter().map(|url| url.trim());
        let (urls, databases): (Vec<_>, Vec<_>) = urls
            .map(|url| if system == VALKEY.about.name { without_database(url) } else { (url, 0) })
            .unzip();
        if databases.iter().any(|database| *database != databases[0]) {
            return Err("the endpoints name different databases: end all with the same number".into());
        }
        let database = databases.first().filter(|number| **number > 0);
        let options = database.map(|number| (DATABASE.to_owned(), (*number).into())).into_iter().collect();
        let parse = |url| Endpoint::parse(url, product.default_port, has_certificates);
        let endpoints: Vec<Endpoint> = urls.into_iter().map(parse).collect::<Result<_, _>>()?;
        if let Some((_, twice)) = endpoints.iter().enumerate().find(|(at, it)| endpoints[..*at].contains(it))
        {
            return Err(format!("{twice} is listed twice"));
        }
        let file = |name: &Option<String>| name.as_deref().map(read_file).transpose();
        let access = Access {
            authorities: file(&self.cacert)?,
            identity: file(&self.cert)?.zip(file(&self.key)?),
            user: self.user.clone(),
            password: self.password()?,
        };
        if has_certificates {
            access.tls()?;
        }
        let (system, prefix) = (system.to_owned(), self.prefix()?);
        Ok((product, Contact { system, options, endpoints, prefix, access, ..Contact::default() }))
    }

    /// A run stores its command line, so that must not contain a password.
    fn password(&self) -> Result<Option<String>, String> {
        let password = match &self.password_file {
            Some(file) => Some(read_file(file)?.lines().next().unwrap_or_default().to_owned()),
            None => std::env::var(PASSWORD).ok().filter(|password| !password.is_empty()),
        };
        let advice =
            format!("put the password into the variable {PASSWORD}, or name a file with --password-file");
        match &self.user {
            Some(user) if user.contains(':') => {
                Err(format!("--user takes only a name, because results keep the command line: {advice}"))
            }
            Some(_) if password.is_none() => Err(format!("--user needs a password: {advice}")),
            _ => Ok(password),
        }
    }

    fn prefix(&self) -> Result<String, String> {
        let given = self.key_prefix.as_deref().unwrap_or("qlab-");
        if !given.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.:".contains(c)) {
            return Err(format!(
                "--key-prefix {given:?} may have only letters, digits and the characters / - _ . :"
            ));
        }
        Ok(given.to_owned())
    }
}

/// A URL without the number of Valkey's database at its end, and that number; 0 if it has none.
fn without_database(url: &str) -> (&str, u32) {
    let parts = url.rsplit_once('/').filter(|(before, _)| !before.ends_with('/'));
    parts.and_then(|(before, number)| Some((before, number.parse().ok()?))).unwrap_or((url, 0))
}

fn random() -> Result<u64, String> {
    let mut random = [0; 8];
    rustix::rand::getrandom(&mut random, rustix::rand::GetRandomFlags::empty())
        .map_err(|error| format!("cannot draw a prefix: {error}"))?;
    Ok(u64::from_le_bytes(random))
}
