//! Evaluates a call with the services' own deciders, without running it. It is the first call of its day, from a plain
//! MCP client.

use anyhow::{Context as _, anyhow, bail, ensure};
use client::failure::Failure;
use contracts::{
    bundle::TrustedPublisher,
    facts::{ActorType, VerdictCause},
    ids::ScheduleId,
    operations::{action::ActionSummary, intent::MCP_CHANNEL},
    plan::{Finding, RiskTier, Verdict},
    pointer,
    rule::Decision,
    time::Timestamp,
};
use offline::{
    dry_run::DryRun,
    request::{Request, Requester},
};
use serde::Serialize;
use serde_json::{Map, Value, json};
use skills::shape::Shape;

use crate::{
    file::{Example, Schedule},
    loaded::Project,
    plan::Plan,
    source::{Problem, alternatives},
};

/// The agent of `controlplane mcp`.
const DEFAULT_AGENT: &str = "desktop-agent";

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    pub tool: String,
    pub verdict: Verdict,
    pub decision: Decision,
    pub risk: RiskTier,
    /// Who would decide, such as `2 of finance`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approvers: Option<String>,
    pub reasons: Vec<String>,
    pub causes: Vec<VerdictCause>,
}

pub struct Evaluator<'a> {
    project: &'a Project,
    plan: &'a Plan,
    workspace: offline::Workspace,
    actions: Vec<ActionSummary>,
    now: Timestamp,
}

/// Fails if an example in the file does not get its expected verdict, or if a schedule has invalid arguments.
pub fn verify(project: &Project, plan: &Plan, now: Timestamp) -> Result<(), Failure> {
    let mut problems = Vec::new();
    if !project.file.examples.is_empty() {
        problems.extend(Evaluator::new(project, plan, now)?.failures());
    }
    if !project.file.schedules.is_empty() {
        problems.extend(Evaluator::with_schemas(project, plan, now, |_| {})?.invalid_schedules());
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(project.source.failure(&problems))
}

/// Describes the schedules whose call the file's own rules deny.
pub fn denied_schedules(project: &Project, plan: &Plan, now: Timestamp) -> Vec<String> {
    if project.file.schedules.is_empty() {
        return Vec::new();
    }
    let Ok(evaluator) = Evaluator::new(project, plan, now) else {
        return Vec::new();
    };
    let describe = |(id, schedule): (&ScheduleId, &Schedule)| {
        let request = Request {
            uses: Some(evaluator.action(schedule.call.as_ref()?).ok()?.uses.clone()),
            with: Some(schedule.with.clone()),
            actor: Some(Requester {
                id: schedule
                    .agent
                    .clone()
                    .or_else(|| crate::SCHEDULER.parse().ok()),
                kind: Some(ActorType::Agent),
                grants: [].into(),
                via: None,
            }),
            ..Request::default()
        };
        let step = DryRun::new(&evaluator.workspace, now)
            .submit(&request)
            .ok()?
            .steps
            .pop()?;
        let is_by_rule = step.reasons.iter().any(|it| it.starts_with("rule "));
        (step.verdict == Verdict::Blocked && is_by_rule).then(|| {
            format!(
                "the runs of the schedule `{id}` are denied: {}",
                step.reasons.join("; ")
            )
        })
    };
    project.file.schedules.iter().filter_map(describe).collect()
}

impl<'a> Evaluator<'a> {
    pub fn new(project: &'a Project, plan: &'a Plan, now: Timestamp) -> anyhow::Result<Self> {
        Self::with_schemas(project, plan, now, make_optional)
    }

    /// `adapt` edits each manifest.
    fn with_schemas(
        project: &'a Project,
        plan: &'a Plan,
        now: Timestamp,
        adapt: fn(&mut Value),
    ) -> anyhow::Result<Self> {
        let mut bundle = plan.bundle.clone();
        let mut manifests = Vec::new();
        for manifest in plan.tools.values().flat_map(|it| &it.manifests) {
            let publisher = &manifest.publisher;
            if bundle
                .trust
                .publishers
                .iter()
                .all(|it| it.id != publisher.id)
            {
                bundle.trust.publishers.push(TrustedPublisher {
                    id: publisher.id.clone(),
                    provenances: [publisher.provenance.clone()].into(),
                    ..TrustedPublisher::default()
                });
            }
            let mut manifest = json!(manifest);
            adapt(&mut manifest);
            manifests.push(serde_json::from_value(manifest)?);
        }
        let workspace = offline::Workspace::new(bundle, manifests)?;
        Ok(Self {
            project,
            plan,
            actions: workspace.actions(),
            workspace,
            now,
        })
    }

    /// Returns the examples in the file that do not get their expected verdict.
    pub fn failures(&self) -> Vec<Problem> {
        let check = |(index, example): (usize, &Example)| {
            let message = match self.evaluate(example) {
                Ok(outcome) => {
                    let expected = example.expect.filter(|it| *it != outcome.decision)?;
                    format!(
                        "expected `{}`, but the verdict is `{}`: {}",
                        expected.as_str(),
                        outcome.decision.as_str(),
                        outcome.reasons.join("; ")
                    )
                }
                Err(error) => format!("{error:#}"),
            };
            Some(Problem::new(
                format!("/examples/{index}"),
                format!("example {}: {message}", index + 1),
            ))
        };
        self.project
            .file
            .examples
            .iter()
            .enumerate()
            .filter_map(check)
            .collect()
    }

    /// The API would reject these schedules only at the end of `apply`.
    fn invalid_schedules(&self) -> Vec<Problem> {
        let check = |(id, schedule): (&ScheduleId, &Schedule)| {
            let request = Request {
                uses: Some(self.action(schedule.call.as_ref()?).ok()?.uses.clone()),
                with: Some(schedule.with.clone()),
                ..Request::default()
            };
            let report = DryRun::new(&self.workspace, self.now)
                .submit(&request)
                .ok()?;
            let mut findings = report.findings.iter();
            let finding = findings.find(|it| pointer::tokens(&it.path).any(|it| it == "with"))?;
            let message = format!("schedule `{id}`: {}", describe_argument(finding));
            Some(Problem::new(
                pointer::join("/schedules", id.as_str()),
                message,
            ))
        };
        self.project
            .file
            .schedules
            .iter()
            .filter_map(check)
            .collect()
    }

    pub fn evaluate(&self, example: &Example) -> anyhow::Result<Outcome> {
        let action = self.action(&example.call)?;
        for name in example.with.keys() {
            field(&Shape::of(&action.input), name)?;
        }
        let literal =
            |(name, value): (&String, &Value)| (name.clone(), json!({ "$literal": value }));
        let request = Request {
            uses: Some(action.uses.clone()),
            with: Some(example.with.iter().map(literal).collect()),
            actor: Some(self.requester(example)?),
            channel: Some(
                if action.runs_in_caller.is_some() {
                    contracts::operations::intent::CALLER_CHANNEL
                } else {
                    MCP_CHANNEL
                }
                .to_owned(),
            ),
            ..Request::default()
        };
        let mut report = DryRun::new(&self.workspace, self.now).submit(&request)?;
        if let Some(finding) = report.findings.first() {
            bail!(describe_argument(finding));
        }
        if let Some(failure) = report.failure {
            bail!(failure);
        }
        let step = report.steps.pop().context("the call has no verdict")?;
        let approvers = step.approval.map(|rule| {
            let names = self.plan.people.roster.describe(&rule.eligible);
            if rule.quorum == 1 {
                names
            } else {
                format!("{} of {names}", rule.quorum)
            }
        });
        Ok(Outcome {
            tool: action.uses.clone(),
            verdict: step.verdict,
            decision: match step.verdict {
                Verdict::Autonomous => Decision::Allow,
                Verdict::Assist => Decision::Ask,
                Verdict::Blocked => Decision::Deny,
            },
            risk: step.risk,
            approvers,
            reasons: step.reasons,
            causes: step.causes,
        })
    }

    /// Reads words such as `path=a.md` or `body.amount=5`, with the types of the tool's schema. Repeat a name for a list.
    pub fn arguments(&self, tool: &str, words: &[String]) -> anyhow::Result<Map<String, Value>> {
        let schema = Shape::of(&self.action(tool)?.input);
        let mut all = Map::new();
        for word in words {
            let (name, text) = word
                .split_once('=')
                .with_context(|| format!("invalid argument `{word}`: write NAME=VALUE"))?;
            insert(&mut all, &schema, name, text)?;
        }
        Ok(all)
    }

    fn action(&self, tool: &str) -> anyhow::Result<&ActionSummary> {
        let (server, name) = rules::scope::split(tool);
        let is_part = |key: &str| {
            server
                .parse()
                .is_ok_and(|it| domain::skill::part_number(&it, key).is_some())
        };
        let found = self.actions.iter().find(|it| {
            it.action.as_str() == name
                && (it.skill_key.as_str() == server || is_part(it.skill_key.as_str()))
        });
        ensure!(
            found.is_some() || server != rules::coding::SKILL,
            "the hook classifies a coding agent's calls on its own machine: try one with `controlplane hook explain 'COMMAND'`"
        );
        let own = self
            .actions
            .iter()
            .filter(|it| !skills::entry_point::is_reserved(it.skill_key.as_str()));
        found.with_context(|| {
            format!(
                "the file has no tool `{tool}`: {}",
                alternatives(tool, own.map(|it| &it.uses))
            )
        })
    }

    fn requester(&self, example: &Example) -> anyhow::Result<Requester> {
        let roster = &self.plan.people.roster;
        let channels = &self.project.file.channels;
        if let Some(name) = &example.channel {
            ensure!(
                channels.contains_key(name),
                "unknown channel `{name}`: {}",
                alternatives(name.as_str(), channels.keys())
            );
        }
        let channel = example.channel.as_ref().map(channels::settings::principal);
        let (id, kind, via) = match (example.agent.clone(), example.user.clone(), channel) {
            (Some(_), _, Some(_)) => {
                bail!("a call from a channel has no agent: specify only one of them")
            }
            (Some(agent), user, None) => {
                let kind = roster.kind(&agent).map_err(|it| anyhow!(it))?;
                (agent, kind, user)
            }
            (None, Some(user), channel) => (user, ActorType::User, channel),
            (None, None, Some(channel)) => (channel, ActorType::Service, None),
            (None, None, None) => (DEFAULT_AGENT.parse()?, ActorType::Agent, None),
        };
        let grants = roster
            .known
            .get(&id)
            .map(|it| it.1.clone())
            .unwrap_or_default();
        Ok(Requester {
            id: Some(id),
            kind: Some(kind),
            grants,
            via,
        })
    }
}

fn describe_argument(finding: &Finding) -> String {
    let tokens = pointer::tokens(&finding.path);
    let name: Vec<_> = tokens.skip_while(|it| it != "with").skip(1).collect();
    if name.is_empty() {
        return format!("invalid arguments: {}", finding.message);
    }
    format!("invalid argument `{}`: {}", name.join("."), finding.message)
}

/// Lets an example omit any argument.
fn make_optional(document: &mut Value) {
    if let Some(fields) = document.as_object_mut() {
        fields.retain(|name, it| name != "required" || !it.is_array());
        fields.values_mut().for_each(make_optional);
    } else if let Some(items) = document.as_array_mut() {
        items.iter_mut().for_each(make_optional);
    }
}

/// A misspelled name would give the verdict for a call without that argument.
fn field<'s>(object: &Shape<'s>, name: &str) -> anyhow::Result<Shape<'s>> {
    let mut fields = object.fields();
    if fields.is_empty() {
        return Ok(Shape::of(&Value::Null));
    }
    fields.remove(name).with_context(|| {
        format!(
            "unknown argument `{name}`: {}",
            alternatives(name, fields.keys())
        )
    })
}

fn insert(
    into: &mut Map<String, Value>,
    object: &Shape<'_>,
    name: &str,
    text: &str,
) -> anyhow::Result<()> {
    if !object.fields().contains_key(name)
        && let Some((outer, inner)) = name.split_once('.')
    {
        let shape = field(object, outer)?;
        let nested = if shape.types().contains(&"array") {
            into.entry(outer).or_insert(json!([{}])).get_mut(0)
        } else {
            Some(into.entry(outer).or_insert(json!({})))
        };
        return insert(
            nested
                .and_then(Value::as_object_mut)
                .with_context(|| format!("`{outer}` is specified twice"))?,
            &shape.innermost_items().0,
            inner,
            text,
        );
    }
    let shape = field(object, name)?;
    let is_list = shape.types().contains(&"array");
    let is_text = shape.innermost_items().0.types().contains(&"string");
    let value = match serde_json::from_str::<Value>(text) {
        Ok(value) if !is_text || (is_list && value.is_array()) => value,
        Ok(_) | Err(_) => text.into(),
    };
    if is_list
        && !value.is_array()
        && let Value::Array(items) = into.entry(name).or_insert(json!([]))
    {
        items.push(value);
    } else {
        ensure!(
            into.insert(name.to_owned(), value).is_none(),
            "`{name}` is specified twice"
        );
    }
    Ok(())
}
