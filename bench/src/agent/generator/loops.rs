//! The closed loops that the load generators of this process share. Each load arrives on its own, so it names its loop by a number.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use qlab_loadgen::shared_loop::SharedLoop;
use serde::{Deserialize, Serialize};

/// Names a loop among those of one controller.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LoopId(u64);

impl LoopId {
    pub(crate) fn draw() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// The first generator makes the loop. It lasts until the others join, because the load begins only when all are ready.
    pub(super) fn join(self) -> Arc<SharedLoop> {
        static LOOPS: Mutex<BTreeMap<LoopId, Weak<SharedLoop>>> = Mutex::new(BTreeMap::new());
        let mut loops = LOOPS.lock().expect("nothing panics with this lock");
        loops.retain(|_, shared| shared.strong_count() > 0);
        let shared = loops.get(&self).and_then(Weak::upgrade).unwrap_or_default();
        loops.insert(self, Arc::downgrade(&shared));
        shared
    }
}
