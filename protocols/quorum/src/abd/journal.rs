//! Writing to the journal. Every change is recorded at once. From time to time all registers are written again, so that the
//! journal can delete older records.

use qlab_kernel::Effects;
use qlab_parts::rewriting::Task;

use super::Abd;
use super::record::Record;

impl Abd {
    /// Writes the next registers again, if the journal has grown enough since the last ones. The messages of this burst do not wait
    /// for these records.
    pub(super) fn rewrite(&mut self, effects: &mut Effects<Self>) {
        let due_bytes = self.config.limits.rewrite_log_bytes.max(self.registers.weight_bytes());
        match self.rewriting.task(due_bytes, self.durable, effects) {
            None => {}
            Some(Task::Begin) => {
                let from = effects.persist(Record::Life { incarnation: self.incarnation.number() });
                for sessions in self.sessions.all() {
                    effects.persist(Record::Opened { sessions });
                }
                self.rewriting.begun(from);
            }
            Some(Task::Write { next }) => {
                let registers = self.registers.from(next);
                let images = registers.map(|(place, register)| (place, &register.key[..], &register.version));
                let places = self.registers.len();
                let (bytes, record) = (self.config.limits.record_bytes(), |images| Record::Images { images });
                self.rewriting.write(bytes, images, places, record, effects);
            }
        }
    }
}
