//! Writing to the journal. Every change is recorded at once. From time to time all keys are written again, so that the journal
//! can delete older records.

use qlab_kernel::Effects;
use qlab_parts::rewriting::Task;

use super::Dynamo;
use super::record::Record;

impl Dynamo {
    /// Writes the record of this incarnation, before any other record.
    pub(super) fn write_incarnation(&mut self, effects: &mut Effects<Self>) {
        let forgotten = self.forgotten;
        self.incarnation.write(|incarnation| Record::Life { incarnation, forgotten }, effects);
    }

    /// Writes the next keys again, if that is due. The messages of this burst do not wait for these records.
    pub(super) fn rewrite(&mut self, effects: &mut Effects<Self>) {
        let due_bytes = self.config.limits.rewrite_log_bytes.max(self.store.weight_bytes());
        match self.rewriting.task(due_bytes, self.durable, effects) {
            None => {}
            Some(Task::Begin) => {
                let incarnation = self.incarnation.number();
                let from = effects.persist(Record::Life { incarnation, forgotten: self.forgotten });
                for sessions in self.sessions.all() {
                    effects.persist(Record::Opened { sessions });
                }
                self.rewriting.begun(from);
            }
            Some(Task::Write { next }) => {
                let images = self.store.from(next).map(|(place, entry)| (place, &*entry.key, &entry.state));
                let places = self.store.len();
                let (bytes, record) = (self.config.limits.record_bytes(), |images| Record::Images { images });
                self.rewriting.write(bytes, images, places, record, effects);
            }
        }
    }
}
