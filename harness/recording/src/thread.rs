//! A thread that ends with its owner.

use std::thread::{Builder, JoinHandle};

/// Waits for its thread when it is dropped. The owner must have told the thread to end, so this is its last field.
#[derive(Debug)]
pub struct OwnedThread(Option<JoinHandle<()>>);

impl OwnedThread {
    pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> std::io::Result<Self> {
        Ok(Self(Some(Builder::new().name(name.to_owned()).spawn(work)?)))
    }
}

impl Drop for OwnedThread {
    fn drop(&mut self) {
        // A panic has already been printed.
        let _ = self.0.take().map(JoinHandle::join);
    }
}
