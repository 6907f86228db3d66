//! Checks a bundle against the skills that a control plane has installed.

use std::time::Duration;

use client::api::Api;
use contracts::{bundle::Bundle, operations::action::ActionSummary};
use host::clock::{Ambient as _, System};
use mcp::catalogue;
use offline::references;
use policy::{engine::Engine, limits::resets};
use terminal::session::GlobalArgs;

/// How long `policy check`, which also works offline, waits for a control plane.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the [`warnings`] if a control plane is reachable. Otherwise, warns that the names were not checked.
pub async fn warnings_if_reachable(global: &GlobalArgs, bundle: &Bundle) -> Vec<String> {
    let session = match global.session("admin") {
        Ok(session) => session,
        Err(failure) => {
            let cause = failure.to_string();
            let cause = cause.lines().next().unwrap_or_default();
            let warnings = unchecked_warnings(bundle).into_iter();
            return warnings.map(|it| format!("{it}: {cause}")).collect();
        }
    };
    let warnings = tokio::time::timeout(CONNECT_TIMEOUT, warnings(&session.api, bundle));
    warnings
        .await
        .unwrap_or_else(|_| unchecked_warnings(bundle))
}

fn unchecked_warnings(bundle: &Bundle) -> Vec<String> {
    let has_names = Engine::load(bundle).is_ok_and(|it| references::has_any(&it, bundle));
    let warning = "skill, action and input names were not checked, because the installed skills could not be listed";
    has_names.then(|| warning.to_owned()).into_iter().collect()
}

async fn fetch_installed_actions(api: &Api) -> Option<Vec<ActionSummary>> {
    let mut installed = Vec::new();
    let mut cursor = None;
    loop {
        let page = catalogue::page(api, None, cursor).await.ok()?;
        installed.extend(page.items);
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Some(installed);
        }
    }
}

/// Returns warnings about replacing the active bundle with `bundle`: budgets that would reset, and rules that can
/// never match.
pub async fn warnings(api: &Api, bundle: &Bundle) -> Vec<String> {
    let mut warnings = Vec::new();
    if !bundle.limits.is_empty()
        && let Ok(active) = client::calls::policy(api, None, None).await
    {
        warnings = resets::warnings(&active.bundle, bundle, System.now());
    }
    warnings.extend(unmatched_rule_warnings(Box::pin(fetch_installed_actions(api)), bundle).await);
    warnings
}

/// Returns a warning for each rule that can never match, has no effect, or leaves nobody able to approve.
pub async fn unmatched_rule_warnings(
    actions: impl Future<Output = Option<Vec<ActionSummary>>>,
    bundle: &Bundle,
) -> Vec<String> {
    let Ok(engine) = Engine::load(bundle) else {
        return Vec::new();
    };
    match actions.await {
        Some(installed) => {
            let mut warnings =
                references::warnings(&engine, bundle, &installed, catalogue::action_tool_name);
            warnings.extend(project::report::bundle_warnings(&engine, &installed));
            warnings
        }
        None => unchecked_warnings(bundle),
    }
}

/// Describes the calls that run automatically under `new`, but not under `old`.
pub async fn newly_automatic(api: &Api, old: &Bundle, new: &Bundle) -> Vec<String> {
    let installed = fetch_installed_actions(api).await.unwrap_or_default();
    let engines = Engine::load(old).ok().zip(Engine::load(new).ok());
    engines.map_or_else(Vec::new, |(old, new)| {
        project::report::newly_automatic(&old, &new, &installed)
    })
}

/// Returns warnings for the rules of the active policy that can never match.
pub async fn active_policy_warnings(api: &Api) -> Vec<String> {
    match client::calls::policy(api, None, None).await {
        Ok(active) => {
            unmatched_rule_warnings(Box::pin(fetch_installed_actions(api)), &active.bundle).await
        }
        Err(_) => Vec::new(),
    }
}
