//! Locks for state that requests or objects share. A panic while such state is being changed ends the process, even where
//! [`crate::panic`] would contain it: the state may be half changed.

use std::ops::{Deref, DerefMut};

/// A mutex.
#[derive(Debug, Default)]
pub struct Mutex<T>(parking_lot::Mutex<T>);

/// A lock for many readers or one writer.
#[derive(Debug, Default)]
pub struct RwLock<T>(parking_lot::RwLock<T>);

/// The guard of [`RwLock::write`].
pub type WriteGuard<'a, T> = Guard<parking_lot::RwLockWriteGuard<'a, T>>;

/// Exclusive access to the value of a lock.
#[must_use]
#[derive(Debug)]
pub struct Guard<G> {
    inner: G,
    is_changing: bool,
}

impl<T> Mutex<T> {
    /// Unlocked.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    /// Waits for the lock.
    pub fn lock(&self) -> Guard<parking_lot::MutexGuard<'_, T>> {
        Guard { inner: self.0.lock(), is_changing: false }
    }
}

impl<T> RwLock<T> {
    /// Unlocked.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::RwLock::new(value))
    }

    /// Waits for shared access.
    pub fn read(&self) -> parking_lot::RwLockReadGuard<'_, T> {
        self.0.read()
    }

    /// Waits for exclusive access.
    pub fn write(&self) -> WriteGuard<'_, T> {
        Guard { inner: self.0.write(), is_changing: false }
    }
}

impl<G: Deref> Deref for Guard<G> {
    type Target = G::Target;

    fn deref(&self) -> &G::Target {
        &self.inner
    }
}

impl<G: DerefMut> DerefMut for Guard<G> {
    fn deref_mut(&mut self) -> &mut G::Target {
        // A destructor that runs during unwinding, such as one that frees a seat, finishes its change.
        self.is_changing |= !std::thread::panicking();
        &mut self.inner
    }
}

impl<G> Drop for Guard<G> {
    fn drop(&mut self) {
        if self.is_changing && std::thread::panicking() {
            crate::panic::escalate();
        }
    }
}
