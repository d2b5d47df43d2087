//! The transport parameters that connections have in common.
//!
//! QUIC reads its parameters for every packet. With a copy for each of hundreds of connections, that would be a cache miss.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use quinn_proto::TransportConfig;

use crate::tuning::Side;

/// What the parameters of a socket's connection depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) remote: IpAddr,
    pub(crate) mtu_bytes: u16,
    pub(crate) side: Side,
}

/// An entry lives as long as a connection uses it.
#[derive(Debug, Default)]
pub(crate) struct SharedConfigs(Vec<(Route, Weak<TransportConfig>)>);

impl SharedConfigs {
    pub(crate) fn get_or_make(
        &mut self,
        route: Route,
        make: impl FnOnce() -> Arc<TransportConfig>,
    ) -> Arc<TransportConfig> {
        self.0.retain(|(_, config)| config.strong_count() > 0);
        if let Some(config) = self.0.iter().find(|it| it.0 == route).and_then(|it| it.1.upgrade()) {
            return config;
        }
        let config = make();
        self.0.push((route, Arc::downgrade(&config)));
        config
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_one_route_share_their_parameters_until_the_last_one_ends() {
        let mut configs = SharedConfigs::default();
        let route = |mtu_bytes| Route { remote: [10, 0, 0, 1].into(), mtu_bytes, side: Side::Client };
        let [first, second, other] =
            [1200, 1200, 1452].map(|it| configs.get_or_make(route(it), Arc::default));
        assert!(Arc::ptr_eq(&first, &second) && !Arc::ptr_eq(&first, &other));
        drop((first, second));
        configs.get_or_make(route(1452), Arc::default);
        assert_eq!(configs.0.len(), 1);
    }
}
