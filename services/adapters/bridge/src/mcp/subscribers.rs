//! The resources to which one connection is subscribed.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::sync::{Semaphore, watch};

/// The maximum number of unexpired subscriptions in one session.
pub const SUBSCRIPTIONS_MAX: usize = 256;

/// The subscriptions of one connection.
pub struct Subscriptions {
    pub capacity: Arc<Semaphore>,
    pub resources: Arc<Resources>,
}

/// The subscribed resources by URI. Before protocol 2026-07-28, a session has at most one subscription to each.
#[derive(Default)]
pub struct Resources(Mutex<HashMap<String, watch::Sender<()>>>);

impl Default for Subscriptions {
    fn default() -> Self {
        Self {
            capacity: Arc::new(Semaphore::new(SUBSCRIPTIONS_MAX)),
            resources: Arc::default(),
        }
    }
}

impl Subscriptions {
    pub fn notify(&self, uri: &str) {
        if let Some(resource) = self.resources.lock().get(uri) {
            resource.send_replace(());
        }
    }
}

impl Resources {
    /// Returns the resources that still have a subscriber.
    pub fn lock(&self) -> MutexGuard<'_, HashMap<String, watch::Sender<()>>> {
        let mut resources = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        resources.retain(|_, it| !it.is_closed());
        resources
    }
}
