//! `status`: whether the control plane is running, and what needs attention.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use client::{api::Api, calls, failure::Failure};
use contracts::{
    hold::HoldScope,
    ids::{ScheduleId, SkillKey},
    operations::{
        action::ActionSummary,
        approval, execution,
        health::{RunnerStatus, ToolState},
        hold, incident,
        schedule::ScheduleSummary,
    },
    registry::OperationName,
};
use local::up::{
    joined,
    project::{
        status::{Saved, State, Status},
        ungoverned_servers,
    },
};
use ops::{
    broker::BrokerArgs,
    doctor::{
        backup, callers, channels,
        finding::{self, Finding},
        notices, runners, services,
        setup::Setup,
    },
};
use project::{record::Record, restrictions::IN_EFFECT};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use skills::entry_point::is_reserved;
use terminal::{
    screen::{Screen, count},
    session::GlobalArgs,
};

use crate::output::approval::render_brief;

const LISTED_MAX: u32 = 10;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    url: String,
    workspace: String,
    project: Option<Status>,
    lacks_policy: bool,
    /// Whether only the restrictions of an edit are in effect.
    has_incomplete_edit: bool,
    /// The rules and budgets that name a tool or an argument which is gone.
    rules: Vec<Finding>,
    /// The tools whose publisher is not trusted, and the project's schedules that are disabled.
    stopped: Vec<Finding>,
    tools: BTreeMap<SkillKey, Tools>,
    /// The servers that this user's MCP clients use without the control plane.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ungoverned: Vec<String>,
    /// Present if the current directory belongs to another project than the one that is reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    other_project: Option<PathBuf>,
    /// Absent if they are unknown, or the caller may not read them.
    runners: Option<Vec<RunnerStatus>>,
    /// The services, channels and destinations that do not work.
    services: Vec<Finding>,
    channels: Vec<Finding>,
    notifications: Vec<Finding>,
    /// The new principals that cannot use a joined server yet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    broker: Vec<Finding>,
    /// Absent if the caller can reach neither the log nor the projectors' reports.
    backup: Option<Finding>,
    /// Present if calls wait for the backup, or an operator has accepted the risk of not waiting.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup_wait: Option<Finding>,
    /// Each of these is absent if the caller may not read it.
    trial: Option<BTreeSet<String>>,
    holds: Option<hold::ListOutput>,
    approvals: Option<approval::ListOutput>,
    incidents: Option<u64>,
    unknown_outcomes: Option<u64>,
    /// The executions that are running or on hold.
    unfinished: Option<u64>,
    /// Those of them that wait for a user's account, for a hold, for their turn, and for the backup.
    awaiting_accounts: Option<u64>,
    held: Option<u64>,
    queued: Option<u64>,
    awaiting_backup: Option<u64>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Tools {
    count: u64,
    is_unserved: bool,
    has_changed: bool,
    #[serde(skip)]
    is_in_project: bool,
}

pub async fn run(global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let api = &session.api;
    let actions: Option<Vec<ActionSummary>> = calls::if_permitted(
        calls::all_items(
            api,
            OperationName::ActionList,
            json!({ "askAllServers": true }),
        )
        .await,
    )?;
    let mut tools = count_tools(actions.as_deref().unwrap_or_default());
    let incidents: Option<incident::ListOutput> =
        query(api, OperationName::IncidentList, json!({ "limit": 1 })).await?;
    let unknown: Option<execution::ListOutput> = query(
        api,
        OperationName::ExecutionList,
        json!({ "mayHaveBeenDone": true, "limit": 1 }),
    )
    .await?;
    let active: Option<execution::ListOutput> = query(
        api,
        OperationName::ExecutionList,
        json!({ "statuses": ["running", "stopping"], "limit": 1 }),
    )
    .await?;
    let data = global.context_sibling("");
    let saved = if global.selected_workspace().is_none() {
        Saved::read(&data)
    } else {
        None
    };
    let policy = calls::policy(api, None, None).await;
    let lacks_policy = policy
        .as_ref()
        .is_err_and(|it| it.has_code(contracts::problem::Code::PolicyNotFound));
    let policy = policy.ok();
    let bundle = policy.as_ref().map(|it| &it.bundle);
    let record = bundle.map(Record::of).unwrap_or_default();
    for (key, tools) in &mut tools {
        tools.is_in_project = record.skills().any(|it| it == key);
    }
    let mut notifications = notices::findings(api).await;
    notifications.retain(|it| it.state != finding::State::Well);
    let report = Report {
        url: api.console_url(""),
        workspace: api.workspace.to_string(),
        ungoverned: saved
            .as_ref()
            .map(|it| {
                let mut lines = ungoverned_servers(&it.status.file, global);
                lines.extend(hook::projects::warning(global));
                lines
            })
            .unwrap_or_default(),
        other_project: other_project(saved.as_ref(), global),
        project: saved.map(|it| it.current(&data, bundle)),
        lacks_policy,
        has_incomplete_edit: bundle.is_some_and(|it| it.pending.is_some()),
        rules: bundle
            .zip(actions.as_ref())
            .map(|it| ops::doctor::trial::outdated_rules(it.0, it.1))
            .unwrap_or_default(),
        stopped: stopped(api, &record).await?,
        tools,
        runners: runners::list(api).await,
        services: services::findings(api).await.unwrap_or_else(|it| vec![it]),
        broker: Box::pin(pending_reload(global)).await,
        channels: channels::findings(api, &global.context()?).await,
        notifications,
        backup: match backup::summary(&global.context()?).await {
            None => backup::reported(api).await,
            summary => summary,
        },
        backup_wait: ops::doctor::backup_wait::check(api, false).await,
        trial: policy.map(|it| it.bundle.trial),
        holds: query(api, OperationName::HoldList, json!({})).await?,
        approvals: query(
            api,
            OperationName::ApprovalList,
            json!({ "all": true, "limit": LISTED_MAX }),
        )
        .await?,
        incidents: incidents.map(|it| it.open),
        unknown_outcomes: unknown.map(|it| it.total),
        unfinished: active.map(|it| it.total),
        awaiting_accounts: count_waiting(api, "connection").await?,
        held: count_waiting(api, "hold").await?,
        queued: count_waiting(api, "capacity").await?,
        awaiting_backup: count_waiting(api, "backup").await?,
    };
    session
        .screen
        .print_result(&report, || report.render(session.screen));
    Ok(())
}

/// In a copy or a worktree that has not been started, commands reach the control plane that the hook uses.
fn other_project(saved: Option<&Saved>, global: &GlobalArgs) -> Option<PathBuf> {
    let root = client::context::enclosing_project().unwrap_or_else(|| ".".into());
    let own = local::up::project::absolute(&root.join(project::FILE_NAME));
    let is_other = own.is_file() && saved.is_none_or(|it| it.status.file != own);
    let is_implied = !global.has_explicit_context()
        && !global.is_logged_in()
        && !root.join(client::context::DATA_DIRECTORY).exists();
    (is_other && is_implied).then_some(own)
}

fn count_tools(actions: &[ActionSummary]) -> BTreeMap<SkillKey, Tools> {
    let mut tools: BTreeMap<SkillKey, Tools> = BTreeMap::new();
    for action in actions
        .iter()
        .filter(|it| !is_reserved(it.skill_key.as_str()))
    {
        let entry = tools.entry(action.skill_key.clone()).or_default();
        entry.count += 1;
        entry.is_unserved |= action.is_served == Some(false);
        entry.has_changed |= action.is_tool_changed == Some(true);
    }
    tools
}

/// `up` reloads its own broker, but not one that it has joined.
async fn pending_reload(global: &GlobalArgs) -> Vec<Finding> {
    let file = global.context_file();
    if global.is_logged_in() || !file.parent().is_some_and(joined::is_joined) {
        return Vec::new();
    }
    match Setup::resolve(BrokerArgs::default().into(), global.context(), Some(&file)) {
        Ok(setup) => callers::check(&setup).await,
        Err(_) => Vec::new(),
    }
}

async fn stopped(api: &Api, record: &Record) -> Result<Vec<Finding>, Failure> {
    let mut findings = ops::doctor::publishers::check_skills(api).await;
    findings.retain(|it| it.state == finding::State::Wrong);
    if record.schedules.is_empty() {
        return Ok(findings);
    }
    let running = calls::all_items(api, OperationName::ScheduleList, json!({})).await;
    let running: Option<Vec<ScheduleSummary>> = calls::if_permitted(running)?;
    let is_stopped = |id: &&ScheduleId| {
        running
            .as_ref()
            .is_some_and(|all| all.iter().all(|it| it.schedule_id != **id))
    };
    findings.extend(record.schedules.keys().filter(is_stopped).map(|id| {
        Finding::warning(
            format!("the schedule `{id}` is not running"),
            "see `controlplane diff`",
        )
    }));
    Ok(findings)
}

async fn query<T: DeserializeOwned>(
    api: &Api,
    operation: OperationName,
    input: Value,
) -> Result<Option<T>, Failure> {
    calls::if_permitted(api.call(operation, &input).await)
}

impl Report {
    fn render(&self, screen: Screen) -> String {
        let mut lines = vec![screen.labeled(
            "running",
            &format!("{}, workspace {}", self.url, self.workspace),
        )];
        if let Some(file) = &self.other_project {
            let text = format!(
                "this is the control plane of your hook, and not of {}: to start that, run `controlplane up`",
                file.display()
            );
            lines.push(screen.waiting(&screen.labeled("warning", &text)));
        }
        if let Some(project) = &self.project {
            let state = match project.state {
                State::Applied => "is applied",
                State::Reading => "has an edit that `up` is still processing",
                State::Waiting => "has an edit that is not applied yet:",
                State::Failed => "is not applied:",
                State::Replaced => "has been replaced by another version:",
            };
            let name = project.file.file_name().unwrap_or_default();
            lines.push(screen.labeled("project", &format!("{} {state}", name.display())));
            lines.extend(
                project
                    .detail
                    .lines()
                    .map(|it| screen.waiting(&screen.labeled("", it))),
            );
        } else if self.has_incomplete_edit {
            let text = format!("an edit is incomplete, but {IN_EFFECT}: see `controlplane diff`");
            lines.push(screen.waiting(&screen.labeled("project", &text)));
        }
        if self.lacks_policy {
            let text = "no policy is active, so everything is denied: run `controlplane apply`";
            lines.push(screen.waiting(&screen.labeled("policy", text)));
        }
        if let Some(warning) = self
            .trial
            .iter()
            .find_map(contracts::wording::trial_warning)
        {
            lines.push(screen.waiting(&screen.labeled("warning", &warning)));
        }
        lines.extend(self.render_tools(screen));
        for line in &self.ungoverned {
            lines.push(screen.waiting(&screen.labeled("ungoverned", line)));
        }
        let mut channels = self.channels.clone();
        channels.retain(|it| !self.is_explained_by_edit(it));
        for (topic, findings) in [
            ("rules", self.rules.as_slice()),
            ("stopped", self.stopped.as_slice()),
            ("service", self.services.as_slice()),
            ("nats", self.broker.as_slice()),
            ("channel", channels.as_slice()),
            ("notices", self.notifications.as_slice()),
            ("backup", self.backup.as_slice()),
            ("backup", self.backup_wait.as_slice()),
        ] {
            lines.extend(findings.iter().map(|it| render_finding(screen, topic, it)));
        }
        for hold in self.holds.iter().flat_map(|it| &it.holds) {
            let advice = if hold.is_drill() {
                "this is a drill, and its original may be running: do not lift the hold"
            } else if hold.scope == HoldScope::Restore {
                "review it with `controlplane hold lift --restore`"
            } else {
                "see `controlplane hold list`"
            };
            lines.push(screen.alert(
                &screen.labeled("on hold", &format!("{}: {advice}", hold.scope.label(None))),
            ));
        }
        if let Some(open @ 1..) = self.incidents {
            lines.push(screen.labeled(
                "incidents",
                &format!("{open} open: see `controlplane incident list`"),
            ));
        }
        if let Some(number @ 1..) = self.unfinished {
            lines.push(screen.labeled(
                "unfinished",
                &format!(
                    "{} running or on hold: see `controlplane log`",
                    count(number, "call")
                ),
            ));
        }
        if let Some(number @ 1..) = self.unknown_outcomes {
            let text = format!(
                "{} may or may not have run: see `controlplane execution list --outcome-unknown`",
                count(number, "call")
            );
            lines.push(screen.alert(&screen.labeled("unknown", &text)));
        }
        lines.extend(self.render_waiting(screen));
        lines.join("\n")
    }

    fn render_tools(&self, screen: Screen) -> Vec<String> {
        let all = self.runners.as_deref().unwrap_or_default();
        let is_explained = |name| {
            all.iter()
                .filter_map(|it| it.tools.get(name))
                .any(|it| it.reason.is_some())
        };
        let has_state = |name, state| {
            let mut reported = all.iter().filter_map(|it| it.tools.get(name)).peekable();
            reported.peek().is_some() && reported.all(|it| it.state == state)
        };
        let mut lines = Vec::new();
        for (name, tools) in &self.tools {
            let state = match (tools.is_unserved, tools.has_changed) {
                _ if has_state(name, ToolState::Failed) => ", not running",
                _ if has_state(name, ToolState::NeedsSignIn) => ", needs a sign-in",
                _ if has_state(name, ToolState::Changed) => ", some changed by the server",
                (true, _) if is_explained(name) => ", not running",
                (true, _) if tools.is_in_project && self.project.is_some() => {
                    ", still starting; if this lasts, see `.control-plane/logs`"
                }
                (true, _) if has_state(name, ToolState::Starting) => ", still starting",
                (true, _) if tools.is_in_project && all.is_empty() => {
                    ", but nothing serves them: run `controlplane service runner` in a copy of the project"
                }
                (true, _) => ", but nothing serves them: see `controlplane doctor`",
                (false, true) => {
                    ", some changed by the server: review them with `controlplane check --update`"
                }
                (false, false) if has_state(name, ToolState::Running) => ", ready",
                (false, false) => "",
            };
            let topic = if lines.is_empty() { "tools" } else { "" };
            lines.push(screen.labeled(
                topic,
                &format!("{name}: {}{state}", count(tools.count, "tool")),
            ));
        }
        let findings = runners::evaluate(all)
            .into_iter()
            .filter(|it| !self.is_explained_by_edit(it));
        lines.extend(findings.map(|it| render_finding(screen, "runner", &it)));
        lines
    }

    /// Under `up`, the state of the project file already explains why something that is running differs from it.
    fn is_explained_by_edit(&self, finding: &Finding) -> bool {
        let state = self.project.as_ref().map(|it| it.state);
        matches!(state, Some(State::Reading | State::Waiting | State::Failed))
            && finding.state == finding::State::Warning
    }

    fn render_waiting(&self, screen: Screen) -> Vec<String> {
        let mut lines = Vec::new();
        for (number, cause) in [
            (self.awaiting_accounts, "a user to connect an account"),
            (self.held, "a hold to be lifted"),
            (self.queued, "a busy tool or a concurrency limit"),
            (self.awaiting_backup, "the backup"),
        ] {
            if let Some(number @ 1..) = number {
                let text = format!(
                    "{} for {cause}: see `controlplane log`",
                    count(number, "call")
                );
                lines.push(screen.labeled("waiting", &text));
            }
        }
        match &self.approvals {
            None => {}
            Some(pending) if pending.items.is_empty() && !lines.is_empty() => {}
            Some(pending) if pending.items.is_empty() => {
                lines.push(screen.labeled("waiting", "nothing"));
            }
            Some(pending) => {
                let text = format!(
                    "{}: decide with `controlplane approve` or `reject`",
                    count(pending.total, "call")
                );
                lines.push(screen.labeled("waiting", &text));
                lines.extend(
                    pending
                        .items
                        .iter()
                        .map(|it| format!("  {}", render_brief(it))),
                );
                let more = pending.total.saturating_sub(LISTED_MAX.into());
                if more > 0 {
                    lines.push(format!(
                        "  and {more} newer ones, which `controlplane approve` lists"
                    ));
                }
            }
        }
        lines
    }
}

async fn count_waiting(api: &Api, cause: &str) -> Result<Option<u64>, Failure> {
    let input = json!({ "waitingFor": cause, "limit": 1 });
    let listed: Option<execution::ListOutput> =
        query(api, OperationName::ExecutionList, input).await?;
    Ok(listed.map(|it| it.total))
}

fn render_finding(screen: Screen, topic: &str, finding: &Finding) -> String {
    let line = screen.labeled(topic, &finding.to_string());
    match finding.state {
        finding::State::Well => line,
        finding::State::Warning | finding::State::Unknown => screen.waiting(&line),
        finding::State::Wrong => screen.alert(&line),
    }
}
