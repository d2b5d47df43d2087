//! Paths of earlier releases.

pub(crate) mod recorder {
    pub use crate::window::Window;
}

pub mod etcd {
    //! etcd by the addresses of its members. [`Typed`] reaches any product.

    use std::io;
    use std::net::SocketAddr;

    use qlab_kernel::{NodeId, Request};
    use qlab_products::contact::Contact;
    use qlab_products::etcd::ETCD;

    use crate::driver::Retry;
    use crate::target::{Event, Target};
    pub use crate::targets::typed::Errors;
    use crate::targets::typed::Typed;

    /// Connections to the leader of an etcd cluster.
    #[derive(Debug)]
    pub struct Etcd(Typed);

    impl Etcd {
        /// Starts `links` connections in the current runtime. `members` are the addresses of all members for clients.
        pub fn start(members: Vec<SocketAddr>, links: usize) -> io::Result<Self> {
            let contact =
                Contact { endpoints: members.into_iter().map(Into::into).collect(), ..Contact::default() };
            Ok(Self(Typed::start(&ETCD, contact, links)))
        }

        /// The errors of its connections, also those that happen later.
        #[must_use]
        pub fn errors(&self) -> Errors {
            self.0.errors()
        }
    }

    impl Target for Etcd {
        fn retry(&self) -> Retry {
            self.0.retry()
        }

        fn links(&self) -> usize {
            self.0.links()
        }

        fn send(&mut self, link: usize, request: Request) {
            self.0.send(link, request);
        }

        fn redirect(&mut self, link: usize, leader: Option<NodeId>) {
            self.0.redirect(link, leader);
        }

        async fn receive(&mut self, events: &mut Vec<Event>) {
            self.0.receive(events).await;
        }
    }
}
