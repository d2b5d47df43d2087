//! Reads of a large value that share an operation: see point 9.

use bytes::Bytes;
use qlab_parts::hash_maps::HashMap;
use qlab_parts::own_sessions::Client;

/// The reads that have no operation of their own. No map is iterated, except to count.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedReads {
    /// For each key whose versions a read is asking for, the reads that have arrived since.
    waiting: HashMap<Bytes, Vec<Client>>,
    /// For the client of an operation, the others that get its answer.
    sharing: HashMap<Client, Vec<Client>>,
}

impl SharedReads {
    /// Returns whether the read waits. If not, it must ask for the key's versions now.
    pub(crate) fn wait(&mut self, key: &Bytes, client: Client) -> bool {
        let Some(waiting) = self.waiting.get_mut(key) else {
            self.waiting.insert(key.clone(), Vec::new());
            return false;
        };
        waiting.push(client);
        true
    }

    /// A read has the versions of a key. Returns the one that must now ask for all that have waited.
    pub(crate) fn next(&mut self, key: &Bytes) -> Option<Client> {
        let mut waiting = std::mem::take(self.waiting.get_mut(key)?);
        let Some(client) = waiting.pop() else {
            self.waiting.remove(key);
            return None;
        };
        self.sharing.insert(client, waiting);
        Some(client)
    }

    /// The operation of this client has ended. Returns the others that have shared it.
    pub(crate) fn take(&mut self, client: Client) -> Vec<Client> {
        if self.sharing.is_empty() { Vec::new() } else { self.sharing.remove(&client).unwrap_or_default() }
    }

    #[cfg(feature = "mutants")]
    pub(crate) fn join(&mut self, key: &Bytes, client: Client) {
        self.sharing.entry(client).or_default().extend(self.waiting.remove(key).unwrap_or_default());
    }

    pub(crate) fn count(&self) -> usize {
        self.waiting.values().chain(self.sharing.values()).map(Vec::len).sum()
    }
}
