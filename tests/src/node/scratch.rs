//! The scratch store of a replay, on a disk in memory that lasts for one boot.

use baton_actors::execution::engine::Execution;
use baton_actors::retention::history::replay::Scratch;
use baton_storage::Store;
use parking_lot::Mutex;

use super::Machine;

#[derive(Debug)]
pub(crate) struct MemoryScratch(Mutex<Machine>);

impl MemoryScratch {
    pub(crate) fn beside(machine: &Machine) -> Self {
        Self(Mutex::new(machine.another(0)))
    }
}

impl Scratch for MemoryScratch {
    fn open(&self) -> Result<(Store, Box<dyn Execution>), String> {
        let machine = self.0.lock();
        let store = machine.open();
        let engine = machine.open_engine(&store);
        Ok((store, engine))
    }

    fn remove(&self) -> Result<(), String> {
        let mut machine = self.0.lock();
        *machine = machine.another(0);
        Ok(())
    }

    fn has_room(&self) -> bool {
        true
    }
}
