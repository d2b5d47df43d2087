//! Where the load generators of a plan run, and the timeouts that suit the real distances between its host machines.
//!
//! Distant host machines give a point a [`Placement`] like that of emulated sites, so the same rules apply to both.

use std::time::Duration;

use qlab_report::format::network::Network;
use qlab_report::format::numbers::nanoseconds;

use super::distances::site_name;
use super::{ClientSite, Distances, Placement, Plan, Point, Subject, notes};

/// The name of the host machine on which `qlab` was started.
pub(crate) const CONTROLLER: &str = "localhost";
/// The longest round trip within one network. The defaults of all protocols suit it.
const NEAR_MAX: Duration = Duration::from_millis(5);

impl Plan {
    /// Gives the load generators the host machines after those of the replicas, if there are any. `sites` has the site of each host machine.
    pub(crate) fn place_generators(&mut self, sites: &[Option<&str>]) -> Result<(), String> {
        let mut by_site = Vec::<Vec<usize>>::new();
        for place in self.replicas_max() as usize..sites.len() {
            match by_site.iter_mut().find(|places| sites[places[0]] == sites[place]) {
                Some(places) => places.push(place),
                None => by_site.push(vec![place]),
            }
        }
        let replicas = sites.len().min(self.replicas_max() as usize);
        let names = Vec::from_iter(sites.iter().map(|site| site_name(site.unwrap_or_default())));
        for point in self.points.iter_mut().filter(|point| point.has_load_for_hosts()) {
            let placed = match &mut point.placement {
                Some(placement) if !placement.is_emulated() => placement
                    .choose_hosts(&names[..replicas])
                    .and_then(|()| hosts_of_clients(placement, &by_site, &names)),
                _ => Ok(by_site.clone()),
            };
            placed.and_then(|by_site| point.place_generators(&by_site)).map_err(|it| point.refusal(&it))?;
        }
        Ok(())
    }

    /// Whether a load comes from this host machine, although the replicas run on others.
    pub fn loads_from_here(&self) -> bool {
        self.points.iter().any(|point| point.has_load_for_hosts() && point.generator_places.is_empty())
    }

    /// Whether a replica has clients or other replicas on its own host machine, of so many.
    pub(crate) fn shares_hosts(&self, hosts: usize) -> bool {
        self.points.iter().filter(|point| point.can_use_hosts()).any(|point| {
            let replicas = point.started_replicas() as usize;
            replicas > hosts
                || !point.is_service()
                || point.generator_places.iter().any(|place| *place < replicas)
        })
    }

    /// Moves such a load to the last of so many host machines.
    pub(crate) fn share_last_host(&mut self, hosts: usize) {
        for point in self.points.iter_mut().filter(|point| point.has_load_for_hosts()) {
            point.generator_places = vec![hosts - 1; point.generators as usize];
        }
        self.notes.push(
            "this host does not reach the replicas, so the load shares the last host with one of them: name a further \
             host for it"
                .to_owned(),
        );
    }

    /// Takes the round trips of the host machines, and notes what follows from them.
    pub(crate) fn follow_distances(&mut self, network: &Network) -> Result<(), String> {
        let hosts = network.hosts.len() - usize::from(self.loads_from_here());
        for point in self.points.iter_mut().filter(|point| point.can_be_placed()) {
            point.follow_distances(network, hosts).map_err(|reason| point.refusal(&reason))?;
        }
        if self.loads_from_here() {
            let round_trips = || (0..hosts).map(|place| network.round_trip(hosts, place));
            let [nearest, farthest] = [round_trips().min(), round_trips().max()]
                .map(|it| nanoseconds(it.unwrap_or_default().as_nanos() as f64));
            self.notes.push(format!(
                "the load comes from this host, whose round trips to the replicas take {nearest} to {farthest}: every latency \
                 includes one"
            ));
        }
        for note in notes::of_timeouts(&self.points) {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        Ok(())
    }
}

impl Point {
    /// The longest round trip between two of its processes; zero within one network.
    pub(crate) fn round_trip(&self) -> Duration {
        self.placement.as_ref().map(Placement::longest_round_trip).unwrap_or_default()
    }

    fn has_load_for_hosts(&self) -> bool {
        self.has_load() && self.can_use_hosts()
    }

    /// Whether it is known where all its replicas are, and its clients know them all.
    fn can_be_placed(&self) -> bool {
        let hides_replicas =
            matches!(&self.subject, Subject::Gossip(setup) if !setup.victims(self).is_empty());
        self.has_load_for_hosts() && self.running.is_none() && !hides_replicas
    }

    /// Load generators take the sites in turn, and within a site its host machines.
    fn place_generators(&mut self, by_site: &[Vec<usize>]) -> Result<(), String> {
        // Its answers are judged as they arrive, so its load stays here.
        if self.object_kind().is_some() || by_site.is_empty() {
            return Ok(());
        }
        // Generators that divide the keys would give each key clients at one site only.
        let by_site = if self.system.has_contexts() { &by_site[..1] } else { by_site };
        if self.generators == 1 && self.is_service() && self.has("generators") && self.placement.is_none() {
            self.generators = by_site.len() as u32;
            self.check_division(self.generators)?;
        }
        let count = self.generators as usize;
        let sites = by_site.len().min(count);
        self.check_division(sites as u32)?;
        let place = |number: usize| by_site[number % sites][number / sites % by_site[number % sites].len()];
        // Generators that divide the keys share one closed loop, which takes one process.
        let shares_loop = self.system.has_contexts() && self.load.is_closed();
        self.generator_places =
            (0..count).map(|number| place(if shares_loop { 0 } else { number })).collect();
        Ok(())
    }

    /// `network` has the controller at the place `hosts`, if a load comes from there.
    fn follow_distances(&mut self, network: &Network, hosts: usize) -> Result<(), String> {
        let replicas =
            Vec::from_iter((0..self.processes() as usize).map(|node| self.host_place(node, hosts)));
        let mut clients =
            if self.generator_places.is_empty() { vec![hosts] } else { self.generator_places.clone() };
        let all = [&replicas[..], &clients].concat();
        let longest = pairs(&all).map(|(from, to)| network.round_trip(from, to)).max().unwrap_or_default();
        let has_sites = network.hosts[0].site.is_some();
        let site =
            |place: &usize| network.hosts[*place].site.clone().unwrap_or(network.hosts[*place].name.clone());
        if let Some(emulated) = self.placement.as_mut().filter(|it| it.is_emulated()) {
            emulated.add_round_trip(if longest > NEAR_MAX { whole_ms(longest) } else { Duration::ZERO });
        } else if let Some(real) = &mut self.placement {
            // All host machines, because a fault may name a site that has nothing of this point.
            let all = Vec::from_iter(0..network.hosts.len());
            let name = |place| if place == hosts { CONTROLLER.to_owned() } else { site_name(&site(&place)) };
            let times =
                pairs(&all).map(|(from, to)| (name(from), name(to), whole_ms(network.round_trip(from, to))));
            real.set_distances(Distances::longest_of(times));
        } else if has_sites || longest > NEAR_MAX {
            let is_one_place =
                !has_sites && pairs(&clients).all(|(from, to)| network.round_trip(from, to) <= NEAR_MAX);
            let sites = clients
                .iter()
                .skip(1)
                .take_while(|place| !is_one_place && site(place) != site(&clients[0]))
                .count();
            clients.truncate(1 + sites);
            self.check_division(clients.len() as u32)?;
            if clients.len() > 1 && self.system.has_contexts() {
                return Err(
                    "it can have its clients at one site only: name the sites in a hosts file".to_owned()
                );
            }
            let times = pairs(&all)
                .map(|(from, to)| (site(&from), site(&to), whole_ms(network.round_trip(from, to))));
            let share = 1.0 / clients.len() as f64;
            self.placement = Some(Placement::real(
                replicas.iter().map(site).collect(),
                clients.iter().map(|place| ClientSite { name: site(place), share }).collect(),
                Distances::longest_of(times),
            ));
        }
        Ok(())
    }

    fn refusal(&self, reason: &str) -> String {
        format!("cell {:?}: {}: {reason}", self.cell, self.system)
    }
}

/// The host machines for load generators at each site of these clients; none if the load comes from the controller.
fn hosts_of_clients(
    placement: &Placement,
    by_site: &[Vec<usize>],
    sites: &[String],
) -> Result<Vec<Vec<usize>>, String> {
    let mut chosen = Vec::new();
    for ClientSite { name, .. } in &placement.clients {
        match by_site.iter().find(|places| sites[places[0]] == *name) {
            Some(places) => chosen.push(places.clone()),
            None if name == CONTROLLER && placement.clients.len() == 1 => {}
            None => {
                return Err(format!(
                    "no host for a load generator is at {name}: name one after those of the replicas"
                ));
            }
        }
    }
    Ok(chosen)
}

fn pairs(places: &[usize]) -> impl Iterator<Item = (usize, usize)> {
    places.iter().flat_map(|from| places.iter().map(|to| (*from, *to)))
}

/// Rounded, so that most runs on one cluster have the same timeouts.
fn whole_ms(time: Duration) -> Duration {
    if time <= NEAR_MAX { time } else { Duration::from_millis((time.as_secs_f64() * 1e3).round() as u64) }
}

#[cfg(test)]
mod tests {
    use qlab_report::format::network::NetworkHost;

    use super::*;
    use crate::plan::Draft;
    use crate::plan::tests::plan;

    /// A plan on host machines on a line, each with its site and its round trip from the first one in milliseconds.
    fn located(cell: &str, hosts: &[(Option<&str>, u64)]) -> Result<Plan, String> {
        let mut draft = Draft::parse("a.toml", &format!("name = 'a'\n[[cell]]\nname = 'b'\n{cell}")).unwrap();
        if let Some(sites) = hosts.iter().map(|(site, _)| *site).collect::<Option<Vec<_>>>() {
            draft.take_sites(&sites).unwrap();
        }
        let mut plan = draft.finish().map_err(|error| error.to_string())?;
        plan.place_generators(&Vec::from_iter(hosts.iter().map(|(site, _)| *site)))?;
        let hosts = [hosts, if plan.loads_from_here() { &[(None, 40)] } else { &[] }].concat();
        let host = |(place, (site, ms)): (usize, &(Option<&str>, u64))| NetworkHost {
            name: format!("h{place}"),
            site: site.map(str::to_owned),
            round_trips_us: hosts.iter().map(|(_, other)| 1000 * ms.abs_diff(*other) + 60).collect(),
            mtus: Vec::new(),
        };
        plan.follow_distances(&Network { hosts: hosts.iter().enumerate().map(host).collect() })?;
        Ok(plan)
    }

    fn unnamed<const N: usize>(distances_ms: [u64; N]) -> [(Option<&'static str>, u64); N] {
        distances_ms.map(|ms| (None, ms))
    }

    #[test]
    fn real_distances_give_the_timeouts_of_emulated_ones_and_one_network_keeps_the_defaults() {
        let (far, emulated) =
            (located("", &unnamed([0, 74, 0, 74])).unwrap(), plan("sites = 'virginia+ireland'").unwrap());
        let settings =
            |plan: &Plan| (plan.points[0].options(), plan.points[0].client_timeout(), plan.notes.clone());
        assert_eq!(settings(&far), settings(&emulated));
        assert_eq!(far.points[0].placement.as_ref().unwrap().by_distance(), [1, 0, 2]);
        assert_eq!(settings(&located("", &unnamed([0, 1, 2, 3])).unwrap()), settings(&plan("").unwrap()));
        let both = located("sites = 'virginia+ireland'", &unnamed([0, 26, 0, 0])).unwrap();
        assert_eq!(both.points[0].round_trip(), Duration::from_millis(100));
    }

    #[test]
    fn a_load_from_the_controller_has_its_distance_in_a_note_and_in_the_timeouts() {
        let plan = located("", &unnamed([0; 3])).unwrap();
        assert!(plan.notes[0].contains("take 40.1 ms to 40.1 ms"), "{:?}", plan.notes);
        assert_eq!(plan.points[0].round_trip(), Duration::from_millis(40));
    }

    #[test]
    fn the_sites_of_host_machines_place_leaders_and_clients_without_emulation() {
        let hosts = [("A", 0), ("b", 70), ("c", 160), ("A", 0), ("b", 70)].map(|(site, ms)| (Some(site), ms));
        let point = |cell| located(cell, &hosts).map(|mut plan| plan.points.remove(0));
        let moved = point("leader_site = 'c'\nclient_site = 'b'").unwrap();
        assert_eq!([0, 1, 2].map(|node| moved.host_place(node, 5)), [2, 1, 0]);
        assert_eq!(moved.generator_places, [4]);
        let placement = moved.placement.unwrap();
        assert!(!placement.is_emulated());
        assert_eq!(placement.from_clients(0), Duration::from_millis(90));

        let losing = point("faults = 'lose-site:a@1s/1s'").unwrap();
        assert_eq!(
            (&losing.generator_places[..], losing.placement.unwrap().replicas_at("a")),
            (&[3, 4][..], vec![0])
        );
        assert_eq!(point("client_site = 'all'").unwrap().generator_places, [3, 4]);
        assert!(point("client_site = 'c'").unwrap_err().contains("no host for a load generator is at c"));
        let from_here = located("leader_site = 'b'", &hosts[..3]).unwrap();
        assert_eq!(
            from_here.points[0].placement.as_ref().unwrap().from_clients(0),
            Duration::from_millis(30)
        );
    }

    #[test]
    fn generators_take_the_sites_in_turn_and_share_host_machines() {
        let places = |plan: Plan| (plan.points[0].generator_places.clone(), plan.points[0].client_sites());
        assert_eq!(places(located("generators = 3", &unnamed([0; 5])).unwrap()), (vec![3, 4, 3], 1));
        assert_eq!(
            places(located("generators = 4", &unnamed([0, 0, 0, 0, 70])).unwrap()),
            (vec![3, 4, 3, 4], 2)
        );
        let hosts = [("a", 0), ("b", 70), ("c", 160), ("a", 0), ("a", 0), ("b", 70)]
            .map(|(site, ms)| (Some(site), ms));
        assert_eq!(places(located("", &hosts).unwrap()), (vec![3, 5], 2));
        assert_eq!(places(located("generators = 4", &hosts).unwrap()), (vec![3, 5, 4, 5], 2));
        for (load, expected) in [("open:100", [3, 4]), ("closed:8", [3, 3]), ("saturate", [3, 3])] {
            let cell = format!("system = 'dynamo'\ngenerators = 2\nload = '{load}'");
            assert_eq!(places(located(&cell, &hosts).unwrap()), (expected.to_vec(), 1));
        }
        assert!(located("generators = 3", &hosts).unwrap_err().contains("choose a multiple of 2"));
    }
}
