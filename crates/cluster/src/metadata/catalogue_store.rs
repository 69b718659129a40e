//! Where a node keeps its copy of the catalogue for the next start.

use std::collections::BTreeMap;
use std::io;

use futures_util::future::BoxFuture;
use hikyaku_tasks::Mutex;

/// Keys and values.
pub type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// One write to the store.
pub struct CopyUpdate {
    /// Whether everything else is removed first.
    pub replace_all: bool,
    /// The revision after this update.
    pub revision: u64,
    /// Records to write.
    pub puts: Pairs,
    /// Keys to remove.
    pub deletes: Vec<Vec<u8>>,
}

/// A store of keys and values on this node. Its content may be lost at any time.
pub trait CatalogueCopy: Send + Sync + 'static {
    /// The revision and all pairs. A new store has revision 0 and no pairs.
    fn load(&self) -> io::Result<(u64, Pairs)>;

    /// Writes an update as a whole or not at all. It need not be durable at once.
    fn apply(&self, update: CopyUpdate) -> BoxFuture<'static, io::Result<()>>;
}

/// For simulations, and for nodes that keep nothing.
#[derive(Default)]
pub struct MemoryCopy(Mutex<Held>);

#[derive(Default)]
struct Held {
    revision: u64,
    pairs: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl CatalogueCopy for MemoryCopy {
    fn load(&self) -> io::Result<(u64, Pairs)> {
        let held = self.0.lock();
        let pairs = held
            .pairs
            .iter()
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        Ok((held.revision, pairs))
    }

    fn apply(&self, update: CopyUpdate) -> BoxFuture<'static, io::Result<()>> {
        let mut held = self.0.lock();
        if update.replace_all {
            held.pairs.clear();
        }
        held.revision = update.revision;
        for key in update.deletes {
            held.pairs.remove(&key);
        }
        held.pairs.extend(update.puts);
        Box::pin(std::future::ready(Ok(())))
    }
}
