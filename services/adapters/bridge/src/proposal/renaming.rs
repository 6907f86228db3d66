//! Keeps the action name of an HTTP operation whose `operationId` has changed, because policies and the reviewer's
//! edits refer to that name.

use std::collections::BTreeMap;

use contracts::ids::ActionName;

use super::{DiscoveredActions, Note, PreviousImport};
use crate::file::Tools;

/// Gives each operation the name that its method and path had in the previous import.
pub fn keep_names(found: &mut DiscoveredActions, previous: &PreviousImport) -> Vec<Note> {
    let Tools::Http(api) = &mut found.tools else {
        return Vec::new();
    };
    // An older version in the bridge file is used only if no newer one has the route.
    let mut names = BTreeMap::new();
    for (name, method, path) in previous.routes() {
        names.entry(route(&method, &path)).or_insert(name);
    }
    let renamed = api.actions.iter().filter_map(|(new, action)| {
        let old = names.get(&route(&action.method, &action.path))?;
        (!api.actions.contains_key(old)).then(|| (new.clone(), old.clone()))
    });
    let renamed: Vec<(ActionName, ActionName)> = renamed.collect();
    let mut notes = Vec::new();
    for (new, old) in renamed {
        if api.actions.contains_key(&old) {
            continue;
        }
        let action = api.actions.remove(&new);
        let definition = found.actions.remove(&new);
        api.actions.extend(action.map(|it| (old.clone(), it)));
        found.actions.extend(definition.map(|it| (old.clone(), it)));
        let message =
            "has a new `operationId` but keeps its name, so that policies and edits still apply";
        notes.push(Note::for_action(&old, message.to_owned()));
    }
    notes
}

/// Returns a method and path with the parameter names removed.
fn route(method: &str, path: &str) -> String {
    let literals = path
        .split('{')
        .map(|part| part.split_once('}').map_or(part, |(_, after)| after));
    format!(
        "{} {}",
        method.to_ascii_uppercase(),
        literals.collect::<Vec<_>>().join("{}")
    )
}
