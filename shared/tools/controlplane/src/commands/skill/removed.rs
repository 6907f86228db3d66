//! Warns about actions that a new version removes. A plan can still call them by specifying the earlier version.

use client::api::Api;
use contracts::manifest::SkillManifest;
use mcp::catalogue;

/// The maximum number of action names listed in a warning.
const NAMES_MAX: usize = 10;

/// Returns a warning about removed actions. Call it before installing the manifest. Returns `None` if the current
/// actions cannot be listed.
pub async fn warning(api: &Api, manifest: &SkillManifest) -> Option<String> {
    let key = &manifest.skill.key;
    let new_actions = manifest.skill_metadata().ok()?.actions;
    let mut removed = Vec::new();
    let mut cursor = None;
    loop {
        let page = catalogue::page(api, Some(key.parse().ok()?), cursor)
            .await
            .ok()?;
        let items = page.items.into_iter();
        removed.extend(
            items
                .filter(|it| !new_actions.contains_key(&it.action))
                .map(|it| (it.version, it.action)),
        );
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    let (version, _) = removed.first()?;
    let names = removed
        .iter()
        .take(NAMES_MAX)
        .map(|(_, name)| format!("`{name}`"));
    let more =
        (removed.len() > NAMES_MAX).then(|| format!("and {} more", removed.len() - NAMES_MAX));
    let names = names.chain(more).collect::<Vec<_>>().join(", ");
    Some(format!(
        "plans that specify `{key}@{version}` can still call {names}: to prevent that, run `skill disable \
         {key} --only {version}`, and do the same for earlier versions"
    ))
}
