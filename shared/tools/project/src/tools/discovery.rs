//! Lists the actions of an MCP server or an HTTP API, for the lock file.

use std::{collections::BTreeMap, path::PathBuf};

use bridge::{
    file::{McpServer, Tools},
    http, mcp,
    proposal::{Access, DiscoveredActions, SkillIdentity, skip_uninstallable},
};
use contracts::canonical::Digest;

use super::{
    Entry, START_TIMEOUT_MS,
    inheritance::{LocalClient, Withheld},
};
use crate::{lock::Pinned, source::Problem};

/// Returns the entry's actions, and notes for the reviewer.
pub(crate) async fn discover(
    entry: Entry<'_>,
    is_signed_in: bool,
    withheld: &Withheld,
) -> Result<(Pinned, Vec<String>), Problem> {
    let mut notes = Vec::new();
    let mut announced_name = None;
    let mut found = if let Some(document) = &entry.tool.openapi {
        // The importer omits the parameters that a credential supplies. It needs only their names.
        let names = |it: &BTreeMap<String, _>| {
            it.keys()
                .map(|name| (name.clone(), PathBuf::new()))
                .collect()
        };
        let options = http::import::Options {
            only: entry.tool.only.clone(),
            url: entry.expanded_url()?,
            access: Access {
                headers: names(&entry.tool.headers),
                query: names(&entry.tool.query),
                personal: entry.tool.personal.clone(),
                allow_private: true,
                ..Access::default()
            },
            ..http::import::Options::default()
        };
        let imported = http::import::read(&entry.root.join(document), &options);
        let imported = imported.map_err(|error| {
            entry.problem("openapi", error.to_string().replace("`--url`", "`url`"))
        })?;
        notes.extend(imported.notes);
        imported.discovered
    } else {
        let timeouts = mcp::import::Timeouts {
            start_ms: Some(START_TIMEOUT_MS),
            call_ms: None,
        };
        let mut server = entry.server_for(&LocalClient::of_process(), withheld)?;
        if let McpServer::Http(remote) = &mut server {
            remote.stored_credential = is_signed_in.then(|| entry.name.to_string());
        }
        let imported = mcp::import::discover_as(server, timeouts, entry.mcp_client()).await;
        let imported = imported.map_err(|error| entry.problem("", error))?;
        if !entry.tool.inherit.is_off() {
            announced_name = imported
                .title
                .filter(|it| !it.is_empty())
                .or(Some(imported.name));
        }
        imported.discovered
    };
    notes.extend(found.assume_effects(entry.pinned.map_or(&BTreeMap::new(), |it| &it.actions)));
    let notes = notes
        .into_iter()
        .filter_map(|it| Some(format!("{}/{}: {}", entry.name, it.action?, it.message)));
    let mut notes: Vec<_> = notes.collect();
    let names = SkillIdentity::development(entry.name, Digest::of(b""));
    skip_uninstallable(&mut found, &names).map_err(|failure| entry.problem("", failure))?;
    let skipped = found.skipped.iter();
    notes.extend(skipped.map(|it| format!("{}/{} is omitted: {}", entry.name, it.name, it.reason)));
    if found.actions.is_empty() {
        return Err(entry.problem(
            "",
            format!("it offers no usable tools\n{}", notes.join("\n")),
        ));
    }
    let pinned = Pinned {
        announced_name,
        ..entry.to_pinned(found)
    };
    Ok((pinned, notes))
}

impl Entry<'_> {
    pub(crate) fn to_pinned(self, found: DiscoveredActions) -> Pinned {
        let mut pinned = Pinned {
            source: self.source_digest(),
            signs_in: found
                .tools
                .remote()
                .is_some_and(|it| it.stored_credential.is_some()),
            announced_name: None,
            description: found.description,
            actions: found.actions,
            mcp: BTreeMap::new(),
            http: BTreeMap::new(),
            url: None,
            routes: Vec::new(),
        };
        match found.tools {
            Tools::Mcp(tools) => pinned.mcp = tools.actions,
            Tools::Http(api) => {
                pinned.http = api.actions;
                pinned.routes = api.routes;
                pinned.url = self.tool.url.is_none().then_some(api.server.url);
            }
        }
        pinned
    }
}
