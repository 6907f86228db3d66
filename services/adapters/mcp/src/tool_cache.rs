//! The tools that callers have used, so that a call does not have to list its skill's actions first.
//!
//! An entry may be outdated. That cannot allow a call, because the draft names no version and the services use the
//! current one. The outcome of each call shows whether its entry was current.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use client::api::Api;
use contracts::{
    ids::{PrincipalId, SkillKey, WorkspaceId},
    operations::action::ActionSummary,
};
use rmcp::ErrorData;

use crate::{call::Outcome, catalogue, tools, view::View};

const ENTRIES_MAX: usize = 512;

type Key = (WorkspaceId, PrincipalId, Option<SkillKey>, String);

pub struct KnownTool {
    pub action: ActionSummary,
    pub has_output_schema: bool,
}

#[derive(Default)]
pub struct ToolCache(Mutex<HashMap<Key, Arc<KnownTool>>>);

impl KnownTool {
    /// Returns whether the call was planned with this version of the action.
    pub fn was_used_for(&self, outcome: &Outcome) -> bool {
        let Outcome::Execution { output, .. } = outcome else {
            return false;
        };
        let mut steps = output.execution.steps.iter().flatten();
        steps.any(|it| it.uses.version == self.action.version)
    }
}

impl ToolCache {
    pub fn get(&self, api: &Api, view: &View, name: &str) -> Option<Arc<KnownTool>> {
        self.entries().get(&key(api, view, name)).cloned()
    }

    /// Looks up the current definition of a tool. Returns `None` if there is no such tool.
    pub async fn refresh(
        &self,
        api: &Api,
        view: &View,
        name: &str,
    ) -> Result<Option<Arc<KnownTool>>, ErrorData> {
        let key = key(api, view, name);
        let tool = catalogue::find(api, view, name).await?.and_then(|action| {
            let has_output_schema = tools::tool(view, &action)?.output_schema.is_some();
            Some(Arc::new(KnownTool {
                action,
                has_output_schema,
            }))
        });
        let mut entries = self.entries();
        entries.remove(&key);
        if entries.len() >= ENTRIES_MAX {
            entries.clear();
        }
        entries.extend(tool.clone().map(|it| (key, it)));
        Ok(tool)
    }

    fn entries(&self) -> MutexGuard<'_, HashMap<Key, Arc<KnownTool>>> {
        // A panic cannot leave an entry half-written.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn key(api: &Api, view: &View, name: &str) -> Key {
    (
        api.workspace.clone(),
        api.principal.clone(),
        view.skill.clone(),
        name.to_owned(),
    )
}
