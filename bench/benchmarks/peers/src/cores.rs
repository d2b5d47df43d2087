//! The protocol cores of this workspace, with their default configuration.

use std::ops::Range;

use bytes::Bytes;
use qlab_engine::Pump;
use qlab_kernel::batch::BURST_HEADER_BYTES;
use qlab_kernel::{BatchBuilder, Input, Protocol, Request, Sequence, SessionId, Ticket};

use crate::{COMMAND_BYTES, Cluster};

/// Each request has one command, which follows its length in 4 bytes.
const REQUEST_BYTES: usize = BURST_HEADER_BYTES + 4 + COMMAND_BYTES;

impl<P: Protocol<Config: Default>> Cluster for Pump<P> {
    type Burst = Vec<Input<P::Message>>;

    fn name() -> String {
        format!("qlab-{}", P::NAME)
    }

    fn start() -> Self {
        Self::new(3, &P::Config::default())
    }

    fn encode(numbers: Range<u64>) -> Self::Burst {
        let mut builder = BatchBuilder::new();
        let encode = |number| {
            builder.begin(SessionId(1), Sequence(number), Sequence(1));
            builder.push_bytes(&[7; COMMAND_BYTES]);
            let request = Request::Write(builder.finish());
            Input::Request { ticket: Ticket(number), request, proof: Bytes::new() }
        };
        numbers.map(encode).collect()
    }

    fn commit(&mut self, burst: Self::Burst) {
        let leader = self.leader();
        burst.into_iter().for_each(|request| self.give(leader, request));
        self.settle();
    }

    fn applied(&self) -> u64 {
        self.applied_bytes(self.leader()) / REQUEST_BYTES as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::commit_bursts;
    use qlab_paxos::MultiPaxos;
    use qlab_raft::Raft;

    #[test]
    fn the_cores_apply_every_command() {
        commit_bursts::<Pump<Raft>>();
        commit_bursts::<Pump<MultiPaxos>>();
    }
}
