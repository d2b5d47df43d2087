//! Configurations of the replicas of a cluster.

use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use qlab_host::config::{Config, Distances};
use qlab_host::keys::PublicKey;
use qlab_node::keys::Credentials;
use qlab_os::model;
use qlab_transport::Identity;

use super::FleetSpec;
use crate::agent::ProcessName;
use crate::plan::Placement;
use crate::registry::Registry;

/// A configuration and a new identity for every replica in a group, and the credentials that their client needs. `addresses` are
/// those at which the replicas listen.
pub(super) fn configurations(
    spec: &FleetSpec,
    group: u16,
    addresses: &[IpAddr],
    client: &Identity,
) -> anyhow::Result<(Vec<Config>, Vec<Identity>, Option<Credentials>)> {
    let seating = spec.seating(group);
    // By member, like the lists in a configuration.
    let identities: Vec<Identity> =
        (0..spec.replicas).map(|_| Identity::generate()).collect::<Result<_, _>>()?;
    let system = Registry::installed().find(&spec.system)?;
    let rules = (system.configure)(&spec.options, identities.len())?.client_rules;
    let credentials = rules.map(|rules| Credentials::new(rules, &identities, client));
    let fingerprints: Vec<_> = identities.iter().map(Identity::fingerprint).collect();
    let replica_keys: Vec<_> = identities.iter().map(PublicKey::of).collect();
    // Random: nothing that is measured depends on it.
    let hash_key = model::seeded_bytes().map_or_else(|| RandomState::new().hash_one(()), u64::from_le_bytes);
    // Not the process number: in containers every laboratory can have the same one.
    let cluster = format!("qlab-{}-{group}", &client.fingerprint().to_string()[..16]);
    let modelled_ns = model::seats().into_iter().flat_map(|seat| seat.delays_ns).max();
    let round_trip = spec
        .placement
        .as_ref()
        .map(Placement::longest_round_trip)
        .unwrap_or_default()
        .max(Duration::from_nanos(2 * modelled_ns.unwrap_or_default()));
    let distances = |placement: &Placement, node: u16| {
        let Distances { replicas_us, clients_us } = placement.delays_of(node.into());
        Distances { replicas_us: seating.by_member(replicas_us), clients_us }
    };
    // The processes of a replica do not know of each other, so each gets an equal part of the limits.
    let part_of = |disk: &model::Disk| {
        let [syncs_per_s, bytes_per_s] =
            [disk.syncs_per_s, disk.bytes_per_s].map(|it| it / f64::from(spec.groups));
        model::Disk { syncs_per_s, bytes_per_s, ..disk.clone() }
    };
    let configs = (0..spec.replicas).zip(addresses).map(|(node, address)| Config {
        cluster: cluster.clone(),
        node: seating.member(node),
        system: spec.system.clone(),
        options: spec.options.clone(),
        machine: spec.machine.name().to_owned(),
        identity: format!("replica-{}.key", ProcessName { node, group }.stem()).into(),
        listen: SocketAddr::new(*address, 0),
        replicas: fingerprints.clone(),
        clients: vec![client.fingerprint()],
        replica_keys: replica_keys.clone(),
        client_keys: vec![PublicKey::of(client)],
        data: format!("journal-{}", ProcessName { node, group }.stem()).into(),
        durability: spec.durability.clone(),
        emulated_disk: spec.disks.get(usize::from(node)).map(part_of),
        loses_unsynced: spec.loses_unsynced,
        spares: spec.spares,
        first_start: true,
        seed: spec.seed.wrapping_add(u64::from(group * spec.replicas + node)),
        hash_key,
        emulated_link: spec.emulated_link,
        distances: spec.emulated().map_or_else(Distances::default, |placement| distances(placement, node)),
        round_trip_us: round_trip.as_micros() as u64,
        spin_us: spec.spin_us,
        oscillator: spec.oscillators.get(usize::from(node)).copied().unwrap_or_default(),
        sizing: spec.sizing.clone(),
    });
    let by_node = (0..spec.replicas).map(|node| identities[usize::from(seating.member(node))].clone());
    Ok((configs.collect(), by_node.collect(), credentials))
}
