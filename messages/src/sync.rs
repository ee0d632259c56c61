//! The blocking locks of all Baton crates.
//!
//! They are those of `parking_lot`. With the feature `checked-locks`, a thread panics if it takes a lock twice,
//! or takes two locks in an order that any thread has reversed. A test thus finds a deadlock without meeting the race.
//!
//! The types are aliases, because clippy's `disallowed_types` sees through a re-export.

#![allow(clippy::disallowed_types)]

#[cfg(not(feature = "checked-locks"))]
use parking_lot as locks;

#[cfg(feature = "checked-locks")]
use tracing_mutex::parkinglot::tracing as locks;

pub type Mutex<T> = locks::Mutex<T>;
pub type MutexGuard<'a, T> = locks::MutexGuard<'a, T>;
pub type RwLock<T> = locks::RwLock<T>;
pub type RwLockReadGuard<'a, T> = locks::RwLockReadGuard<'a, T>;
pub type RwLockWriteGuard<'a, T> = locks::RwLockWriteGuard<'a, T>;

#[cfg(all(test, feature = "checked-locks"))]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "cycle in mutex dependency graph")]
    fn a_second_read_panics_without_a_writer() {
        let lock = RwLock::new(());
        let _guards = (lock.read(), lock.read());
    }

    #[test]
    #[should_panic(expected = "cycle in mutex dependency graph")]
    fn a_reversed_order_panics_without_a_race() {
        let (first, second) = (Mutex::new(()), RwLock::new(()));
        drop((first.lock(), second.write()));
        let _guards = (second.read(), first.lock());
    }
}
