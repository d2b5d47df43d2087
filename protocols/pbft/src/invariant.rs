//! Invariants of a single replica, checked after every burst.

use crate::Pbft;

pub(crate) fn check(pbft: &Pbft) {
    let (base, stable, executed) = (pbft.slots.base(), pbft.stable.seq, pbft.executed);
    assert_eq!(base, stable, "the log begins after entry {base}, but the stable checkpoint is at {stable}");
    assert!(stable <= executed, "the checkpoint at {stable} is ahead of the last executed entry {executed}");
    assert!(
        pbft.slots.last().0 <= executed.0 + pbft.config.log_window as u64,
        "entry {} is above the window after {executed}",
        pbft.slots.last()
    );
    assert_eq!(pbft.recent.last(), executed, "the recent entries do not end with the last executed entry");
    // Executed entries are skipped: they were checked before their execution and hardly change afterwards, and there may be thousands.
    for (seq, slot) in pbft.slots.after(executed) {
        if let Some((prepared, _)) = &slot.prepared {
            assert!(
                prepared.view <= pbft.view,
                "entry {seq} is prepared in a later view than the current one"
            );
            assert!(slot.body(&prepared.digest).is_some(), "entry {seq} is prepared without its requests");
        }
        assert!(pbft.active || slot.accepted.is_none(), "entry {seq} is accepted during a view change");
    }
    pbft.backlog.check();
}
