//! The floors, by the names that stored runs have. Nothing else in a row says that it is of a floor, or which floor it has.

/// The system with which every other is compared: one server, no peers.
pub const FLOOR: &str = "unreplicated";
/// The systems that have another floor, each with that floor. The messages of a program are JSON in pipes, so it is not compared with others.
const OWN_FLOORS: [(&str, &str); 1] = [("maelstrom", "maelstrom-floor")];

/// The floor with which a system is compared.
pub fn floor_of(system: &str) -> &'static str {
    let own = OWN_FLOORS.into_iter().find(|(above, floor)| [*above, *floor].contains(&system));
    own.map_or(FLOOR, |(_, floor)| floor)
}
