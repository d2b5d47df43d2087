//! Attacks on view changes. Each is the adversary with fixed tactics.

use qlab_kernel::{Effects, Input, Time};
use qlab_system::Byzantine;
use rand_pcg::Pcg32;

use super::adversary::tactics::{Evidence, KINDS, Tactics, VotedView};
use super::{Adversary, Forger};
use crate::{Message, Pbft};

macro_rules! fixed_tactics {
    ($(#[$doc:meta])* $name:ident { $($field:ident: $value:expr),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug)]
        pub struct $name(Adversary);

        impl $name {
            /// Signs with the keys of `forger`.
            #[must_use]
            pub const fn new(forger: Forger) -> Self {
                Self(Adversary::with(forger, Tactics { $($field: $value,)* ..Tactics::CORRECT }))
            }
        }

        impl Byzantine<Pbft> for $name {
            fn receive(&mut self, input: Input<Message>) -> Option<Input<Message>> {
                self.0.receive(input)
            }

            fn rewrite(&mut self, now: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
                self.0.rewrite(now, effects, chance);
            }
        }
    };
}

fixed_tactics! {
    /// Sends nothing but empty votes for the next view.
    ConstantViewChanges {
        withholds: [true; KINDS],
        votes: Some(VotedView::Next),
        checkpoint: Evidence::Omitted,
        certificates: Evidence::Omitted,
    }
}

fixed_tactics! {
    /// Sends view-change votes with old checkpoints and forged certificates. Different receivers get different votes.
    FalseVotes { votes: Some(VotedView::Highest), checkpoint: Evidence::Any, certificates: Evidence::Forged }
}

fixed_tactics! {
    /// Begins its views with too few votes or wrong ones, or with different ones for different replicas.
    FalseNewViews { leads: true, false_new_view_percent: 70, equivocation_percent: 100 }
}
