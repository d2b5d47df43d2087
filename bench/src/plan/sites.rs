//! Sites of a cell: where its replicas and its clients are, and the timeouts that suit the distances between them.
//!
//! Timeouts follow the longest round trip. Clients wait for 16 such round trips. Each system derives its own timeouts in
//! `System::options_for_distance`, and the options of a plan replace those.

mod clients;

use std::time::Duration;

use qlab_host::config;
use qlab_system::formulas::Places;
use serde::{Deserialize, Serialize};

pub use self::clients::ClientSite;
use super::distances::{Matrices, site_name};
use super::{Distances, Scalar, System};

/// Separates the sites of replicas.
const SEPARATOR: char = '+';
/// Stands for every site that `sites` names.
pub(super) const ALL: &str = "all";
/// Shortest round-trip time that timeouts assume. It gives about the protocols' defaults.
pub(crate) const ROUND_TRIP_MIN: Duration = Duration::from_millis(40);

/// The sites of a cell as the plan names them. By default, everything is at one place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sites {
    replicas: Vec<String>,
    clients: Option<String>,
    leader: Option<String>,
    distances: Option<String>,
    matrices: Matrices,
}

impl Sites {
    /// The parameters of a cell that describe its sites.
    pub(crate) const KEYS: [&'static str; 3] = ["sites", "client_site", "distances"];
    /// The parameter that only systems with a leader have.
    pub(crate) const LEADER: &'static str = "leader_site";

    /// None yet. The points of a plan share its `matrices`.
    pub(super) fn among(matrices: &Matrices) -> Self {
        Self { matrices: matrices.clone(), ..Self::default() }
    }

    /// The form in which results have the value of one of these parameters.
    pub(crate) fn normal(key: &str, text: &str) -> String {
        match key {
            "distances" => Distances::name(text).unwrap_or(text).to_owned(),
            _ => {
                let plain = |part: &str| match part.split_once(':') {
                    Some((site, share)) => format!("{}:{}", site_name(site), share.replace(' ', "")),
                    None => site_name(part),
                };
                text.split([SEPARATOR, ',']).map(plain).collect::<Vec<_>>().join(&SEPARATOR.to_string())
            }
        }
    }

    pub(super) fn set(&mut self, key: &str, value: &Scalar) -> Result<(), String> {
        let text: String = value.word()?;
        match key {
            "sites" => self.replicas = text.split(SEPARATOR).map(str::to_owned).collect(),
            "client_site" => self.clients = Some(text),
            Self::LEADER => self.leader = Some(text),
            _ => self.distances = Some(text),
        }
        Ok(())
    }

    /// The places of `replicas` replicas and of the clients; `None` if the cell has no sites.
    pub(super) fn place(&self, replicas: u32) -> Result<Option<Placement>, String> {
        let Some(first) = self.replicas.first() else {
            let is_unset = self.clients.is_none() && self.leader.is_none() && self.distances.is_none();
            let reason = "client_site, leader_site and distances can be set together with sites only";
            return if is_unset { Ok(None) } else { Err(reason.to_owned()) };
        };
        let clients = ClientSite::read(self.clients.as_ref().unwrap_or(first), &distinct(&self.replicas))?;
        let named = Vec::from_iter(
            self.replicas.iter().chain(clients.iter().map(|site| &site.name)).map(String::as_str),
        );
        let (distances, network) = if self.are_real() {
            (Distances::unmeasured(&named), Network::Real)
        } else {
            let sites = named.into_iter().chain(self.leader.as_deref());
            (self.matrices.read(self.distances())?.around(sites), Network::Emulated { real: Duration::ZERO })
        };
        let others = clients.iter().map(|site| &site.name).chain(&self.leader);
        self.replicas.iter().chain(others).try_for_each(|site| distances.check_site(site))?;
        let replicas = self.replicas.iter().cycle().take(replicas as usize).cloned().collect();
        Ok(Some(Placement { replicas, clients, own: 0, distances, network, host_places: Vec::new() }))
    }

    /// Whether they are those of the host machines.
    pub(crate) fn are_real(&self) -> bool {
        self.distances() == Distances::REAL
    }

    /// Whether the plan names the site of the leader.
    pub(super) const fn names_leader(&self) -> bool {
        self.leader.is_some()
    }

    /// Moves replica 0, which leads, to the leader's site. It changes places with another of the first `voters` replicas.
    pub(super) fn place_leader(&self, placement: &mut Placement, voters: usize) -> Result<(), String> {
        let Some(leader) = &self.leader else { return Ok(()) };
        match placement.replicas_at(leader).first().filter(|replica| **replica < voters) {
            Some(replica) => placement.replicas.swap(0, *replica),
            None if voters == 1 => placement.replicas[0].clone_from(leader),
            None => {
                let known = distinct(&placement.replicas[..voters]).join(", ");
                return Err(format!("leader_site: no replica is at {leader}; choose from {known}"));
            }
        }
        Ok(())
    }

    /// Checks that the matrix has the time from each replica to all other replicas and clients.
    pub(super) fn check_pairs(
        &self,
        Placement { replicas, clients, distances, .. }: &Placement,
    ) -> Result<(), String> {
        let replicas = distinct(replicas);
        let others = || replicas.iter().copied().chain(clients.iter().map(|site| &site.name[..]));
        replicas.iter().try_for_each(|site| {
            others().try_for_each(|other| distances.check_pair(self.distances(), site, other))
        })
    }

    /// The sites that a value of `leader_site` stands for, with this many replicas.
    pub(super) fn leaders(&self, value: &Scalar, replicas: usize) -> Vec<Scalar> {
        if value.to_string() != ALL || self.replicas.is_empty() {
            return vec![value.clone()];
        }
        let count = if replicas == 1 { self.replicas.len() } else { replicas.min(self.replicas.len()) };
        distinct(&self.replicas[..count]).into_iter().map(|site| Scalar::Text(site.to_owned())).collect()
    }

    /// The sites of so many replicas and of the clients, each once; none if they cannot be placed.
    pub(super) fn used(&self, replicas: u32) -> Vec<String> {
        let Ok(Some(Placement { replicas: mut sites, clients, .. })) = self.place(replicas) else {
            return Vec::new();
        };
        sites.extend(clients.into_iter().map(|site| site.name));
        distinct(&sites).into_iter().map(str::to_owned).collect()
    }

    /// A note if there are more sites than replicas.
    pub(super) fn note_on_unused(&self, replicas: u32) -> Option<String> {
        let unused =
            self.replicas.get(replicas as usize..).filter(|unused| !unused.is_empty() && !self.are_real())?;
        Some(format!(
            "sites: there are {} sites and replicas is {replicas}, so the replicas leave out {}: set more replicas, or name fewer sites",
            self.replicas.len(),
            unused.join(", ")
        ))
    }

    pub(crate) fn distances(&self) -> &str {
        self.distances.as_deref().unwrap_or(Distances::DEFAULT)
    }

    /// The switches that distinguish a row with sites.
    pub(super) fn switches(&self) -> Vec<(String, String)> {
        let Some(first) = self.replicas.first() else { return Vec::new() };
        let clients = self.clients.as_ref().unwrap_or(first);
        let values =
            [self.replicas.join(&SEPARATOR.to_string()), clients.clone(), self.distances().to_owned()];
        let leader = self.leader.clone().map(|site| (Self::LEADER.to_owned(), site));
        Self::KEYS.map(str::to_owned).into_iter().zip(values).chain(leader).collect()
    }
}

/// Each site once, in their order.
pub(super) fn distinct(sites: &[String]) -> Vec<&str> {
    sites
        .iter()
        .enumerate()
        .filter(|(at, site)| !sites[..*at].contains(site))
        .map(|(_, site)| &site[..])
        .collect()
}

/// The places of a cluster and of its clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Placement {
    /// The site of each replica, by number.
    pub replicas: Vec<String>,
    /// The sites of the clients, at least one. Load generators take them in turn.
    pub clients: Vec<ClientSite>,
    /// The site that "the clients" means.
    own: usize,
    distances: Distances,
    network: Network,
    /// The place of each replica's host machine; none if that is its number.
    host_places: Vec<usize>,
}

/// What causes the distances of a placement.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Network {
    /// The host machines are that far apart.
    Real,
    /// Datagrams are delayed.
    Emulated {
        /// The longest round trip between the host machines, which adds to that.
        real: Duration,
    },
}

impl Placement {
    /// That of host machines which are so far apart.
    pub(super) const fn real(replicas: Vec<String>, clients: Vec<ClientSite>, distances: Distances) -> Self {
        Self { replicas, clients, own: 0, distances, network: Network::Real, host_places: Vec::new() }
    }

    /// Gives each replica a host machine at its site. `sites` has that of each host machine for replicas.
    pub(super) fn choose_hosts(&mut self, sites: &[String]) -> Result<(), String> {
        for site in &self.replicas {
            let free = (0..sites.len()).find(|at| sites[*at] == *site && !self.host_places.contains(at));
            self.host_places.push(free.ok_or_else(|| {
                format!("the first {} hosts have too few at {site}: change their order", sites.len())
            })?);
        }
        Ok(())
    }

    /// The place of a replica's host machine.
    pub(super) fn host_place(&self, replica: usize) -> usize {
        self.host_places.get(replica).copied().unwrap_or(replica)
    }

    /// Takes the times that were measured between real sites.
    pub(super) fn set_distances(&mut self, distances: Distances) {
        self.distances = distances;
    }

    /// Says that emulated sites are on host machines with this round trip.
    pub(super) const fn add_round_trip(&mut self, real: Duration) {
        self.network = Network::Emulated { real };
    }

    /// Whether the laboratory delays datagrams by the distances.
    pub fn is_emulated(&self) -> bool {
        self.network != Network::Real
    }

    /// The same places as the clients of each site see them.
    pub fn views(&self) -> impl Iterator<Item = Self> + Clone {
        (0..self.clients.len()).map(|own| Self { own, ..self.clone() })
    }

    /// Whether the clients may use this port. Replicas tell the emulated sites of clients by their ports.
    pub fn is_own_port(&self, port: u16) -> bool {
        !self.is_emulated() || usize::from(port) % self.clients.len() == self.own
    }

    /// The numbers of the replicas at a site.
    pub fn replicas_at(&self, site: &str) -> Vec<usize> {
        self.places_of(site, self.replicas.iter())
    }

    /// The places of a site in [`clients`](Self::clients).
    pub fn clients_at(&self, site: &str) -> Vec<usize> {
        self.places_of(site, self.clients.iter().map(|site| &site.name))
    }

    /// A site may have several names. One that the list lacks means the site at no distance from it.
    fn places_of<'a>(&self, site: &str, list: impl Iterator<Item = &'a String> + Clone) -> Vec<usize> {
        let is_alias = self.distances.check_site(site).is_ok() && list.clone().all(|name| name != site);
        let is_meant = |name: &str| {
            name == site || is_alias && self.distances.known_round_trip(name, site) == Some(Duration::ZERO)
        };
        list.enumerate().filter(|(_, name)| is_meant(name)).map(|(place, _)| place).collect()
    }

    /// Checks that the loss of a site takes something, and leaves clients.
    pub(super) fn check_loss(&self, site: &str) -> Result<(), String> {
        self.distances.check_site(site)?;
        match self.clients_at(site).len() {
            0 if self.replicas_at(site).is_empty() => Err(format!(
                "no replica and no client is at {site}; choose from {}",
                distinct(&self.replicas).join(", ")
            )),
            lost if lost == self.clients.len() => Err(format!(
                "all clients are at {site}, so nothing would be measured: set client_site to all, or to another site"
            )),
            _ => Ok(()),
        }
    }

    /// The round trip from each site of a replica to every other site that is used, in milliseconds, by a name such as `berlin–paris`.
    pub(super) fn round_trips_ms(&self) -> Vec<(String, f64)> {
        let (replicas, mut pairs) = (distinct(&self.replicas), Vec::new());
        for &site in &replicas {
            let others = replicas.iter().copied().chain(self.clients.iter().map(|it| &it.name[..]));
            for other in others.filter(|other| *other != site) {
                let ms = self.distances.round_trip(site, other).as_micros() as f64 / 1e3;
                pairs.push((format!("{}–{}", site.min(other), site.max(other)), ms));
            }
        }
        pairs
    }

    /// The round-trip time between two replicas.
    pub fn between(&self, replica: usize, other: usize) -> Duration {
        self.distances.round_trip(&self.replicas[replica], &self.replicas[other])
    }

    /// The round-trip time between the clients and a replica.
    pub fn from_clients(&self, replica: usize) -> Duration {
        self.distances.round_trip(&self.clients[self.own].name, &self.replicas[replica])
    }

    /// All round-trip times, for the formulas of a protocol.
    pub fn places(&self) -> Places {
        let replicas = || 0..self.replicas.len();
        Places {
            between: replicas().map(|from| replicas().map(|to| self.between(from, to)).collect()).collect(),
            from_clients: replicas().map(|replica| self.from_clients(replica)).collect(),
        }
    }

    /// The numbers of the replicas, the nearest to the clients first.
    pub fn by_distance(&self) -> Vec<usize> {
        let mut replicas: Vec<usize> = (0..self.replicas.len()).collect();
        replicas.sort_by_key(|replica| self.from_clients(*replica));
        replicas
    }

    /// The longest round-trip time between any two places.
    pub fn longest_round_trip(&self) -> Duration {
        let places = || self.replicas.iter().chain(self.clients.iter().map(|site| &site.name));
        let pairs = places().flat_map(|site| places().map(move |other| (site, other)));
        let longest = pairs.filter_map(|(site, other)| self.distances.known_round_trip(site, other)).max();
        let real = if let Network::Emulated { real } = self.network { real } else { Duration::ZERO };
        longest.unwrap_or_default() + real
    }

    /// The delays of the datagrams that a replica sends: half a round trip.
    pub fn delays_of(&self, replica: usize) -> config::Distances {
        let one_way_us = |round_trip: Duration| (round_trip / 2).as_micros() as u64;
        config::Distances {
            replicas_us: (0..self.replicas.len())
                .map(|other| one_way_us(self.between(replica, other)))
                .collect(),
            clients_us: one_way_us(self.from_clients(replica)),
        }
    }

    /// Time without an answer after which clients send a request to another replica. Replicas repeat lost messages several times
    /// before that, because a write that changes its replica may lose its session.
    pub fn client_timeout(&self) -> Duration {
        16 * self.longest_round_trip()
    }

    /// Options of a system that suit the distances.
    pub(super) fn options(&self, system: System) -> toml::Table {
        let round_trip = self.longest_round_trip().max(ROUND_TRIP_MIN);
        system.entry().map(|entry| (entry.options_for_distance)(round_trip)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use qlab_node::systems;

    use crate::plan::tests::plan;

    #[test]
    fn replicas_are_placed_in_turn_and_clients_at_the_first_site() {
        let plan = plan("sites = \"virginia+ireland\"\nreplicas = 3").unwrap();
        let placement = plan.points[0].placement.as_ref().unwrap();
        assert_eq!(placement.replicas, ["virginia", "ireland", "virginia"]);
        assert_eq!(placement.by_distance(), [0, 2, 1]);
        let delays = placement.delays_of(1);
        assert_eq!((&delays.replicas_us[..], delays.clients_us), (&[37_000, 0, 37_000][..], 37_000));
    }

    #[test]
    fn the_window_of_a_leader_follows_the_round_trip_unless_an_option_sets_it() {
        for system in ["raft", "multi-paxos"] {
            let window_bytes = |lines: &str| {
                let plan = plan(&format!("system = '{system}'\n{lines}")).unwrap();
                plan.points[0].options().get("window_bytes").and_then(toml::Value::as_integer)
            };
            assert_eq!(window_bytes("sites = 'ireland+london'"), None, "the default is enough");
            assert_eq!(window_bytes("sites = 'virginia+ireland'"), Some(74 * 200_000));
            assert_eq!(window_bytes("sites = 'tokyo+ireland'"), Some(32 << 20));
            assert_eq!(window_bytes(&format!("sites = 'tokyo+ireland'\n{system}.window_bytes = 5")), Some(5));
        }
    }

    #[test]
    fn each_site_of_clients_is_a_cell() {
        let plan =
            plan("sites = \"virginia+ireland+tokyo\"\nclient_site = [\"virginia\", \"tokyo\"]").unwrap();
        let cells: Vec<&str> = plan.points.iter().map(|point| &point.cell[..]).collect();
        assert_eq!(cells, ["a/client_site=virginia", "a/client_site=tokyo"]);
        assert_eq!(plan.switch_names(), ["client_site", "distances", "sites"]);
    }

    #[test]
    fn only_a_stable_leader_has_a_site() {
        let cell = "system = 'jolteon'\nsites = 'virginia+ireland'\nleader_site = 'all'\njolteon.leader = ['rotating', 'stable']";
        let plan = plan(cell).unwrap();
        assert_eq!(
            Vec::from_iter(plan.points.iter().map(|point| point.rotates_leader())),
            [true, false, false]
        );
    }

    #[test]
    fn each_site_leads_in_turn_in_systems_with_a_leader() {
        let cell = "system = ['raft', 'abd']\nsites = 'virginia+ireland+tokyo+london'\nleader_site = 'all'\nclient_site = 'all'";
        let plan = plan(cell).unwrap();
        let firsts = Vec::from_iter(plan.points.iter().map(|it| &it.placement.as_ref().unwrap().replicas[0]));
        assert_eq!(firsts, ["virginia", "ireland", "tokyo", "virginia"]);
        assert_eq!([&plan.points[2].cell, &plan.points[3].cell], ["a/leader_site=tokyo", "a"]);
        assert!(plan.points.iter().all(|point| point.generators == 4));
        assert!(plan.notes.iter().any(|note| note.contains("election_timeout_min_ms=")));
    }

    #[test]
    fn a_site_is_lost_until_the_window_ends_unless_the_fault_has_a_duration() {
        for (typed, run, seconds) in
            [("2s", "2s/12s", 14), ("2s/forever", "2s/12s", 14), ("2s/3s", "2s/3s", 7)]
        {
            let plan =
                plan(&format!("sites = 'virginia+tokyo'\nfaults = 'lose-site:Tokyo@{typed}'")).unwrap();
            assert_eq!(plan.points[0].faults.to_string(), format!("lose-site:tokyo@{run}"));
            assert_eq!(plan.measure.as_secs(), seconds);
        }
    }

    #[test]
    fn timeouts_grow_with_the_distance_unless_the_plan_sets_them() {
        let options = |cell: &str| plan(cell).unwrap().points[0].options();
        assert!(options("").is_empty());
        let near = options("sites = \"london+ireland\"");
        assert_eq!(near["election_timeout_min_ms"].as_integer(), Some(160));
        let far = options("sites = \"virginia+ireland\"\nraft.window_entries = 1");
        assert_eq!(far["election_timeout_min_ms"].as_integer(), Some(4 * 74));
        assert_eq!(far["window_entries"].as_integer(), Some(1));
    }

    #[test]
    fn the_options_that_sites_set_are_valid_for_every_system() {
        let has_clients = |name: &&&str| systems::about(name).unwrap().keys != qlab_system::Keys::Nothing;
        let systems: Vec<_> = systems::NAMES.iter().filter(has_clients).collect();
        for sites in ["london+ireland", "sao-paulo+singapore+tokyo"] {
            plan(&format!("system = {systems:?}\nsites = \"{sites}\"")).unwrap();
        }
    }

    #[test]
    fn errors_for_invalid_sites_name_the_valid_ones() {
        for (cell, reason) in [
            (
                "sites = \"virginia+irland\"",
                "unknown site \"irland\" (nearest: ireland); choose from amsterdam",
            ),
            ("sites = \"virginia\"\nclient_site = \"mars\"", "unknown site \"mars\""),
            (
                "sites = \"virginia\"\ndistances = \"gcp\"",
                "unknown distances \"gcp\"; choose one of azure, aws, ibm",
            ),
            ("leader_site = 'all'", "together with sites only"),
            ("sites = 'virginia'\nleader_site = 'tokyo'", "no replica is at tokyo; choose from virginia"),
            ("sites = 'virginia'\nleader_site = 'all'\nsystem = 'abd'", "leader_site has no meaning for abd"),
            ("sites = 'virginia+tokyo'\nclient_site = 'all'\ngenerators = 3", "a multiple of 2"),
            ("sites = 'virginia+tokyo'\nclient_site = 'all'\nsystem = 'dynamo'", "clients at one site only"),
            ("faults = 'lose-site:tokyo@1s'", "the cell has no sites"),
            ("faults = 'lose-site:all@1s'", "the cell has no sites"),
            ("sites = 'virginia+tokyo'\nfaults = 'lose-site:all@1s'", "all clients are at virginia"),
            ("sites = 'virginia'\nfaults = 'lose-site:tokio@1s'", "unknown site"),
            ("sites = 'virginia'\nfaults = 'lose-site:tokyo@1s'", "no replica and no client is at tokyo"),
            ("sites = 'virginia+tokyo'\nfaults = 'lose-site:virginia@1s'", "all clients are at virginia"),
            ("client_site = \"virginia\"", "can be set together with sites only"),
            ("sites = \"virginia\"\nsystem = \"etcd\"", "the laboratory cannot delay the messages of etcd"),
            ("sites = \"virginia\"\nsystem = \"clock\"", "sites has no meaning for clock"),
        ] {
            let error = plan(cell).expect_err(cell).to_string();
            assert!(error.contains(reason), "{cell}: {error}");
        }
    }
}
