//! An in-memory guard store that simulates power loss, for simulations and tests.

use std::fmt;
use std::sync::Arc;

use baton_messages::sync::Mutex;
use baton_ports::signer::guard::{GuardIo, GuardStore};

use super::slot::{SLOT_BYTES, Slots};

/// Hook called at each step of a write, with the step's name. Returning `false` cuts the power at that step.
pub type Effects = Arc<dyn Fn(&'static str) -> bool + Send + Sync>;

/// A simulated guard disk that survives node restarts. Clones share the same disk.
///
/// The disk has two slots, each with room for one guard record. The power can be cut at three steps of a
/// write to a slot:
///
/// - `guard.write`: nothing has reached the disk.
/// - `guard.tear`: a part of the slot has reached the disk.
/// - `guard.written`: the slot is durable, but the caller receives an error.
///
/// A power cut discards unsynced writes. All operations then fail until `restart`.
#[derive(Clone)]
pub struct MemoryGuard {
    disk: Arc<Mutex<Disk>>,
    effects: Effects,
}

struct Disk {
    slots: Option<[Vec<u8>; 2]>,
    /// A slot that has been written but not synced.
    unsynced: Option<(usize, Vec<u8>)>,
    powered: bool,
    tear: usize,
    fails: bool,
}

impl fmt::Debug for MemoryGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemoryGuard(..)")
    }
}

impl Default for MemoryGuard {
    fn default() -> Self {
        Self::new(Arc::new(|_| true))
    }
}

impl MemoryGuard {
    /// Creates a disk without a guard.
    #[must_use]
    pub fn new(effects: Effects) -> Self {
        let disk = Disk { slots: None, unsynced: None, powered: true, tear: SLOT_BYTES / 2, fails: false };
        Self { disk: Arc::new(Mutex::new(disk)), effects }
    }

    /// Restores the power, and returns a handle to the same disk with a new hook.
    #[must_use]
    pub fn restart(&self, effects: Effects) -> Self {
        let mut disk = self.disk();
        disk.powered = true;
        disk.unsynced = None;
        drop(disk);
        Self { disk: self.disk.clone(), effects }
    }

    /// Sets how many bytes of a torn write reach the disk. The default is half a slot.
    pub fn tear_at(&self, bytes: usize) {
        self.disk().tear = bytes.min(SLOT_BYTES);
    }

    /// Enables or disables write failures, without cutting the power.
    pub fn fail(&self, fails: bool) {
        self.disk().fails = fails;
    }

    /// Returns the durable content of the disk.
    #[must_use]
    pub fn slots(&self) -> Slots {
        self.disk().slots.clone().map_or(Slots::Missing, Slots::Present)
    }

    /// Replaces the content of the disk, to simulate an old, damaged or missing guard.
    pub fn replace(&self, slots: Slots) {
        let mut disk = self.disk();
        disk.unsynced = None;
        disk.slots = match slots {
            Slots::Missing => None,
            Slots::Present(slots) => Some(slots),
        };
    }

    fn disk(&self) -> baton_messages::sync::MutexGuard<'_, Disk> {
        // Ignore poisoning, because the disk has no invariant that a panic could break.
        self.disk.lock()
    }

    /// Performs a write, unless the power is cut before or during it.
    fn begin(&self, torn: impl FnOnce(&mut Disk), whole: impl FnOnce(&mut Disk)) -> Result<(), GuardIo> {
        if !self.disk().powered {
            return Err(power_off());
        }
        if self.disk().fails {
            return Err(GuardIo("the disk fails".into()));
        }
        // Call the hook without holding the lock, because the hook may inspect the disk.
        match ((self.effects)("guard.write"), (self.effects)("guard.tear")) {
            (true, true) => {
                whole(&mut self.disk());
                return Ok(());
            }
            (true, false) => torn(&mut self.disk()),
            (false, _) => {}
        }
        self.disk().powered = false;
        Err(power_off())
    }

    /// Completes a durable write. The power may still be cut before success is reported.
    fn end(&self) -> Result<(), GuardIo> {
        if !self.disk().powered {
            return Err(power_off());
        }
        if (self.effects)("guard.written") {
            return Ok(());
        }
        self.disk().powered = false;
        Err(power_off())
    }
}

impl Disk {
    fn put(&mut self, slot: usize, bytes: &[u8]) {
        if let Some(slots) = &mut self.slots {
            slots[slot].resize(SLOT_BYTES, 0);
            slots[slot][..bytes.len()].copy_from_slice(bytes);
        }
    }
}

fn power_off() -> GuardIo {
    GuardIo("the power is off".into())
}

impl GuardStore for MemoryGuard {
    fn read(&mut self) -> Result<Slots, GuardIo> {
        if !self.disk().powered {
            return Err(power_off());
        }
        let mut slots = self.slots();
        if let (Slots::Present(slots), Some((slot, bytes))) = (&mut slots, &self.disk().unsynced) {
            slots[*slot].clone_from(bytes);
        }
        Ok(slots)
    }

    fn write(&mut self, slot: usize, bytes: &[u8]) -> Result<(), GuardIo> {
        if self.disk().slots.is_none() {
            return Err(GuardIo("there is no guard".into()));
        }
        let mut whole = bytes.to_vec();
        whole.resize(SLOT_BYTES, 0);
        self.begin(
            |disk| disk.put(slot, &bytes[..disk.tear.min(bytes.len())]),
            |disk| disk.unsynced = Some((slot, whole)),
        )
    }

    fn sync(&mut self) -> Result<(), GuardIo> {
        let mut disk = self.disk();
        if let Some((slot, bytes)) = disk.unsynced.take() {
            disk.put(slot, &bytes);
        }
        drop(disk);
        self.end()
    }

    fn create(&mut self, slot: &[u8]) -> Result<(), GuardIo> {
        // The real guard file is renamed into place only when it is complete. An interrupted creation
        // therefore leaves no partial write, and the first closure does nothing.
        self.begin(|_| (), |disk| disk.slots = Some([slot.to_vec(), vec![0; SLOT_BYTES]]))?;
        self.end()
    }

    fn place(&self) -> String {
        "memory".into()
    }
}
