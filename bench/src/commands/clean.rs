//! `qlab clean`: removes the keys that a killed run has left in a cluster that already runs.
//!
//! A name alone is no proof. Keys are removed only if their prefix has the laboratory's marker, and if that has stopped changing.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::ensure;
use clap::Args;
use qlab_products::client::Failure;
use qlab_products::steward::Steward;

use crate::cluster::borrowed::marker::{self, SILENCE_MIN};
use crate::cluster::borrowed::members::{ANSWER_TIME_MAX, Members, WALK_TIME_MAX};
use crate::common::clock::wait;
use crate::common::console::{self, print};
use crate::common::exit;
use crate::common::flags::names;
use crate::plan::{ClusterArgs, System};

const EXAMPLES: &str = "\
Each measurement writes a marker under its prefix, and renews it every second.
qlab clean removes the keys of a load where the marker stays the same for 6 s.
It leaves other keys, also under such a prefix, and those of runs that are
alive. Give it the --key-prefix and the --user that the run had.

Examples:
  qlab clean --system etcd --endpoints 10.0.0.1:2379 --dry-run
  qlab clean --system valkey --endpoints 10.0.0.1:6379 --key-prefix app:";

/// Flags of `clean`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES)]
#[command(mut_arg("endpoints", |flag| flag.required(true).help("Members of the cluster")))]
pub struct CleanArgs {
    /// The product that runs there.
    #[arg(long, value_name = "NAME", value_parser = names(System::all().filter(|it| it.product().is_some()).map(System::name)))]
    pub system: String,
    /// Also remove the keys of a load under this prefix, which has no marker: earlier releases wrote none. Make sure that its run has
    /// ended; may be given several times.
    #[arg(long, value_name = "PREFIX")]
    pub unmarked: Vec<String>,
    /// Print what would be removed, and remove nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// The cluster.
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// A prefix that has the form of those of runs.
struct Found {
    members: Members,
    /// A member that has it.
    member: usize,
    /// `None` if it has no marker of the laboratory.
    marker: Option<Vec<u8>>,
}

/// Runs the command.
pub fn run(args: &CleanArgs) -> anyhow::Result<ExitCode> {
    let (product, contact) = match args.cluster.read(args.system.parse().ok()) {
        Ok(cluster) => cluster,
        Err(reason) => return Ok(exit::usage(format!("--endpoints: {reason}"))),
    };
    let members = Members::new(product, contact, Default::default())?;
    let (all, closed) = find(&members)?;
    for prefix in &args.unmarked {
        ensure!(
            all.iter().any(|found| found.prefix() == prefix),
            "--unmarked: found no run with the prefix {prefix}; qlab clean --dry-run lists all"
        );
    }
    if all.is_empty() && closed.is_empty() {
        print(&format!("found no keys of a run that begin with {:?}\n", members.contact.prefix))?;
    }
    if all.iter().any(|found| found.marker.is_some()) {
        console::note(format!("waiting {SILENCE_MIN:?} to see which runs are alive"));
        wait(SILENCE_MIN);
    }
    for found in &all {
        print(&format!("{}: {}\n", found.prefix(), found.clean(args)?))?;
    }
    ensure!(
        closed.is_empty(),
        "the keys under {} are left, because their markers may not be read: pass the --user and the password of their runs",
        closed.join(", ")
    );
    Ok(ExitCode::SUCCESS)
}

/// The prefixes that look like those of runs: those whose markers the user may read, and the others.
fn find(members: &Members) -> anyhow::Result<(Vec<Found>, Vec<String>)> {
    let (mut names, mut all, mut closed) = (BTreeSet::new(), Vec::new(), Vec::new());
    for member in members.writable().map_err(|failure| members.refusal(0, "reach", &failure))? {
        let runs =
            members.call(member, WALK_TIME_MAX, |steward: Arc<dyn Steward>| steward.runs(marker::run_len));
        let runs = runs.map_err(|failure| members.refusal(member, "list the keys of", &failure))?;
        for run in runs.into_iter().filter(|run| names.insert(run.clone())) {
            let members =
                members.under(format!("{}{}/", members.contact.prefix, String::from_utf8_lossy(&run)))?;
            let found = Found { members, member, marker: None };
            match found.read_marker() {
                Ok(marker) => all.push(Found { marker, ..found }),
                Err(Failure::Refused(_)) => closed.push(found.prefix().to_owned()),
                Err(failure) => return Err(found.unreadable(&failure)),
            }
        }
    }
    Ok((all, closed))
}

impl Found {
    fn prefix(&self) -> &str {
        &self.members.contact.prefix
    }

    fn read_marker(&self) -> Result<Option<Vec<u8>>, Failure> {
        match self.members.call(self.member, ANSWER_TIME_MAX, Steward::marker) {
            Ok(marker) => Ok(marker.map(Vec::from).filter(|marker| marker::is_of(self.prefix(), marker))),
            // A key of Valkey that holds no string.
            Err(failure) if failure.to_string().starts_with("WRONGTYPE") => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    fn unreadable(&self, failure: &Failure) -> anyhow::Error {
        self.members.refusal(self.member, &format!("read under {} from", self.prefix()), failure)
    }

    /// Removes the keys if their run has ended. Returns what was done, in words.
    fn clean(&self, args: &CleanArgs) -> anyhow::Result<String> {
        if self.read_marker().map_err(|failure| self.unreadable(&failure))? != self.marker {
            return Ok("left, because its run is alive".to_owned());
        }
        if self.marker.is_none() && !args.unmarked.iter().any(|prefix| prefix == self.prefix()) {
            return Ok(
                "left, because it has no marker; if an earlier release wrote it, name it with --unmarked"
                    .to_owned(),
            );
        }
        if args.dry_run {
            return Ok("would be removed".to_owned());
        }
        let verb = format!("remove the keys under {} from", self.prefix());
        let count = self
            .members
            .remove_keys()
            .map_err(|failure| self.members.refusal(self.member, &verb, &failure))?;
        Ok(format!("removed {count} keys"))
    }
}
