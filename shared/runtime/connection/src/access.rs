//! What the broker reports about the user of a connection.

use serde::{Deserialize, de::IgnoredAny};

#[derive(Deserialize)]
pub struct AccountReport {
    pub data: User,
}

#[derive(Deserialize)]
pub struct User {
    pub account: String,
    /// Absent if everything is allowed.
    pub permissions: Option<ReportedPermissions>,
}

#[derive(Default, Deserialize)]
pub struct ReportedPermissions {
    pub publish: Option<Subjects>,
    pub subscribe: Option<Subjects>,
    pub responses: Option<IgnoredAny>,
}

#[derive(Deserialize)]
pub struct Subjects {
    #[serde(default)]
    pub allow: Vec<String>,
    #[serde(default)]
    pub deny: Vec<String>,
}

impl ReportedPermissions {
    pub fn may_publish(&self, subject: &str) -> bool {
        self.publish.as_ref().is_none_or(|it| it.permit(subject))
    }

    pub fn may_subscribe(&self, subject: &str) -> bool {
        self.subscribe.as_ref().is_none_or(|it| it.permit(subject))
    }
}

impl Subjects {
    fn permit(&self, subject: &str) -> bool {
        // An entry can name a queue group after its subject.
        let mut allowed = self.allow.iter().filter_map(|it| it.split(' ').next());
        let is_allowed = self.allow.is_empty() || allowed.any(|it| covers(it, subject));
        is_allowed && !self.deny.iter().any(|it| covers(it, subject))
    }
}

/// Returns true if the pattern `wide` matches every subject that `narrow` matches.
pub fn covers(wide: &str, narrow: &str) -> bool {
    let mut narrow = narrow.split('.');
    for wide in wide.split('.') {
        match (wide, narrow.next()) {
            (">", Some(_)) => return true,
            ("*", Some(token)) if token != ">" => {}
            (wide, Some(token)) if wide == token => {}
            (_, _) => return false,
        }
    }
    narrow.next().is_none()
}
