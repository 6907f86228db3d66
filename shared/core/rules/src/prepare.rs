//! The active bundle with other rules, or rolled back to an earlier version. Neither changes the trusted publishers
//! or what a project file manages.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::Bundle,
    operations::{action::ActionSummary, policy_prepare::KeptPart, principal::PrincipalSummary},
    rule::Rule,
};
use policy::engine::Engine;
use serde_json::{Value, json};

use crate::{
    compile::{Compiled, Compiler, Context, Location, validate},
    ownership::{CONSOLE_FILE, ConsoleRules, ProjectParts},
    paths::AbsoluteOnly,
    people::Roster,
    problem::Problem,
    report::{self, Subject},
    scope::add_installed,
    settings::{admit_approvers, reset, set, settings},
};

/// The current state of a workspace.
pub struct Current<'a> {
    pub bundle: &'a Bundle,
    /// Ordered by skill.
    pub actions: &'a [ActionSummary],
    pub principals: &'a [PrincipalSummary],
}

/// A bundle that is ready for activation.
#[derive(Debug)]
pub struct Candidate {
    pub bundle: Bundle,
    pub warnings: Vec<Problem>,
    pub newly_automatic: Vec<String>,
    pub lowered_risks: Vec<String>,
    pub kept: Vec<KeptPart>,
}

impl Current<'_> {
    /// Replaces the rules that were written in the console.
    pub fn with_rules(&self, rules: &[Rule]) -> Result<Candidate, Vec<Problem>> {
        let project = ProjectParts::of(self.bundle);
        if !project.declared.rules.is_empty() {
            let file = project.file.as_deref().unwrap_or("controlplane.yaml");
            return Err(general(format!(
                "`{file}` manages the rules: edit that file"
            )));
        }
        require_none(validate(rules, &BTreeMap::new()))?;
        let mut skills = BTreeMap::new();
        add_installed(&mut skills, self.actions);
        let skills: Vec<_> = skills.into_values().collect();
        let people = Roster {
            teams: project.declared.teams,
            ..Roster::of(self.principals)
        };
        let context = Context {
            skills: &skills,
            people: &people,
            location: Location::Remote,
            paths: &AbsoluteOnly,
        };
        let heading = "Generated from the rules in the console. Edit those instead.";
        let mut compiler = Compiler::new(context, heading);
        compiler.keep_totals(self.bundle, &ConsoleRules::of(self.bundle).rules, rules);
        require_none(compiler.add_rules(rules))?;
        let output = compiler.finish(CONSOLE_FILE);
        let bundle = self.merge(rules, &output)?;
        let engine = load(&bundle)?;
        let report = report::review(&Subject {
            rules,
            written: &BTreeMap::new(),
            engine: &engine,
            origins: &output.origins,
            awaiting_tools: &output.awaiting_tools,
            skills: &skills,
            people: &people,
            location: context.location,
        })?;
        // Rules are added one at a time here, so one that has no effect yet is no error.
        let mut ineffective = report.ineffective;
        ineffective.extend(output.ineffective);
        let mut warnings: Vec<_> = ineffective.into_values().collect();
        warnings.extend(output.warnings);
        warnings.extend(report.bypasses);
        warnings.extend(report.warnings.into_iter().flat_map(general));
        Ok(self.candidate(bundle, &engine, warnings))
    }

    /// Returns `earlier`, with the current trust and with what the project file currently manages.
    pub fn restoring(&self, earlier: &Bundle) -> Result<Candidate, Vec<Problem>> {
        let active = json!(self.bundle);
        let project = ProjectParts::of(self.bundle);
        let mut restored = json!(earlier);
        if self.bundle.project.is_some() {
            reset(&mut restored, ProjectParts::of(earlier).pointers());
            if !project.declared.rules.is_empty() {
                ConsoleRules::of(earlier).remove_from(&mut restored);
            }
            for at in project.pointers().map(String::as_str).chain(["/project"]) {
                set(&mut restored, at, active.pointer(at).cloned());
            }
        }
        let mut bundle = parse(restored)?;
        let mut kept = Vec::new();
        if bundle != *earlier {
            kept.push(KeptPart::Project);
        }
        if bundle.trust != self.bundle.trust {
            bundle.trust = self.bundle.trust.clone();
            kept.push(KeptPart::Trust);
        }
        bundle.places.clone_from(&self.bundle.places);
        bundle.pending.clone_from(&self.bundle.pending);
        admit_approvers(&mut bundle, &project.declared.rules);
        let engine = load(&bundle)?;
        let warnings = report::bundle_warnings(&engine, self.actions);
        let warnings = warnings.into_iter().flat_map(general).collect();
        Ok(Candidate {
            kept,
            ..self.candidate(bundle, &engine, warnings)
        })
    }

    fn merge(&self, rules: &[Rule], compiled: &Compiled) -> Result<Bundle, Vec<Problem>> {
        let mut merged = json!(self.bundle);
        ConsoleRules::of(self.bundle).remove_from(&mut merged);
        if rules.is_empty() {
            return parse(merged);
        }
        let mut generated = BTreeSet::new();
        for (at, value) in settings(&compiled.bundle) {
            // Teams belong to the project file, but releases before 0.4.0 did not add them to the bundle.
            if at.starts_with("/teams/") {
                if merged.pointer(&at).is_none() {
                    set(&mut merged, &at, Some(value));
                }
                continue;
            }
            if merged.pointer(&at).is_some() {
                return Err(general(format!(
                    "the policy already has `{at}`, which the rules need: rename it in the policy editor"
                )));
            }
            set(&mut merged, &at, Some(value));
            generated.insert(at);
        }
        let record = ConsoleRules::new(rules, generated, &merged);
        set(&mut merged, "/console", Some(json!(record)));
        let mut bundle = parse(merged)?;
        admit_approvers(&mut bundle, rules);
        Ok(bundle)
    }

    fn candidate(&self, bundle: Bundle, engine: &Engine, mut warnings: Vec<Problem>) -> Candidate {
        let console = ConsoleRules::of(self.bundle);
        if !console.rules.is_empty() && !console.describes(self.bundle) {
            warnings.extend(general(format!(
                "`{CONSOLE_FILE}` or its settings were edited directly, so the rules may not describe what runs: any change here discards those edits"
            )));
        }
        let active = Engine::load(self.bundle).ok();
        let lowered_before = active
            .as_ref()
            .map(Engine::risk_lowerings)
            .unwrap_or_default();
        let lowered = engine.risk_lowerings();
        let lowered = lowered
            .difference(&lowered_before)
            .map(|it| it.0.clone())
            .chain(engine.newly_lowered(active.as_ref()));
        Candidate {
            bundle,
            warnings,
            newly_automatic: active
                .as_ref()
                .map(|it| report::newly_automatic(it, engine, self.actions))
                .unwrap_or_default(),
            lowered_risks: lowered.collect::<BTreeSet<_>>().into_iter().collect(),
            kept: Vec::new(),
        }
    }
}

fn parse(bundle: Value) -> Result<Bundle, Vec<Problem>> {
    serde_json::from_value(bundle).map_err(|error| general(error.to_string()))
}

fn load(bundle: &Bundle) -> Result<Engine, Vec<Problem>> {
    let mut findings = policy::bounds::findings(bundle);
    if findings.is_empty() {
        match Engine::load(bundle) {
            Ok(engine) => return Ok(engine),
            Err(found) => findings = found,
        }
    }
    let messages = findings.iter().map(|it| match it.path.as_str() {
        "" => format!("the policy would be invalid: {}", it.message),
        path => format!("`{path}` in the policy: {}", it.message),
    });
    Err(messages.flat_map(general).collect())
}

fn require_none(problems: Vec<Problem>) -> Result<(), Vec<Problem>> {
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems)
    }
}

/// Reports a problem that belongs to no single rule.
fn general(message: String) -> Vec<Problem> {
    vec![Problem::new("", message)]
}
