//! Keeps a burst of calls within the API's limits for one principal, so that the calls wait instead of being rejected.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use tokio::sync::Semaphore;

/// Half of the concurrent requests that each service allows a principal, which can have other clients.
const REQUESTS_MAX: usize = 64;

/// Intake also receives the reports that results were collected.
const REPORTS_MAX: usize = 32;

/// The open feeds that the API allows a principal.
const FEEDS_MAX: usize = 64;

/// The allowances of the callers that have open requests.
pub struct Pacing<Caller>(Mutex<BTreeMap<Caller, Weak<Allowance>>>);

/// What one caller's requests in this process may have open at once.
pub struct Allowance {
    pub submissions: Semaphore,
    pub reports: Semaphore,
    pub queries: Semaphore,
    pub feeds: Arc<Semaphore>,
}

impl<Caller> Default for Pacing<Caller> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Caller: Ord> Pacing<Caller> {
    pub fn of(&self, caller: Caller) -> Arc<Allowance> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(allowance) = known.get(&caller).and_then(Weak::upgrade) {
            return allowance;
        }
        known.retain(|_, it| it.strong_count() > 0);
        let allowance = Arc::new(Allowance {
            submissions: Semaphore::new(REQUESTS_MAX),
            reports: Semaphore::new(REPORTS_MAX),
            queries: Semaphore::new(REQUESTS_MAX),
            feeds: Arc::new(Semaphore::new(FEEDS_MAX)),
        });
        known.insert(caller, Arc::downgrade(&allowance));
        allowance
    }
}
