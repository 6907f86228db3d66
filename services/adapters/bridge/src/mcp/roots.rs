//! The folders in which a session's server should work.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};

use crate::file::Root;

/// Clones share the list.
#[derive(Clone)]
pub struct Roots(Arc<Mutex<Vec<Root>>>);

impl Roots {
    pub fn new(roots: &[Root]) -> Self {
        Self(Arc::new(Mutex::new(roots.to_vec())))
    }

    /// Without any, the capability is not declared, so that a server keeps the folders in its own settings.
    pub fn are_offered(&self) -> bool {
        !self.lock().is_empty()
    }

    /// Returns the result of `roots/list`.
    pub fn list(&self) -> Value {
        json!({ "roots": *self.lock() })
    }

    /// Returns whether they have changed.
    pub fn replace(&self, roots: &[Root]) -> bool {
        std::mem::replace(&mut *self.lock(), roots.to_vec()) != roots
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Root>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
