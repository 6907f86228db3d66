//! What a bundle decides for each tool, and the rules in it that cannot work. The real engine evaluates a sample of
//! every kind of call, so generated and hand-written policies are treated alike.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::StepVerdict,
    manifest::Effect,
    operations::action::ActionSummary,
    plan::{RiskTier, Verdict},
    rule::{Condition, Decision, Rule},
};
use policy::{
    defaults::default_bundle,
    engine::Engine,
    overlay::number::Micros,
    survey::{Obstacle, Preview, Previews, Survey, Tool},
};
use serde::Serialize;
use skills::entry_point::is_reserved;

use crate::{
    arguments::Argument,
    compile::{Location, Origin},
    ownership::{CONSOLE_FILE, PROJECT_FILE},
    people::{Roster, describe_approvers},
    problem::Problem,
    quantity::AmountTest,
    scope::{Action, Skill},
};

/// The start of the IDs of the policies that protect a project's own files.
pub const PROTECTION_PREFIX: &str = "project-";

/// What decides a call that no rule or hand-written policy matches.
pub const DEFAULT: &str = "default";

/// One kind of call to a tool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Row {
    pub tool: String,
    pub verdict: Verdict,
    /// `automatic`, `ask …` or `denied`.
    pub result: String,
    /// The rule, budget or policy that decides.
    pub by: String,
    /// The conditions. Empty for all calls, or for those that the earlier rows leave.
    pub when: String,
}

/// A bundle, and what is needed to describe it.
pub struct Subject<'a> {
    pub rules: &'a [Rule],
    /// The Cedar files that are written together with the rules, by name.
    pub written: &'a BTreeMap<String, String>,
    pub engine: &'a Engine,
    pub origins: &'a BTreeMap<String, Origin>,
    /// See [`Compiled::awaiting_tools`](crate::compile::Compiled::awaiting_tools).
    pub awaiting_tools: &'a BTreeSet<usize>,
    pub skills: &'a [Skill],
    pub people: &'a Roster,
    pub location: Location,
}

pub struct Report {
    pub rows: Vec<Row>,
    pub warnings: Vec<String>,
    /// The rules whose restriction another tool avoids.
    pub bypasses: Vec<Problem>,
    /// The rules that have no effect, by index.
    pub ineffective: BTreeMap<usize, Problem>,
}

type Surveyed<'a> = [(&'a Tool, Previews)];

/// Fails if a rule or a Cedar file of the project cannot work. Errors in other policies are only warnings.
pub fn review(subject: &Subject<'_>) -> Result<Report, Vec<Problem>> {
    let survey = Survey::new(subject.engine, is_protection);
    let surveyed: Vec<_> = subject
        .tools()
        .map(|it| (it, survey.previews(it)))
        .collect();
    let mut problems = Vec::new();
    let mut warnings = Vec::new();
    let found = defects(&survey, &surveyed)
        .into_iter()
        .chain(subject.cedar_defects());
    for (id, message) in found {
        let file = subject.engine.source(&id).map_or("", |it| it.0);
        if let Some(origin) = subject.origins.get(&id) {
            problems.push(origin.problem(format!("it {message}")));
        } else if subject.written.contains_key(file) {
            problems.push(Problem::new(
                "/cedar",
                format!("`{file}`: policy `{id}` {message}"),
            ));
        } else {
            warnings.push(format!("the workspace's policy `{id}` {message}"));
        }
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let partial = surveyed.iter().filter(|it| !it.1.has_each_rule);
    warnings.extend(partial.map(|it| {
        format!(
            "`{}` has too many combinations of conditions to check them all",
            it.0.name()
        )
    }));
    warnings.extend(subject.ceiling_warning());
    let rows = surveyed
        .iter()
        .flat_map(|(tool, previews)| subject.rows(tool, &previews.all));
    let rows: Vec<_> = rows.collect();
    Ok(Report {
        ineffective: subject.unused_rules(&surveyed),
        bypasses: subject.bypasses(&rows),
        rows,
        warnings,
    })
}

/// Returns the policies that leave nobody able to approve or that can never let a call run, each with a predicate.
fn defects(survey: &Survey<'_>, surveyed: &Surveyed<'_>) -> BTreeMap<String, String> {
    let engine = survey.engine();
    let all = || {
        surveyed
            .iter()
            .flat_map(|(tool, previews)| previews.all.iter().map(move |it| (*tool, it)))
    };
    let defaults = default_policies();
    let mut found = BTreeMap::new();
    for (tool, preview) in all() {
        let Some(cause) = &preview.unapprovable else {
            continue;
        };
        let names_approvers =
            |id: &&String| engine.source(id).is_some_and(|it| it.1.approvers.is_some());
        let naming: Vec<_> = preview
            .verdict
            .policy_ids
            .iter()
            .filter(names_approvers)
            .collect();
        if let Some(id) = naming
            .iter()
            .find(|it| !defaults.contains(**it))
            .or(naming.first())
        {
            let message = format!(
                "leaves nobody able to approve `{}`, so its calls are denied: {cause}",
                tool.name()
            );
            found.entry((*id).clone()).or_insert(message);
        }
    }
    let mut by_permit = BTreeMap::<&String, Vec<_>>::new();
    for (tool, preview) in all() {
        for id in preview.allowed_by.difference(&defaults) {
            by_permit.entry(id).or_default().push((tool, preview));
        }
    }
    for (id, previews) in by_permit {
        if let Some(cause) = survey.why_ineffective(id, previews) {
            let is_rule = engine
                .source(id)
                .is_some_and(|it| it.1.labels.rule.is_some());
            let advice = match cause {
                Obstacle::HighRisk { .. } if is_rule => {
                    ": to lower its risk, name the tool without `*`"
                }
                Obstacle::HighRisk { .. } | Obstacle::Forbidden { .. } => "",
            };
            found.insert(id.clone(), format!("has no effect: {cause}{advice}"));
        }
    }
    found
}

pub fn is_protection(policy: &str) -> bool {
    policy.starts_with(PROTECTION_PREFIX)
}

/// Returns the IDs of the default policies.
fn default_policies() -> BTreeSet<String> {
    let texts = default_bundle().policies.into_values().collect::<String>();
    let ids = texts
        .lines()
        .filter_map(|it| it.strip_prefix("@id(\"")?.strip_suffix("\")"));
    ids.map(str::to_owned).collect()
}

fn installed_tools(actions: &[ActionSummary]) -> Vec<Tool> {
    actions
        .iter()
        .filter(|it| !is_reserved(it.skill_key.as_str()))
        .map(Tool::of)
        .collect()
}

/// Describes the policies of any bundle that cannot work with the installed actions.
pub fn bundle_warnings(engine: &Engine, actions: &[ActionSummary]) -> Vec<String> {
    let survey = Survey::new(engine, is_protection);
    let tools = installed_tools(actions);
    let surveyed: Vec<_> = tools.iter().map(|it| (it, survey.previews(it))).collect();
    let found = defects(&survey, &surveyed).into_iter();
    found
        .map(|(id, message)| format!("policy `{id}` {message}"))
        .collect()
}

/// Describes the calls that run automatically under `new`, but not under `old`.
pub fn newly_automatic(old: &Engine, new: &Engine, actions: &[ActionSummary]) -> Vec<String> {
    let old = Survey::new(old, is_protection);
    let new = Survey::new(new, is_protection);
    let describe = |tool: &Tool| {
        let mut looser = new.looser_than(&old, tool).all.into_iter();
        let example = looser
            .find(|it| it.verdict.verdict == Verdict::Autonomous)?
            .sample
            .describe();
        Some(if example.is_empty() {
            tool.name()
        } else {
            format!("{}, for example if {example}", tool.name())
        })
    };
    installed_tools(actions)
        .iter()
        .filter_map(describe)
        .collect()
}

impl Subject<'_> {
    pub fn tools(&self) -> impl Iterator<Item = &Tool> {
        let installed = self
            .skills
            .iter()
            .filter(|it| !is_reserved(it.key.as_str()));
        installed.flat_map(|it| &it.actions).map(|it| &it.tool)
    }

    /// Finds the rules that match no call, and the conditions that make no difference.
    fn unused_rules(&self, surveyed: &Surveyed<'_>) -> BTreeMap<usize, Problem> {
        if surveyed.iter().any(|it| !it.1.is_complete) {
            return BTreeMap::new();
        }
        let mut problems = BTreeMap::new();
        let mut by_rule = BTreeMap::<&Origin, Vec<_>>::new();
        for tool in surveyed {
            for origin in tool
                .1
                .all
                .iter()
                .filter_map(|it| self.rule_of(it))
                .collect::<BTreeSet<_>>()
            {
                by_rule.entry(origin).or_default().push(tool);
            }
        }
        for (index, rule) in self
            .rules
            .iter()
            .enumerate()
            .filter(|it| !it.1.is_unfinished())
        {
            let origin = Origin::Rule(index);
            let Some((decision, patterns)) = rule.decision() else {
                continue;
            };
            let is_own = |it: &Preview| self.rule_of(it) == Some(&origin);
            let covered = by_rule.get(&origin).map(Vec::as_slice).unwrap_or_default();
            // Built-in skills and later tools are not surveyed.
            let is_surveyed = !self.awaiting_tools.contains(&index)
                && !patterns.iter().any(|it| it.starts_with("core."));
            if covered.is_empty() && is_surveyed {
                problems.insert(index, origin.problem("it has no effect, because no call that earlier rules leave can match it: move it up, or remove it"));
                continue;
            }
            let others = covered
                .iter()
                .flat_map(|it| &it.1.all)
                .filter(|it| !is_own(it));
            let mut others = others
                .filter(|it| self.rule_of(it) != Some(&Origin::OverLimit(index)))
                .peekable();
            let runs_by_default = |it: &Preview| {
                it.verdict.verdict == Verdict::Autonomous
                    && it.verdict.waived.is_none()
                    && self.rule_of(it).is_none()
            };
            if decision == Decision::Allow
                && is_surveyed
                && rule.is_conditional()
                && others.peek().is_some()
                && others.all(runs_by_default)
            {
                let tools: Vec<_> = patterns.iter().map(String::as_str).collect();
                problems.insert(index, origin.problem(format!(
                    "its conditions have no effect, because all other calls run automatically too: add `- ask: {0}` or \
                     `- deny: {0}` after it",
                    tools.join(", ")
                )));
            }
        }
        problems
    }

    /// Finds the hand-written policies that name unknown tools or too few approvers.
    fn cedar_defects(&self) -> Vec<(String, String)> {
        let is_written = |id: &str| {
            self.engine
                .source(id)
                .is_some_and(|it| self.written.contains_key(it.0))
        };
        let mut found = Vec::new();
        for (id, name) in self
            .engine
            .referenced_resources()
            .filter(|it| is_written(it.0))
        {
            let is_known = |it: &Tool| it.skill.as_str() == name || it.name() == name;
            if !is_reserved(name.split('/').next().unwrap_or_default())
                && !self.tools().any(is_known)
            {
                found.push((
                    id.to_owned(),
                    format!("has no effect: there is no tool `{name}`"),
                ));
            }
        }
        for (id, quorum, eligible) in self.engine.approvers().filter(|it| is_written(it.0)) {
            if self.location == Location::Local && self.people.voters(&eligible) < quorum as usize {
                let approvers = describe_approvers(&eligible);
                found.push((
                    id.to_owned(),
                    format!(
                        "leaves too few people able to approve: it requires {quorum} of {approvers}"
                    ),
                ));
            }
        }
        found
    }

    /// Returns the rule that matches a call first.
    fn rule_of(&self, preview: &Preview) -> Option<&Origin> {
        let matching = preview.allowed_by.iter().chain(&preview.verdict.policy_ids);
        matching
            .filter_map(|id| self.origins.get(id))
            .filter(|it| !matches!(it, Origin::Budget(_)))
            .min()
    }

    /// Returns the policy that explains a verdict best, unless only default policies apply.
    fn deciding_policy(
        &self,
        tool: &Tool,
        preview: &Preview,
        defaults: &BTreeSet<String>,
    ) -> Option<String> {
        let verdict = &preview.verdict;
        let candidates = verdict
            .policy_ids
            .iter()
            .chain(&preview.allowed_by)
            .filter(|id| {
                let is_auxiliary = !self.origins.contains_key(*id)
                    && self
                        .engine
                        .source(id)
                        .is_some_and(|it| [PROJECT_FILE, CONSOLE_FILE].contains(&it.0));
                let action = (&tool.skill, &tool.action);
                let is_decisive = verdict.waived.is_some()
                    || self.engine.is_decisive(id, action, verdict.verdict);
                !is_auxiliary && !defaults.contains(*id) && is_decisive
            });
        candidates
            .min_by_key(|id| (!self.origins.contains_key(*id), self.origins.get(*id)))
            .cloned()
    }

    pub fn rows(&self, tool: &Tool, previews: &[Preview]) -> Vec<Row> {
        let defaults = default_policies();
        let mut rows: Vec<(_, Row)> = Vec::new();
        for preview in previews {
            let verdict = &preview.verdict;
            let policy = self.deciding_policy(tool, preview, &defaults);
            let origin = policy.as_ref().and_then(|it| self.origins.get(it));
            let description = policy
                .as_ref()
                .and_then(|it| self.engine.source(it)?.1.description.clone());
            let mut row = Row {
                tool: tool.name(),
                verdict: verdict.verdict,
                result: self.describe_result(verdict),
                by: origin
                    .map(Origin::label)
                    .or(policy.clone())
                    .unwrap_or_else(|| DEFAULT.to_owned()),
                when: description.unwrap_or_default(),
            };
            let is_overridden = policy
                .as_ref()
                .is_some_and(|it| preview.allowed_by.contains(it))
                && verdict.approval.is_some();
            if is_overridden {
                let cause = self.describe_override(tool, preview, origin);
                let separator = if row.when.is_empty() { "" } else { ", " };
                row.when = format!("{}{separator}but {cause}", row.when);
            }
            let is_raised = verdict.tier == RiskTier::High
                && verdict.approval.is_some()
                && !tool.is_declared_high()
                && !is_overridden;
            if is_raised && tool.moves_money() {
                let separator = if row.when.is_empty() { "" } else { ", and " };
                row.when = format!("{}{separator}{}", row.when, self.large_amount());
            }
            if preview.sample.is_trusted && policy.is_none() && row.when.is_empty() {
                "a task trusts its targets".clone_into(&mut row.when);
            }
            let example = preview.sample.describe();
            if origin.is_none() && policy.is_some() && row.when.is_empty() && !example.is_empty() {
                row.when = format!("for example if {example}");
            }
            if !rows
                .iter()
                .any(|(_, it)| it.result == row.result && it.by == row.by)
            {
                rows.push((
                    (
                        policy.is_none(),
                        origin.is_none(),
                        origin.cloned(),
                        !is_raised,
                        row.verdict,
                    ),
                    row,
                ));
            }
        }
        rows.sort_by(|one, other| one.0.cmp(&other.0));
        rows.into_iter().map(|it| it.1).collect()
    }

    /// Explains why a call that a policy allows requires approval.
    fn describe_override(&self, tool: &Tool, preview: &Preview, origin: Option<&Origin>) -> String {
        if !tool.moves_money() || preview.sample.amount.is_some() {
            return preview.verdict.reasons.first().cloned().unwrap_or_default();
        }
        // The row also stands for large amounts, if the rule matches any.
        match origin {
            Some(Origin::Rule(index))
                if self.excludes_large_amounts(*index, tool) == Some(true) =>
            {
                "the call's total or currency cannot be read".to_owned()
            }
            Some(_) | None => self.large_amount(),
        }
    }

    /// Returns whether a rule has a `max` on the tool's only amount input, at or below the limit for large payments.
    fn excludes_large_amounts(&self, index: usize, tool: &Tool) -> Option<bool> {
        let mut actions = self.skills.iter().flat_map(|it| &it.actions);
        let listed = &actions.find(|it| it.tool == *tool)?.listed;
        let [input] = listed.money_inputs.as_deref()? else {
            return None;
        };
        let limit = self.engine.threshold("large_amount_minor")?;
        let micros_per_minor = if input.is_minor { 1_000_000 } else { 10_000 };
        let max = self
            .rules
            .get(index)?
            .when
            .iter()
            .find_map(|(name, condition)| {
                let Condition::Tests(tests) = condition else {
                    return None;
                };
                let at = Argument::find(&listed.input, name)?.pointer;
                let is_whole_amount = at == input.pointer && !at.contains('*');
                is_whole_amount.then_some(tests.max.as_ref()?)
            })?;
        Some(Micros::of(&max.to_string()).ceiling <= limit.saturating_mul(micros_per_minor))
    }

    /// Finds the first `allow` whose ceiling is above the limit for large payments.
    fn ceiling_warning(&self) -> Option<String> {
        let limit = self.engine.threshold("large_amount_minor")?;
        let exceeds = |rule: &Rule| {
            let amount = rule
                .amount
                .as_ref()
                .and_then(|it| AmountTest::parse(&it.to_string()).ok());
            rule.allow.is_some() && amount.is_some_and(|it| it.minor() > limit)
        };
        Some(format!(
            "a payment that rule {} allows still requires approval if {}: to change that, raise `thresholds.large_amount_minor` in the policy's `bundle.json`",
            self.rules.iter().position(exceeds)? + 1,
            self.large_amount()
        ))
    }

    fn large_amount(&self) -> String {
        match self.engine.threshold("large_amount_minor") {
            Some(minor) => format!(
                "the amount is unknown or above {}.{:02}",
                minor / 100,
                minor % 100
            ),
            None => "the amount is unknown".to_owned(),
        }
    }

    /// Finds the tools that change things through the same argument as one that a rule restricts, but have no rule.
    fn bypasses(&self, rows: &[Row]) -> Vec<Problem> {
        let decided: BTreeSet<_> = rows
            .iter()
            .map(|it| (it.tool.as_str(), it.by.as_str()))
            .collect();
        let ruled: BTreeSet<_> = decided
            .iter()
            .filter(|it| it.1 != DEFAULT)
            .map(|it| it.0)
            .collect();
        let has_rule = |name: &str| ruled.contains(name);
        let mut problems = Vec::new();
        let mut reported = BTreeSet::new();
        for (index, rule) in self.rules.iter().enumerate() {
            let origin = Origin::Rule(index);
            let label = origin.label();
            for skill in self.skills {
                let is_restricted = |name: &str| decided.contains(&(name, label.as_str()));
                let writes = skill
                    .actions
                    .iter()
                    .filter(|it| it.tool.effect != Effect::Read);
                let has_argument = |it: &&Action| {
                    rule.when.keys().any(|name| {
                        it.listed
                            .input
                            .pointer("/properties")
                            .is_some_and(|it| it.get(name).is_some())
                    })
                };
                let names: Vec<_> = writes
                    .filter(has_argument)
                    .map(|it| it.tool.name())
                    .collect();
                if names.iter().any(|it| is_restricted(it)) {
                    let open: Vec<_> = names
                        .into_iter()
                        .filter(|it| !has_rule(it) && reported.insert(it.clone()))
                        .collect();
                    problems.extend((!open.is_empty()).then(|| origin.problem(format!(
                        "no rule covers these tools, which write with the same argument: {}; to include them, list several tools in [ ]",
                        open.join(", ")
                    ))));
                }
            }
        }
        problems
    }

    fn describe_result(&self, verdict: &StepVerdict) -> String {
        let ask = |rule: &contracts::facts::ApprovalRule| {
            let approvers = self.people.describe(&rule.eligible);
            match rule.quorum {
                1 => format!("ask {approvers}"),
                quorum => format!("ask {quorum} of {approvers}"),
            }
        };
        match (&verdict.approval, &verdict.waived) {
            (Some(rule), _) if verdict.tier == RiskTier::High => {
                format!("{} (high risk)", ask(rule))
            }
            (Some(rule), _) => ask(rule),
            (None, Some(rule)) => format!("automatic (trial; else {})", ask(rule)),
            (None, None) if verdict.verdict == Verdict::Autonomous => "automatic".to_owned(),
            (None, None) => "denied".to_owned(),
        }
    }
}
