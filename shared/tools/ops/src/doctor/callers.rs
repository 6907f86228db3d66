//! Checks that the broker has loaded the users of the newest principals.

use std::cmp::Reverse;

use auth::principals::Document;
use contracts::caller::caller_name;

use super::{finding::Finding, setup::Setup};
use crate::users::callers;

/// The number of users that are tried. The broker logs each rejection.
const ATTEMPTS_MAX: usize = 5;

/// Returns `None` if it has, or if that cannot be determined from this machine.
pub async fn check(setup: &Setup) -> Option<Finding> {
    let broker = &setup.broker;
    let passwords = broker.passwords.as_ref()?;
    let principals = Document::read(setup.principals.as_deref()?).ok()?;
    let mut users = Vec::new();
    for (workspace, id) in callers(&principals) {
        let name = caller_name(&workspace, &id);
        let modified = passwords
            .file(&name)
            .metadata()
            .and_then(|it| it.modified());
        users.extend(modified.ok().map(|at| (Reverse(at), name)));
    }
    users.sort();
    let mut rejected = Vec::new();
    for (_, name) in users.into_iter().take(ATTEMPTS_MAX) {
        // A reload loads all users, so the older ones are loaded too.
        if broker.accepts(&name).await.ok()? {
            break;
        }
        rejected.push(format!("`{name}`"));
    }
    (!rejected.is_empty()).then(|| {
        Finding::warning(
            format!("the broker has not loaded {}", rejected.join(", ")),
            "reload nats-server, twice if a new user must connect",
        )
    })
}
