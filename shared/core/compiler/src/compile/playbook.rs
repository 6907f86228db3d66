//! Finds the playbook that matches an intent, and substitutes the parameters into its draft.

use std::collections::BTreeSet;

use crate::skills::Skills;
use contracts::{
    events::planner::PlanSource,
    facts::facts_digest,
    ids::{SkillKey, WorkspaceId},
    manifest::Playbook,
    plan::Finding,
};
use serde_json::{Map, Value};

use super::Source;
use crate::{
    binding::{
        self, Binding, BindingForms, Reference, ReferenceTarget,
        text::{self, Template},
    },
    draft::Findings,
    schema,
    skills::InstalledSkill,
};

/// Finds the playbook for an intent, by name or otherwise by a phrase in the intent's text. Returns `None` if the
/// intent specifies no playbook and no phrase matches.
///
/// Do not reword the findings. Their messages are hashed into the `facts_digest` of the rejection event, so a
/// change breaks the replay of existing logs.
pub fn find_playbook<'a>(
    text: &str,
    metadata: Option<&Map<String, Value>>,
    workspace: &'a WorkspaceId,
    skills: &'a dyn Skills,
) -> Result<Option<Source<'a>>, Vec<Finding>> {
    let params = metadata
        .and_then(|metadata| metadata.get("params"))
        .cloned()
        .unwrap_or_else(|| Value::Object(Map::new()));
    let source = |(skill, name, playbook)| Source::Playbook {
        skill,
        name,
        playbook,
        params: params.clone(),
    };
    if let Some(named) = metadata.and_then(|metadata| metadata.get("playbook")) {
        let found = named
            .as_str()
            .map(|named| find_named(named, workspace, skills));
        return match found.as_deref() {
            Some([one]) => Ok(Some(source(*one))),
            Some([]) | None => Err(one_finding(
                "/metadata/playbook",
                "UNKNOWN_PLAYBOOK",
                format!("no installed skill has the playbook {named}"),
            )),
            Some(several) => Err(ambiguous(several)),
        };
    }
    let text = text.to_lowercase();
    let matching: Vec<_> = enabled_playbooks(workspace, skills)
        .filter(|(_, _, playbook)| playbook.is_triggered_by(&text))
        .collect();
    match matching.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some(source(*one))),
        several => Err(ambiguous(several)),
    }
}

type NamedPlaybook<'a> = (&'a InstalledSkill, &'a str, &'a Playbook);

/// Returns the playbooks of the newest enabled version of each skill.
fn enabled_playbooks<'a>(
    workspace: &'a WorkspaceId,
    skills: &'a dyn Skills,
) -> impl Iterator<Item = NamedPlaybook<'a>> {
    let mut seen: BTreeSet<&SkillKey> = BTreeSet::new();
    skills
        .available_skills(workspace)
        .filter(|skill| skill.enabled)
        .filter(move |skill| seen.insert(&skill.pin.key))
        .flat_map(|skill| {
            skill
                .metadata
                .playbooks
                .iter()
                .map(move |(name, playbook)| (skill, name.as_str(), playbook))
        })
}

/// Finds playbooks by `name`, or by `skill.key/name` if several skills have a playbook of that
/// name.
fn find_named<'a>(
    named: &str,
    workspace: &'a WorkspaceId,
    skills: &'a dyn Skills,
) -> Vec<NamedPlaybook<'a>> {
    let (key, name) = match named.rsplit_once('/') {
        Some((key, name)) => (Some(key), name),
        None => (None, named),
    };
    enabled_playbooks(workspace, skills)
        .filter(|(skill, candidate, _)| {
            *candidate == name && key.is_none_or(|key| key == skill.pin.key.as_str())
        })
        .collect()
}

fn ambiguous(several: &[NamedPlaybook<'_>]) -> Vec<Finding> {
    let names: Vec<String> = several
        .iter()
        .map(|(skill, name, _)| format!("`{}/{name}`", skill.pin.key))
        .collect();
    one_finding(
        "/metadata/playbook",
        "PLAYBOOK_AMBIGUOUS",
        format!("several playbooks fit: name one of {}", names.join(", ")),
    )
}

fn one_finding(path: &str, code: &str, message: String) -> Vec<Finding> {
    let mut findings = Findings::default();
    findings.add(path, code, message);
    findings.into_sorted()
}

/// A playbook's draft with its parameters substituted.
pub(super) struct ExpandedPlaybook<'a> {
    pub draft: Value,
    pub origin: PlanSource,
    /// Pointers to bindings that already have findings.
    pub reported: BTreeSet<String>,
    /// The parameters available to conditions. `None` outside a playbook.
    pub params: Option<Params<'a>>,
}

pub(super) struct Params<'a> {
    pub schema: &'a Value,
    /// The supplied parameters, with defaults applied.
    pub values: Value,
}

pub(super) fn expand<'a>(
    forms: BindingForms,
    skill: &InstalledSkill,
    name: &str,
    playbook: &'a Playbook,
    params: &Value,
    findings: &mut Findings,
) -> ExpandedPlaybook<'a> {
    let given = match forms {
        BindingForms::Legacy => params.clone(),
        BindingForms::OutputsOnly | BindingForms::All => {
            schema::with_defaults(&playbook.params, params)
        }
    };
    match schema::validate_instance(&playbook.params, &given) {
        Ok(violations) => {
            for violation in violations {
                let path = format!("/metadata/params{}", violation.path);
                findings.add(path, "PARAMS_INVALID", violation.message);
            }
        }
        Err(error) => findings.add("/metadata/params", "PLAYBOOK_INVALID", error.to_string()),
    }
    let mut substitution = Substitution {
        params: &given,
        unresolved: BTreeSet::new(),
        findings,
    };
    let draft = binding::substitute(forms, &playbook.draft, |path, binding| match binding {
        // Never substitute caller input into a condition. Conditions read parameters through `params`.
        _ if forms != BindingForms::Legacy && is_condition(path) => None,
        Binding::Value(reference) => substitution.param(path, reference),
        Binding::Text(text) => Some(substitution.text(path, text)),
        Binding::First(_) | Binding::Literal(_) | Binding::Secret(_) => None,
    });
    let reported = substitution.unresolved;
    let origin = PlanSource::Playbook {
        skill: skill.pin.key.clone(),
        name: name.to_owned(),
        digest: facts_digest(playbook),
        params_digest: facts_digest(params),
    };
    ExpandedPlaybook {
        draft,
        origin,
        reported,
        params: Some(Params {
            schema: &playbook.params,
            values: given,
        }),
    }
}

/// Returns whether a path in a draft is at or below a step's condition.
fn is_condition(path: &str) -> bool {
    let mut tokens = path.split('/').skip(1);
    tokens.next() == Some("steps")
        && matches!(
            (tokens.nth(1), tokens.next()),
            (Some("when"), _) | (Some("poll"), None | Some("until"))
        )
}

/// State for substituting parameters into a draft.
struct Substitution<'a> {
    params: &'a Value,
    unresolved: BTreeSet<String>,
    findings: &'a mut Findings,
}

impl Substitution<'_> {
    fn param(
        &mut self,
        path: &str,
        Reference {
            target: place,
            default,
        }: &Reference,
    ) -> Option<Value> {
        let ReferenceTarget::Param(pointer) = place else {
            return None;
        };
        let value = self.params.pointer(pointer).or(default.as_ref());
        if value.is_none() {
            self.report_unresolved(
                path,
                "PARAM_MISSING",
                format!("the playbook requires the parameter `{pointer}`, which is missing from `metadata.params`"),
            );
        }
        value.cloned()
    }

    fn text(&mut self, path: &str, text: &Template) -> Value {
        let filled = text.substitute(|reference| {
            let value = self.param(path, reference)?;
            let formatted = text::format_or_default(&value, reference.default.as_ref());
            if let Err(found) = formatted {
                self.report_unresolved(
                    path,
                    "BINDING_TYPE",
                    format!("a parameter is {found}, but `$text` accepts only strings, numbers and booleans"),
                );
            }
            formatted.ok()
        });
        filled.input()
    }

    fn report_unresolved(&mut self, path: &str, code: &str, message: String) {
        self.findings.add(path, code, message);
        self.unresolved.insert(path.to_owned());
    }
}
