//! The state that a project file describes for one workspace.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
};

use bridge::proposal::warning_lines;
use client::failure::Failure;
use contracts::{
    bundle::{ALL_TOOLS, Bundle, BundleFinding},
    facts::facts_digest,
    ids::{ScheduleId, SkillKey},
    manifest::{ActionDefinition, SkillManifest},
    operations::{
        action::{ActionSummary, MoneyInput},
        schedule::CreateInput,
    },
    pointer,
};
use domain::schedule::timing::{self, Timing};
use policy::survey::Tool;
use rules::{
    compile::Compiled,
    ownership::{ConsoleRules, PROJECT_FILE},
    report::{self, Row},
    scope::{Action, Skill, add_installed},
    settings::{admit_approvers, reset, set, settings},
};
use serde_json::json;

use crate::{
    changes::{self, Change},
    file::ProjectFile,
    loaded::Project,
    people::People,
    places,
    record::Record,
    source::{Problem, alternatives},
    tools::{review::Protection, skills::Skills},
    workspace::{Location, Workspace},
};

#[derive(Debug)]
pub struct Plan {
    pub bundle: Bundle,
    pub tools: BTreeMap<SkillKey, Skills>,
    pub people: People,
    pub(crate) schedules: Vec<CreateInput>,
    pub(crate) record: Record,
    /// What the file managed when it was last applied.
    pub(crate) earlier: Record,
    /// What happens to the calls of each tool.
    pub rows: Vec<Row>,
    pub changes: Vec<Change>,
    /// Whether it may forbid something that is possible now. Known only under `up`.
    pub may_restrict: bool,
    pub warnings: Vec<String>,
    /// The earlier rules that a stricter edit leaves without effect. They are among the warnings.
    pub ineffective: Vec<Problem>,
    /// Whether the file's rules or budgets also apply to the tools that it does not list.
    pub names_any_server: bool,
}

impl Plan {
    /// Fails with every error in the file, including rules that cannot work.
    pub fn new(project: &Project, workspace: &Workspace) -> Result<Self, Failure> {
        Self::build(project, workspace).map_err(|problems| project.source.failure(&problems))
    }

    fn build(project: &Project, workspace: &Workspace) -> Result<Self, Vec<Problem>> {
        let earlier = Record::of(&workspace.bundle);
        let tools = collect(
            project
                .entries()
                .map(|it| Ok((it.name.clone(), it.skills()?))),
        )?;
        let tools: BTreeMap<_, _> = tools.into_iter().collect();
        let skills = known_skills(project, &tools, workspace, &earlier);
        crate::channels::commands::check(&project.file, &skills, &tools, workspace)
            .map_err(|it| vec![it])?;
        let people = People::of(&project.file, workspace, &earlier)?;
        let (compiled, problems) =
            crate::rules::compile(project, &skills, &people.roster, (workspace, &earlier));
        if !problems.is_empty() {
            return Err(problems);
        }
        let schedules = collect(
            project
                .file
                .schedules
                .keys()
                .map(|id| schedule(project, id, &skills)),
        )?;
        let mut record = record(project, &tools, &people);
        let bundle = merge(project, &compiled, workspace, &earlier, &mut record)?;
        let engine =
            offline::diagnostics::load(&places::assumed(project, &bundle)).map_err(|findings| {
                findings
                    .iter()
                    .map(|it| locate(it, &bundle, &compiled))
                    .collect::<Vec<_>>()
            })?;
        let subject = report::Subject {
            rules: &project.file.rules,
            written: &project.cedar.policies,
            engine: &engine,
            origins: &compiled.origins,
            awaiting_tools: &compiled.awaiting_tools,
            skills: &skills,
            people: &people.roster,
            location: workspace.location,
        };
        let report = report::review(&subject)?;
        let secrets = project.entries().flat_map(|it| it.literal_secrets());
        let warnings = secrets
            .chain(people.warnings.clone())
            .chain(compiled.warnings.clone())
            .chain(report.bypasses)
            .chain(crate::channels::commands::reply_warning(&project.file))
            .chain(crate::channels::commands::key_warnings(&project.file))
            .chain(crate::channels::audience_warnings(&project.file))
            .map(|it| project.source.describe(&it));
        let mut plan = Self {
            warnings: warnings
                .chain(report.warnings)
                .chain(places::warning(&bundle))
                .chain(tool_warnings(project, &tools, &skills))
                .collect(),
            rows: report.rows,
            ineffective: Vec::new(),
            names_any_server: compiled.names_any_server,
            changes: Vec::new(),
            may_restrict: true,
            bundle: bundle.clone(),
            tools,
            people: people.clone(),
            schedules,
            record,
            earlier,
        };
        plan.changes = changes::all(project, &subject, &plan, workspace);
        if workspace.location == Location::Local && workspace.bundle.project.is_some() {
            plan.may_restrict = changes::may_restrict(project, &subject, &plan, &workspace.bundle);
        }
        let mut ineffective = report.ineffective;
        ineffective.extend(compiled.ineffective.clone());
        plan.with_ineffective(project, ineffective)
    }

    /// Fails for a new rule without effect. A `deny` that is added in an emergency may shadow earlier ones.
    fn with_ineffective(
        mut self,
        project: &Project,
        ineffective: BTreeMap<usize, Problem>,
    ) -> Result<Self, Vec<Problem>> {
        let is_unchanged = |index: &usize| {
            project
                .file
                .rules
                .get(*index)
                .is_some_and(|it| self.earlier.declared.rules.contains(it))
        };
        let is_tolerated = ineffective.keys().all(is_unchanged);
        let problems: Vec<_> = ineffective.into_values().collect();
        self.warnings
            .extend(problems.iter().map(|it| project.source.describe(it)));
        // A check in CI cannot tell which rules are new, but this one is meant to shadow the others.
        let mut first_denial = project.file.rules.iter().take(1).flat_map(|it| &it.deny);
        if problems.is_empty() || first_denial.any(|it| it.iter().any(|it| it == ALL_TOOLS)) {
            return Ok(self);
        }
        if !is_tolerated {
            return Err(problems);
        }
        self.ineffective = problems;
        Ok(self)
    }

    pub fn protection(&self) -> Vec<Protection> {
        let manifests = self.tools.values().flat_map(|it| &it.manifests);
        manifests
            .map(|it| Protection::of(it, &self.bundle.tasks))
            .collect()
    }

    pub fn needs_confirmation(&self) -> bool {
        self.changes.iter().any(|it| it.needs_confirmation)
    }
}

fn tool_warnings(
    project: &Project,
    tools: &BTreeMap<SkillKey, Skills>,
    known: &[Skill],
) -> Vec<String> {
    let actions = known.iter().flat_map(|it| &it.actions);
    let listed: Vec<_> = actions.map(|it| it.listed.clone()).collect();
    let manifests = tools.values().flat_map(|it| &it.manifests);
    let in_bundle = offline::references::unmatched_marks(&project.cedar, &listed);
    manifests.flat_map(warning_lines).chain(in_bundle).collect()
}

fn collect<T>(results: impl Iterator<Item = Result<T, Problem>>) -> Result<Vec<T>, Vec<Problem>> {
    let mut values = Vec::new();
    let mut problems = Vec::new();
    for result in results {
        match result {
            Ok(value) => values.push(value),
            Err(problem) => problems.push(problem),
        }
    }
    if problems.is_empty() {
        Ok(values)
    } else {
        Err(problems)
    }
}

/// Returns the project's skills, and those in the workspace that the file does not manage.
pub(crate) fn known_skills(
    project: &Project,
    tools: &BTreeMap<SkillKey, Skills>,
    workspace: &Workspace,
    earlier: &Record,
) -> Vec<Skill> {
    let mut known: BTreeMap<SkillKey, Skill> = BTreeMap::new();
    for (entry, skills) in project
        .entries()
        .filter_map(|it| Some((it, tools.get(it.name)?)))
    {
        for manifest in &skills.manifests {
            let actions = actions_of(manifest);
            if let Some(key) = actions.first().map(|it| it.tool.skill.clone()) {
                let skill = Skill {
                    key: key.clone(),
                    name: entry.name.clone(),
                    paths: entry.paths(),
                    is_pinned: true,
                    actions,
                };
                known.insert(key, skill);
            }
        }
    }
    for name in project.unavailable.keys() {
        let skill = Skill {
            key: name.clone(),
            name: name.clone(),
            paths: rules::paths::Paths::default(),
            is_pinned: true,
            actions: Vec::new(),
        };
        known.insert(name.clone(), skill);
    }
    let managed: BTreeSet<SkillKey> = known.keys().chain(earlier.skills()).cloned().collect();
    let installed = workspace.actions.iter();
    add_installed(
        &mut known,
        installed.filter(|it| !managed.contains(&it.skill_key)),
    );
    add_installed(
        &mut known,
        &crate::rules::coding::awaited_actions(&project.file, workspace),
    );
    known.into_values().collect()
}

fn actions_of(manifest: &SkillManifest) -> Vec<Action> {
    let skill = &manifest.skill;
    let actions = manifest
        .skill_metadata()
        .map(|it| it.actions)
        .unwrap_or_default();
    let actions = actions.into_iter().filter_map(|(name, action)| {
        let listed = summary((&skill.key, &skill.version), (&name, &action))?;
        let tool = Tool {
            sensitive_inputs: action.sensitive_inputs.unwrap_or_default(),
            ..Tool::of(&listed)
        };
        Some(Action { tool, listed })
    });
    actions.collect()
}

/// Returns an action as the control plane would list it.
pub(crate) fn summary(
    (key, version): (&str, &str),
    (name, action): (&impl Display, &ActionDefinition),
) -> Option<ActionSummary> {
    let listed = json!({
        "uses": format!("{key}/{name}"), "skillKey": key, "version": version, "action": name.to_string(),
        "input": action.input, "output": action.output, "effect": action.effect, "risk": action.risk,
        "labels": action.labels, "description": action.description, "visible": action.visible.keys().collect::<Vec<_>>(),
        "targets": action.targets, "moneyInputs": action.amount.as_ref().map(MoneyInput::list),
    });
    serde_json::from_value(listed).ok()
}

pub(crate) fn require_tool(call: &str, skills: &[Skill]) -> Result<(), String> {
    let names = || {
        skills
            .iter()
            .flat_map(|it| &it.actions)
            .map(|it| it.tool.name())
    };
    if names().any(|it| it == call) || call.starts_with("core.") {
        return Ok(());
    }
    Err(format!(
        "unknown tool `{call}`: {}",
        alternatives(call, names())
    ))
}

fn schedule(project: &Project, id: &ScheduleId, skills: &[Skill]) -> Result<CreateInput, Problem> {
    let problem = |message: String| {
        Problem::new(
            pointer::join("/schedules", id.as_str()),
            format!("schedule `{id}`: {message}"),
        )
    };
    let Some(schedule) = project.file.schedules.get(id) else {
        unreachable!("the ID comes from the file")
    };
    let zone = project.file.time_zone.as_deref().unwrap_or("UTC");
    let time_zone =
        timing::zone(zone).map_err(|error| Problem::new("/timeZone", error.to_string()))?;
    Timing::for_new_schedule(&schedule.cron, time_zone)
        .map_err(|error| problem(error.to_string()))?;
    let mut input = json!({
        "scheduleId": id, "cron": schedule.cron, "timeZone": zone, "text": format!("Run the schedule {id}"), "replace": true,
    });
    let (field, value) = match (&schedule.call, &schedule.playbook) {
        (Some(call), None) => {
            require_tool(call, skills).map_err(problem)?;
            (
                "draft",
                json!({ "steps": [{ "id": "call", "uses": call, "with": schedule.with }] }),
            )
        }
        (None, Some(playbook)) => (
            "metadata",
            json!({ "playbook": playbook, "params": schedule.with }),
        ),
        _ => {
            return Err(problem(
                "set exactly one of `call` and `playbook`".to_owned(),
            ));
        }
    };
    if let Some(agent) = &schedule.agent
        && !project.file.agents.contains(agent)
    {
        return Err(problem(format!(
            "unknown agent `{agent}`: list it under `agents`"
        )));
    }
    if let Some(fields) = input.as_object_mut() {
        fields.insert(field.to_owned(), value);
        fields.extend(
            schedule
                .agent
                .iter()
                .map(|it| ("owner".to_owned(), json!(it))),
        );
    }
    serde_json::from_value(input).map_err(|error| problem(error.to_string()))
}

fn record(project: &Project, tools: &BTreeMap<SkillKey, Skills>, people: &People) -> Record {
    let tools = project
        .entries()
        .zip(tools.values())
        .map(|(entry, skills)| (entry.name.clone(), entry.record(skills)));
    Record {
        tools: tools.collect(),
        principals: people.managed.keys().cloned().collect(),
        added_roles: people.added_roles.clone(),
        linked: crate::channels::linked(&project.file.channels),
        file: Some(project.file_name()).filter(|it| it != crate::FILE_NAME),
        ..declared_record(&project.file)
    }
}

/// Returns the part of the record that follows from the file alone.
pub(crate) fn declared_record(file: &ProjectFile) -> Record {
    let notifications = file.notifications.iter();
    let schedules = file.schedules.iter();
    Record {
        declared: ProjectFile {
            tools: BTreeMap::new(),
            notifications: BTreeMap::new(),
            schedules: BTreeMap::new(),
            channels: BTreeMap::new(),
            examples: Vec::new(),
            ..file.clone()
        },
        notifications: notifications
            .map(|(name, it)| (name.clone(), facts_digest(it)))
            .collect(),
        schedules: schedules
            .map(|(id, it)| (id.clone(), facts_digest(it)))
            .collect(),
        channels: file
            .channels
            .iter()
            .map(|(name, it)| (name.clone(), facts_digest(it)))
            .collect(),
        is_portable: true,
        ..Record::default()
    }
}

/// Returns the active bundle with the policies and settings that were generated from the file.
pub(crate) fn with_generated(
    project: &Project,
    compiled: &Compiled,
    active: &Bundle,
    earlier: &Record,
) -> serde_json::Value {
    let mut merged = json!(active);
    reset(&mut merged, &earlier.generated);
    // A workspace has one list of rules.
    if !project.file.rules.is_empty() {
        ConsoleRules::of(active).remove_from(&mut merged);
    }
    for (at, value) in settings(&compiled.bundle) {
        set(&mut merged, &at, Some(value));
    }
    merged
}

/// Replaces the parts of the active bundle that the file manages, and notes the new ones in `record`.
fn merge(
    project: &Project,
    compiled: &Compiled,
    workspace: &Workspace,
    earlier: &Record,
    record: &mut Record,
) -> Result<Bundle, Vec<Problem>> {
    let mut merged = with_generated(project, compiled, &workspace.bundle, earlier);
    record.generated = settings(&compiled.bundle)
        .into_iter()
        .map(|it| it.0)
        .collect();
    reset(&mut merged, earlier.written.difference(&record.generated));
    for (at, value) in settings(&written_bundle(project)) {
        if !record.generated.contains(&at) {
            set(&mut merged, &at, Some(value));
        }
        record.written.insert(at);
    }
    let mut bundle: Bundle = serde_json::from_value(merged)
        .map_err(|error| vec![Problem::new("/cedar", error.to_string())])?;
    bundle.pending = None;
    if workspace.location == Location::Local {
        bundle.places = places::here(project, &bundle);
    }
    admit_approvers(&mut bundle, &project.file.rules);
    let managed = &record.generated | &record.written;
    record.digest = Some(rules::ownership::digest(&json!(bundle), &managed));
    bundle.project = record.to_fields();
    Ok(bundle)
}

/// Returns the policies and settings that the project specifies directly.
pub(crate) fn written_bundle(project: &Project) -> Bundle {
    Bundle {
        time_zone: project
            .file
            .time_zone
            .clone()
            .or_else(|| project.cedar.time_zone.clone()),
        ..project.cedar.clone()
    }
}

/// Attributes an error in the bundle to the part of the file that caused it.
fn locate(finding: &BundleFinding, bundle: &Bundle, compiled: &Compiled) -> Problem {
    let (found, _) = offline::diagnostics::locate(bundle, finding);
    let message = &found.message;
    match found.file.as_deref() {
        Some(PROJECT_FILE) => {
            let text = bundle.policies.get(PROJECT_FILE).map_or("", String::as_str);
            let before = text.lines().take(found.line.unwrap_or(0) as usize);
            let id = before
                .filter_map(|it| it.strip_prefix("@id(\"")?.strip_suffix("\")"))
                .last();
            match id.and_then(|it| compiled.origins.get(it)) {
                Some(origin) => origin.problem(message),
                None => Problem::new("/rules", format!("cannot compile the rules: {message}")),
            }
        }
        Some(file) => Problem::new("/cedar", format!("`{file}`: {message}")),
        None if found.path == "/timeZone" => Problem::new("/timeZone", message),
        None => Problem::new(
            "/rules",
            format!("`{}` in the policy: {message}", found.path),
        ),
    }
}
