//! The links and replicas that a protocol needs in order to answer its clients.

/// A condition under which a protocol promises to answer its clients, however long all other faults last.
///
/// Each number counts correct replicas that run. Two replicas *reach each other* if messages arrive in time in both directions.
/// Clients reach every replica that runs. Where the voters can change, the replicas also include a majority of each configuration that
/// may be in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Connectivity {
    /// This many replicas all reach each other, and have no link to any other replica.
    IsolatedQuorum(usize),
    /// This many replicas all reach each other. Any other link may be cut, in one direction or in both.
    Quorum(usize),
    /// One replica reaches so many that they are this many together. Any other link may be cut. Clients must find the leader.
    Hub(usize),
    /// The same without a leader: the replica in the middle answers the requests that it receives itself.
    Coordinator(usize),
}

impl Connectivity {
    /// The number of replicas that must run.
    pub(crate) const fn replicas(self) -> usize {
        let (Self::IsolatedQuorum(count) | Self::Quorum(count) | Self::Hub(count) | Self::Coordinator(count)) =
            self;
        count
    }

    /// Whether the link between two replicas works. `quorum` are the replicas that must run; the first is the one in the middle.
    /// `None` if the link may be cut or not.
    pub(crate) fn requires(self, quorum: &[usize], from: usize, to: usize) -> Option<bool> {
        let inside = [from, to].iter().filter(|node| quorum.contains(node)).count();
        match self {
            Self::IsolatedQuorum(_) if inside == 1 => Some(false),
            Self::IsolatedQuorum(_) | Self::Quorum(_) => (inside == 2).then_some(true),
            Self::Hub(_) | Self::Coordinator(_) => {
                (inside == 2 && [from, to].contains(&quorum[0])).then_some(true)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_fixes_only_its_own_links() {
        let links = |connectivity: Connectivity| {
            [(2, 0), (0, 1), (1, 3), (4, 3)].map(|(from, to)| connectivity.requires(&[2, 0, 1], from, to))
        };
        assert_eq!(links(Connectivity::IsolatedQuorum(3)), [Some(true), Some(true), Some(false), None]);
        assert_eq!(links(Connectivity::Quorum(3)), [Some(true), Some(true), None, None]);
        assert_eq!(links(Connectivity::Hub(3)), [Some(true), None, None, None]);
    }
}
