//! Decides which version of each tool runs. A replaced one finishes its calls, and no other tool is affected.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use contracts::{
    ids::{SkillKey, SkillVersion},
    operations::health::{ToolState, ToolStatus},
    runner::{Applied, AppliedTool},
    truncate,
};
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{
    connections::Connections,
    copy::{Match, ProjectCopy, Remembered},
    serving::{Serving, Shared},
};

/// How soon to try again to start a tool, if neither the copy nor the applied version has changed. A secret or a
/// permission may have been added.
const RETRY_AFTER: Duration = Duration::from_secs(5);

const REASON_CHARS_MAX: usize = 600;

pub(super) struct Tools {
    shared: Arc<Shared>,
    by_name: BTreeMap<SkillKey, Tool>,
    /// Includes the versions that are finishing their calls.
    tasks: JoinSet<()>,
}

struct Tool {
    /// What the last decision was based on.
    applied: AppliedTool,
    generation: u64,
    decided_at: Instant,
    serving: Option<Serving>,
    /// Why the applied version cannot start from the current copy.
    obstacle: Option<ToolStatus>,
}

impl Tools {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            by_name: BTreeMap::new(),
            tasks: JoinSet::new(),
        }
    }

    pub async fn reconcile(
        &mut self,
        applied: &Applied,
        copy: &ProjectCopy,
        connections: &Connections,
    ) {
        while self.tasks.try_join_next().is_some() {}
        // Dropping what is left stops it.
        let mut earlier = std::mem::take(&mut self.by_name);
        for (name, wanted) in &applied.tools {
            if !copy.is_responsible(name, &wanted.recorded) {
                continue;
            }
            let tool = match earlier.remove(name) {
                Some(tool) if tool.is_current(wanted, copy) => tool,
                tool => {
                    let previous = tool.and_then(|it| it.serving);
                    self.decide(name, wanted, previous, copy, connections).await
                }
            };
            self.by_name.insert(name.clone(), tool);
        }
    }

    /// Returns the running servers of the project.
    pub fn servers(&self) -> BTreeMap<SkillKey, Remembered> {
        let running = self.by_name.iter().filter_map(|(name, tool)| {
            let source = &tool.serving.as_ref()?.source;
            Some((name.clone(), source.remembered.clone()?))
        });
        running.collect()
    }

    async fn decide(
        &mut self,
        name: &SkillKey,
        applied: &AppliedTool,
        previous: Option<Serving>,
        copy: &ProjectCopy,
        connections: &Connections,
    ) -> Tool {
        let recorded = &applied.recorded;
        // Until `apply` has installed the new version, calls are still planned for the old one.
        let is_usable = |it: &Serving| {
            !it.has_ended()
                && applied.installed.contains(&it.version)
                && (it.version == recorded.version
                    || !applied.installed.contains(&recorded.version))
        };
        let end_of_previous = previous.as_ref().map(Serving::end);
        let mut serving = previous.filter(is_usable);
        let mut obstacle = None;
        let mut source = None;
        let mut version = recorded.version.clone();
        if let Some(server) = connections.find(name, recorded) {
            source = Some(Match {
                server,
                code: None,
                remembered: None,
            });
        } else if applied.installed.contains(&recorded.version) {
            match copy.find(name, recorded) {
                Ok(found) => source = Some(found),
                Err(status) => {
                    obstacle = Some(status);
                    if serving.is_none() {
                        source = copy.recall(name, recorded);
                    }
                }
            }
        } else {
            let reason =
                "the applied version is not installed: it is disabled, or `apply` has not finished";
            obstacle = Some(ToolStatus::because(ToolState::NotInstalled, reason));
            if serving.is_none()
                && let Some((installed, found)) = copy.find_installed(name, applied)
            {
                version = installed;
                source = Some(found);
            }
        }
        if let Some(source) =
            source.filter(|it| serving.as_ref().is_none_or(|now| now.source != *it))
        {
            match self.check_permission(name, &source).await {
                Ok(()) => serving = Some(self.start(name, version, source, end_of_previous)),
                Err(status) => obstacle = Some(status),
            }
        }
        Tool {
            applied: applied.clone(),
            generation: copy.generation(),
            decided_at: Instant::now(),
            serving,
            obstacle,
        }
    }

    /// The broker reports a denied subscription only in a log, and does not restore it when the permission is added.
    async fn check_permission(&self, name: &SkillKey, source: &Match) -> Result<(), ToolStatus> {
        let access = self.shared.access().await;
        let entry_points = source.entry_points(name);
        let Some(denied) = entry_points.iter().find(|it| !access.may_serve(it)) else {
            return Ok(());
        };
        let login = &self.shared.settings.login;
        let reason = format!(
            "the broker user `{}` may not receive its calls in the workspace `{}`: add `--serves {denied}` to \
             `broker-config` or omit `--serves`, and reload the broker",
            login.user, login.workspace
        );
        Err(ToolStatus::because(ToolState::Failed, reason))
    }

    fn start(
        &mut self,
        name: &SkillKey,
        version: SkillVersion,
        source: Match,
        previous: Option<CancellationToken>,
    ) -> Serving {
        Serving::start(
            &self.shared,
            name.clone(),
            version,
            source,
            previous,
            &mut self.tasks,
        )
    }

    pub fn statuses(&self) -> BTreeMap<SkillKey, ToolStatus> {
        let tools = self.by_name.iter();
        tools
            .map(|(name, tool)| (name.clone(), tool.status()))
            .collect()
    }

    pub async fn stop(mut self) {
        self.by_name.clear();
        while self.tasks.join_next().await.is_some() {}
    }
}

impl Tool {
    fn is_current(&self, applied: &AppliedTool, copy: &ProjectCopy) -> bool {
        let is_settled =
            self.obstacle.is_none() && self.serving.as_ref().is_some_and(|it| !it.has_ended());
        self.applied == *applied
            && self.generation == copy.generation()
            && (is_settled || self.decided_at.elapsed() < RETRY_AFTER)
    }

    fn status(&self) -> ToolStatus {
        let mut status = match (&self.serving, &self.obstacle) {
            // Without its secret, a server that is still running cannot make calls.
            (Some(_), Some(obstacle)) if obstacle.state == ToolState::Failed => obstacle.clone(),
            (Some(serving), obstacle) => {
                let mut status = serving.status();
                if matches!(status.state, ToolState::Running | ToolState::Standby)
                    && status.reason.is_none()
                {
                    status.reason = obstacle.as_ref().and_then(|it| it.reason.clone());
                }
                status
            }
            (None, Some(obstacle)) => obstacle.clone(),
            (None, None) => unreachable!("a tool runs unless something prevents it"),
        };
        status.reason = status
            .reason
            .map(|it| truncate::with_ellipsis(&it, REASON_CHARS_MAX));
        status
    }
}
