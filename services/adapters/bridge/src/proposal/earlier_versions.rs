//! The earlier versions of a skill, which a bridge file keeps for pending calls.

use contracts::ids::{SkillKey, SkillVersion};
use domain::skill::part_number;

use crate::{
    accounts::recipient,
    file::{BridgedSkill, McpServer, Tools},
};

/// The entries of the previous bridge file, grouped by how a new import treats them.
#[derive(Default)]
pub struct EarlierVersions {
    /// The retained versions, updated with the current credentials and connection settings.
    pub retained: Vec<BridgedSkill>,
    /// The versions that were imported from a different address or command. Their calls must not reach the old
    /// server, and may have a different meaning on the new one.
    pub dropped: Vec<(SkillKey, SkillVersion)>,
}

impl EarlierVersions {
    pub fn of(previous: &[BridgedSkill], current: &[BridgedSkill]) -> Self {
        let mut earlier = Self::default();
        for old in previous {
            let new = current.iter().find(|new| new.key == old.key);
            if new.is_some_and(|new| new.version == old.version) {
                continue;
            }
            // A large import is split into several skills (parts). If this part is no longer generated, compare it
            // with the first part, because all parts use the same server.
            let is_part =
                |first: &&BridgedSkill| part_number(&first.key, old.key.as_str()).is_some();
            let new = new.or_else(|| current.first().filter(is_part));
            if new.is_some_and(|new| !is_same_server(&old.tools, &new.tools)) {
                earlier.dropped.push((old.key.clone(), old.version.clone()));
                continue;
            }
            let mut old = old.clone();
            if let Some(new) = new {
                adopt_server(&mut old.tools, &new.tools);
            }
            earlier.retained.push(old);
        }
        earlier
    }
}

/// Returns whether two entries describe the same server. Their shared credentials may differ.
pub fn is_same_server(old: &Tools, new: &Tools) -> bool {
    // A user has one connection for all versions of a skill.
    if (old.is_personal() || new.is_personal()) && recipient(old) != recipient(new) {
        return false;
    }
    match (old, new) {
        (Tools::Http(old), Tools::Http(new)) => old.server.url == new.server.url,
        (Tools::Mcp(old), Tools::Mcp(new)) => match (&old.server, &new.server) {
            (McpServer::Http(old), McpServer::Http(new)) => old.url == new.url,
            // Compare the whole process configuration, because its environment variables may determine which data
            // it operates on.
            (old, new) => old == new,
        },
        (Tools::Http(_) | Tools::Mcp(_), _) => false,
    }
}

fn adopt_server(old: &mut Tools, new: &Tools) {
    match (old, new) {
        (Tools::Http(old), Tools::Http(new)) => old.server = new.server.clone(),
        (Tools::Mcp(old), Tools::Mcp(new)) => old.server = new.server.clone(),
        (Tools::Http(_) | Tools::Mcp(_), _) => {}
    }
}
