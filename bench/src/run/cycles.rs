//! Deals out turns. A *cycle* gives each cluster one, in shuffled order.
//!
//! A cycle in which the witness has seen noise is measured again for all clusters. On a machine that is always noisy, the run must still
//! advance. So once half as many were replaced as count, and one more, a disturbed cycle counts too.

use std::time::Duration;

use qlab_report::format::turn::Noise;
use rand::SeedableRng;
use rand_pcg::Pcg64;

use crate::measure::turns::Closing;
use crate::plan::shuffle;

/// Clusters that are warm and rest, and the witnesses of their host machines.
pub(crate) trait Table {
    /// Gives the clusters at these places a turn each, and waits until the last one rests. Returns false if the turns must end.
    fn cycle(&mut self, order: &[usize]) -> anyhow::Result<bool>;

    /// What has disturbed a host machine since the last call.
    fn noise(&mut self) -> anyhow::Result<Option<Noise>>;

    /// Tells all clusters how the cycle has ended.
    fn close(&mut self, closing: Closing) -> anyhow::Result<()>;
}

/// Numbers and shuffles the cycles of a run.
pub(crate) struct Dealer {
    chance: Pcg64,
    pub(super) cycles: u32,
}

impl Dealer {
    pub(crate) fn new(seed: u64) -> Self {
        Self { chance: Pcg64::seed_from_u64(seed), cycles: 0 }
    }

    /// The same for a run that has had so many cycles.
    pub(super) fn after(mut self, cycles: u32) -> Self {
        self.chance.advance(u128::from(cycles) << 32);
        Self { cycles, ..self }
    }

    /// Deals until all clusters, whose turns have these `lengths`, have had the load for about `measure`. Returns false if the turns
    /// have ended early.
    pub(crate) fn deal(
        &mut self,
        table: &mut dyn Table,
        lengths: &[Duration],
        measure: Duration,
    ) -> anyhow::Result<bool> {
        let shortest = lengths.iter().copied().min().unwrap_or(measure);
        let wanted = (measure.div_duration_f64(shortest).round() as u32).max(1);
        let (mut counted, mut replaced, mut order) = (0, 0, Vec::from_iter(0..lengths.len()));
        table.noise()?;
        while counted < wanted {
            shuffle(&mut order, &mut self.chance);
            if !table.cycle(&order)? {
                return Ok(false);
            }
            let noise = table.noise()?;
            let is_replaced = noise.is_some() && replaced < (1 + counted / 2).min(wanted / 2);
            *if is_replaced { &mut replaced } else { &mut counted } += 1;
            self.cycles += 1;
            table.close(Closing { cycle: self.cycles, noise, is_replaced })?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Three clusters that take so many turns, with noise in some cycles.
    struct Scripted {
        turns_max: usize,
        is_noisy: fn(usize) -> bool,
        turns: Vec<usize>,
        closings: Vec<Closing>,
    }

    impl Table for Scripted {
        fn cycle(&mut self, order: &[usize]) -> anyhow::Result<bool> {
            self.turns.extend(order);
            Ok(self.turns.len() <= self.turns_max)
        }

        fn noise(&mut self) -> anyhow::Result<Option<Noise>> {
            Ok((self.is_noisy)(self.turns.len() / 3).then_some(Noise::Disk))
        }

        fn close(&mut self, closing: Closing) -> anyhow::Result<()> {
            self.closings.push(closing);
            Ok(())
        }
    }

    /// The turns of ten wanted cycles, the number of closed cycles, and those that were replaced.
    fn dealt(turns_max: usize, is_noisy: fn(usize) -> bool) -> (Vec<usize>, usize, Vec<u32>) {
        let mut table = Scripted { turns_max, is_noisy, turns: Vec::new(), closings: Vec::new() };
        let is_whole = Dealer::new(7).deal(
            &mut table,
            &[200, 200, 900].map(Duration::from_millis),
            Duration::from_secs(2),
        );
        assert_eq!(is_whole.unwrap(), table.turns.len() <= turns_max);
        let replaced = table.closings.iter().filter(|it| it.is_replaced).map(|it| it.cycle).collect();
        (table.turns, table.closings.len(), replaced)
    }

    #[test]
    fn each_cycle_has_every_cluster_once_in_an_order_of_its_own() {
        let (turns, cycles, replaced) = dealt(99, |cycle| cycle == 0);
        assert_eq!((cycles, replaced), (10, vec![]), "noise before the first cycle is of no cycle");
        assert!(turns.chunks(3).all(|cycle| BTreeSet::from_iter(cycle).len() == 3));
        assert!(BTreeSet::from_iter(turns.chunks(3)).len() > 3);
    }

    #[test]
    fn disturbed_cycles_are_measured_again_up_to_a_limit() {
        assert!(matches!(dealt(99, |cycle| cycle == 4), (_, 11, replaced) if replaced == [4]));
        assert!(matches!(dealt(99, |_| true), (_, 15, replaced) if replaced == [1, 4, 7, 10, 13]));
    }

    #[test]
    fn an_incomplete_cycle_counts_for_no_cluster() {
        assert_eq!(dealt(8, |_| false).1, 2);
    }
}
