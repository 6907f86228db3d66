//! The earlier versions of a skill, which a bridge file keeps for pending calls.

use domain::skill::part_number;

use crate::file::{BridgedSkill, McpServer, Tools};

/// The entries of the previous bridge file, divided by what a new import does with them.
#[derive(Default)]
pub struct Earlier {
    /// These have the current credentials and connection settings.
    pub kept: Vec<BridgedSkill>,
    /// The versions, such as `shop@1.0.0`, that were imported from another address or command. Their calls must not
    /// reach the replaced server, and may mean something else on the new one.
    pub dropped: Vec<String>,
}

impl Earlier {
    pub fn of(previous: &[BridgedSkill], current: &[BridgedSkill]) -> Self {
        let mut earlier = Self::default();
        for old in previous {
            let new = current.iter().find(|new| new.key == old.key);
            if new.is_some_and(|new| new.version == old.version) {
                continue;
            }
            // A part that has lost all its actions shares the server of the others.
            let is_part =
                |first: &&BridgedSkill| part_number(&first.key, old.key.as_str()).is_some();
            let new = new.or_else(|| current.first().filter(is_part));
            let mut old = old.clone();
            match new {
                Some(new) if !adopt_server(&mut old.tools, &new.tools) => {
                    earlier.dropped.push(format!("{}@{}", old.key, old.version));
                }
                Some(_) | None => earlier.kept.push(old),
            }
        }
        earlier
    }
}

/// Copies the server settings of `new`, unless they describe another server.
fn adopt_server(old: &mut Tools, new: &Tools) -> bool {
    match (old, new) {
        (Tools::Http(old), Tools::Http(new)) if old.server.url == new.server.url => {
            old.server = new.server.clone();
            true
        }
        (Tools::Mcp(old), Tools::Mcp(new)) => {
            // A process's variables may select what it works on, so they are part of its identity.
            let is_same = match (&old.server, &new.server) {
                (McpServer::Http(old), McpServer::Http(new)) => old.url == new.url,
                (old, new) => old == new,
            };
            if is_same {
                old.server = new.server.clone();
            }
            is_same
        }
        (Tools::Http(_) | Tools::Mcp(_), _) => false,
    }
}
