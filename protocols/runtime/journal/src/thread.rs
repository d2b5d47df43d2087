//! A journal beside the replica: the replica submits records, continues, and is notified when they are durable.
//!
//! The replica's thread encodes records into an open group. The journal's thread takes the whole group, adds checksums, writes
//! and syncs it. Meanwhile the next group fills up: group commit without a timer. The threads exchange two buffers, so a record
//! is encoded once and not copied again.
//!
//! A replica that has nothing else to do commits a small group itself. That saves two changes between threads. The replica then hears
//! nothing until the disk has answered, so it does this only while the disk is quick.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use qlab_kernel::{Lsn, Wire, mutant};
use qlab_os::clock::now as clock;
use qlab_os::sync::Condvar;
use qlab_os::thread::JoinHandle;

use crate::group::Group;
use crate::journal::Statistics;
use crate::options::Durability;
use crate::sync_time::SyncTime;
use crate::{Disk, Journal, JournalError};

/// Time without a commit after which the mark is synced.
const MARK_DELAY: Duration = Duration::from_millis(10);

/// A replica commits a group itself only if the last commit took at most this time. Reads and votes wait as long. With 200 µs, a single
/// client of Raft lost 7 % on a virtual disk.
const QUICK_COMMIT_MAX: Duration = Duration::from_micros(500);
/// A replica commits a group itself only if it has at most this size. Larger groups come from a load under which further messages
/// would wait for the sync.
const SMALL_GROUP_BYTES_MAX: usize = 4 << 10;

/// Whether the journal keeps up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a host that ignores pressure will be made to wait"]
pub enum Pressure {
    /// There is room for more.
    Room,
    /// More than half of a group is waiting: take no more requests for now. Once a group is full, `submit` waits.
    High,
}

/// Counts of the journal's thread, readable at any time. Nanoseconds are the elapsed time of whole commits: write, sync, and the
/// delay set by `set_sync_delay`.
#[derive(Debug, Default)]
pub struct Counters {
    /// Commits that wrote something.
    pub commits: AtomicU64,
    /// Syncs of records, one for each commit, and of marks.
    pub syncs: AtomicU64,
    /// Records committed.
    pub records: AtomicU64,
    /// Bytes of frames written, padding included.
    pub bytes: AtomicU64,
    /// Time of all commits together, in nanoseconds.
    pub commit_ns_total: AtomicU64,
    /// Time of the slowest commit, in nanoseconds.
    pub commit_ns_max: AtomicU64,
    /// Time that recent commits have taken apart from their bytes, in nanoseconds.
    pub sync_ns: AtomicU64,
}

/// Handle to a journal on its own thread. Dropping it commits all submitted records and ends the thread.
pub struct JournalThread {
    counters: Arc<Counters>,
    place: Place,
}

/// Where submitted records go. A journal in memory has nothing to wait for and needs no thread.
enum Place {
    Memory { next: Lsn, on_durable: Box<dyn FnMut(Lsn) + Send> },
    Thread { shared: Arc<Shared>, writer: Arc<Mutex<dyn Commit>>, thread: Option<JoinHandle<()>> },
}

impl JournalThread {
    /// Starts the thread of `journal`, which must have no pending records. After every commit, `on_durable` is called with the
    /// number of the last durable record, in order. After the first error, `on_failure` is called and no further record becomes
    /// durable. Both run on the journal's thread and must be quick. A journal in memory has no thread: `submit` itself calls
    /// `on_durable`.
    pub fn spawn<D: Disk + Send + 'static>(
        journal: Journal<D>,
        on_durable: impl FnMut(Lsn) + Send + 'static,
        on_failure: impl FnOnce(JournalError) + Send + 'static,
    ) -> std::io::Result<Self> {
        let counters = Arc::<Counters>::default();
        if journal.options().durability == Durability::Memory {
            let next = journal.durable().next();
            return Ok(Self { counters, place: Place::Memory { next, on_durable: Box::new(on_durable) } });
        }
        let shared = Arc::new(Shared::new(journal.group(), counters.clone()));
        let writer = Arc::new(Mutex::new(Writer { journal, on_durable, on_failure: Some(on_failure) }));
        let (for_thread, its_writer) = (shared.clone(), writer.clone());
        let thread = qlab_os::thread::spawn("journal", move || for_thread.run(&*its_writer))?;
        Ok(Self { counters, place: Place::Thread { shared, writer, thread: Some(thread) } })
    }

    /// Submits records in order, and releases those below `needed_from` (zero releases none). Records up to `awaited` are due:
    /// [`commit_due`](Self::commit_due) commits them. Later ones may wait until another record is awaited or the group is half
    /// full. Blocks only while a whole group is pending. Panics unless the records follow those submitted before.
    pub fn submit<'a, R: Wire + 'a>(
        &mut self,
        records: impl IntoIterator<Item = (Lsn, &'a R)>,
        needed_from: Lsn,
        awaited: Lsn,
    ) -> Result<Pressure, JournalError> {
        match &mut self.place {
            Place::Thread { shared, .. } => shared.submit(records, needed_from, awaited),
            Place::Memory { next, on_durable } => {
                let before = *next;
                for (lsn, _) in records {
                    assert_eq!(lsn, *next, "record numbers must be consecutive");
                    *next = lsn.next();
                }
                if *next > before {
                    on_durable(next.previous());
                }
                Ok(Pressure::Room)
            }
        }
    }

    /// Commits the records that are due: on the journal's thread, or on this one if the caller is idle and the disk is quick.
    pub fn commit_due(&mut self, caller_is_idle: bool) {
        let Place::Thread { shared, writer, .. } = &self.place else { return };
        if !shared.lock().is_due {
            return;
        }
        // The lock is taken only to commit: otherwise the thread, once woken, would wait for it.
        if caller_is_idle
            && shared.is_quick()
            && let Ok(mut writer) = writer.try_lock()
        {
            writer.commit(shared);
        } else {
            shared.work.notify_one();
        }
    }

    /// Whether the journal keeps up, without submitting anything.
    pub fn pressure(&self) -> Pressure {
        match &self.place {
            Place::Thread { shared, .. } => shared.lock().pressure(),
            Place::Memory { .. } => Pressure::Room,
        }
    }

    /// The counters. They stay zero for a journal in memory.
    #[must_use]
    pub fn counters(&self) -> Arc<Counters> {
        self.counters.clone()
    }

    /// Calls `observer` after each commit and each other sync, on the thread that has waited for the disk, with the time that it has
    /// waited. Only the first observer of a journal is kept.
    pub fn observe_syncs(&self, observer: impl Fn(Duration) + Send + Sync + 'static) {
        if let Place::Thread { shared, .. } = &self.place {
            shared.observer.get_or_init(|| Box::new(observer));
        }
    }

    /// Makes every commit from now on take longer by `delay`, as a slow disk would. For experiments.
    pub fn set_sync_delay(&self, delay: Duration) {
        if let Place::Thread { shared, .. } = &self.place {
            shared.delay_ns.store(u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
        }
    }

    /// Commits all submitted records and waits for the thread to end. If the thread panicked, the panic continues here.
    pub fn shutdown(mut self) {
        if let Some(Err(panic)) = self.stop() {
            std::panic::resume_unwind(panic);
        }
    }

    fn stop(&mut self) -> Option<std::thread::Result<()>> {
        let Place::Thread { shared, thread, .. } = &mut self.place else { return None };
        let thread = thread.take()?;
        shared.stop();
        Some(thread.join())
    }
}

impl Drop for JournalThread {
    fn drop(&mut self) {
        self.stop();
    }
}

/// State shared by the replica's thread and the journal's thread.
struct Shared {
    queue: Mutex<Queue>,
    /// Notified when there is something to commit, and when the journal stops.
    work: Condvar,
    /// Notified when the group was taken, and when the journal has failed.
    room: Condvar,
    delay_ns: AtomicU64,
    counters: Arc<Counters>,
    observer: OnceLock<Box<dyn Fn(Duration) + Send + Sync>>,
}

struct Queue {
    group: Group,
    /// Whether the group must be committed now: one of its records is awaited, or room is needed.
    is_due: bool,
    phase: Phase,
    /// When the last commit ended, if its mark is not synced.
    marked_at: Option<Instant>,
    /// Time that the last commit took.
    last_commit: Duration,
    sync_time: SyncTime,
}

#[derive(Clone, PartialEq, Eq)]
enum Phase {
    Running,
    Stopping,
    Failed { because: String },
}

impl Queue {
    fn pressure(&self) -> Pressure {
        if self.group.is_half_full() { Pressure::High } else { Pressure::Room }
    }

    fn check(&self) -> Result<(), JournalError> {
        match &self.phase {
            Phase::Failed { because } => Err(JournalError::Poisoned { because: because.clone() }),
            _ => Ok(()),
        }
    }
}

impl Shared {
    fn new(group: Group, counters: Arc<Counters>) -> Self {
        let queue = Mutex::new(Queue {
            group,
            is_due: false,
            phase: Phase::Running,
            marked_at: None,
            last_commit: Duration::ZERO,
            sync_time: SyncTime::default(),
        });
        let (work, room) = (Condvar::default(), Condvar::default());
        Self { queue, work, room, delay_ns: AtomicU64::new(0), counters, observer: OnceLock::new() }
    }

    /// This thread has just waited for the disk.
    fn synced(&self, took: Duration) {
        self.observer.get().into_iter().for_each(|observer| observer(took));
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("the lock is poisoned only if record numbers were not consecutive")
    }

    fn submit<'a, R: Wire + 'a>(
        &self,
        records: impl IntoIterator<Item = (Lsn, &'a R)>,
        needed_from: Lsn,
        awaited: Lsn,
    ) -> Result<Pressure, JournalError> {
        qlab_os::model::catch_up();
        let mut queue = self.lock();
        queue.check()?;
        for (lsn, record) in records {
            queue = self.push(queue, lsn, record)?;
        }
        queue.group.release_below(needed_from);
        queue.is_due |= awaited >= queue.group.first() || queue.group.is_half_full();
        Ok(queue.pressure())
    }

    /// Whether the next commit will probably be so short that the replica may wait for it. A disk gives no warning before a slow one.
    fn is_quick(&self) -> bool {
        let queue = self.lock();
        queue.last_commit <= QUICK_COMMIT_MAX && queue.group.payload_bytes() <= SMALL_GROUP_BYTES_MAX
    }

    /// Adds one record, as soon as there is room.
    fn push<'q>(
        &'q self,
        mut queue: MutexGuard<'q, Queue>,
        lsn: Lsn,
        record: &impl Wire,
    ) -> Result<MutexGuard<'q, Queue>, JournalError> {
        loop {
            match queue.group.push(lsn, record) {
                Err(JournalError::Full { .. }) => {
                    queue.is_due = true;
                    self.work.notify_one();
                    queue = self
                        .room
                        .wait(&self.queue, queue, None)
                        .expect("the journal's thread does not panic with this lock");
                    queue.check()?;
                }
                outcome => return outcome.map(|()| queue),
            }
        }
    }

    fn stop(&self) {
        // The lock is poisoned if records came out of order. The journal's thread then panics as well.
        if let Ok(mut queue) = self.queue.lock()
            && queue.phase == Phase::Running
        {
            queue.phase = Phase::Stopping;
        }
        self.work.notify_one();
    }

    /// Main loop of the journal's thread.
    fn run(&self, writer: &Mutex<dyn Commit>) {
        let _guard = PanicGuard(self);
        loop {
            let work = self.await_work();
            let mut writer = qlab_os::sync::lock(writer).expect("a callback panicked");
            let goes_on = match work {
                Work::Group => writer.commit(self),
                Work::Mark => writer.sync_mark(self),
                Work::Ended => return,
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Waits until the journal's thread has something to do.
    fn await_work(&self) -> Work {
        const POISONED: &str = "record numbers are consecutive";
        let mut queue = self.lock();
        loop {
            if queue.phase != Phase::Running || queue.is_due {
                return if queue.group.is_empty() { Work::Ended } else { Work::Group };
            }
            queue = match queue.marked_at.map(|at| MARK_DELAY.saturating_sub(clock() - at)) {
                Some(Duration::ZERO) => return Work::Mark,
                left => self.work.wait(&self.queue, queue, left).expect(POISONED),
            };
        }
    }

    /// Marks the journal as failed and wakes a `submit` that waits for room. This also applies during a shutdown.
    fn fail(&self, because: String) {
        if let Ok(mut queue) = self.queue.lock() {
            queue.phase = Phase::Failed { because };
        }
        self.room.notify_one();
    }
}

/// What the journal's thread has to do.
enum Work {
    /// Commit the group.
    Group,
    /// Sync the mark, because there was no commit for `MARK_DELAY`.
    Mark,
    /// Nothing, for ever.
    Ended,
}

/// The journal, for whichever thread commits.
trait Commit: Send {
    /// Commits the group. Returns false after an error, which is final.
    fn commit(&mut self, shared: &Shared) -> bool;

    /// Syncs the mark of the last commit. Returns false after an error, which is final.
    fn sync_mark(&mut self, shared: &Shared) -> bool;
}

struct Writer<D, F, G> {
    journal: Journal<D>,
    on_durable: F,
    on_failure: Option<G>,
}

impl<D, F, G> Commit for Writer<D, F, G>
where
    D: Disk + Send,
    F: FnMut(Lsn) + Send,
    G: FnOnce(JournalError) + Send,
{
    fn commit(&mut self, shared: &Shared) -> bool {
        let outcome = self.commit_group(shared);
        self.conclude(outcome, shared)
    }

    fn sync_mark(&mut self, shared: &Shared) -> bool {
        shared.lock().marked_at = None;
        let start = clock();
        let outcome = self.journal.sync_mark();
        shared.synced(clock() - start);
        self.conclude(outcome, shared)
    }
}

impl<D: Disk, F: FnMut(Lsn), G: FnOnce(JournalError)> Writer<D, F, G> {
    fn commit_group(&mut self, shared: &Shared) -> Result<(), JournalError> {
        let mut queue = shared.lock();
        if queue.group.is_empty() {
            return Ok(());
        }
        queue.is_due = false;
        let bytes = queue.group.payload_bytes();
        self.journal.take(&mut queue.group);
        drop(queue);
        shared.room.notify_one();
        mutant!(EARLY_ACKNOWLEDGEMENT, { (self.on_durable)(self.journal.group().next().previous()) });
        let start = clock();
        wait(Duration::from_nanos(shared.delay_ns.load(Ordering::Relaxed)));
        let durable = self.journal.commit_records();
        let end = clock();
        shared.counters.note(end - start, &self.journal.statistics());
        (self.on_durable)(durable?);
        shared.synced(end - start);
        if self.journal.tidy()? {
            shared.synced(clock() - end);
        }
        let mut queue = shared.lock();
        queue.last_commit = end - start;
        let sync_time = queue.sync_time.note(bytes, end - start);
        shared.counters.sync_ns.store(sync_time.as_nanos() as u64, Ordering::Relaxed);
        let is_new = queue.marked_at.is_none();
        queue.marked_at = self.journal.has_unsynced_mark().then_some(end);
        if is_new {
            // The journal's thread may sleep without a time limit.
            shared.work.notify_one();
        }
        Ok(())
    }

    fn conclude(&mut self, outcome: Result<(), JournalError>, shared: &Shared) -> bool {
        let Err(error) = outcome else { return true };
        shared.fail(error.to_string());
        if let Some(on_failure) = self.on_failure.take() {
            on_failure(error);
        }
        false
    }
}

impl Counters {
    fn note(&self, took: Duration, done: &Statistics) {
        let took_ns = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.commit_ns_total.fetch_add(took_ns, Ordering::Relaxed);
        self.commit_ns_max.fetch_max(took_ns, Ordering::Relaxed);
        self.commits.store(done.commits, Ordering::Relaxed);
        self.syncs.store(done.syncs, Ordering::Relaxed);
        self.records.store(done.records, Ordering::Relaxed);
        self.bytes.store(done.bytes, Ordering::Relaxed);
    }
}

/// Marks the journal as failed if a callback panics. Otherwise `submit` could wait for a thread that has ended.
struct PanicGuard<'a>(&'a Shared);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail("its thread panicked".into());
        }
    }
}

fn wait(delay: Duration) {
    if !delay.is_zero() {
        qlab_os::thread::sleep(delay);
    }
}
