//! The parts of a bundle that a project file or the console manages. Both keep their record in the bundle.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    facts::facts_digest,
    ids::PrincipalId,
    rule::{Budget, Rule},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};

use crate::settings::{reset, set};

/// The generated file of a project in the bundle.
pub const PROJECT_FILE: &str = "controlplane-rules.cedar";

/// The generated file of the rules that were written in the console.
pub const CONSOLE_FILE: &str = "console-rules.cedar";

/// The rules that were written in the console. A project file that has rules replaces them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsoleRules {
    pub rules: Vec<Rule>,
    /// The JSON pointers to the entries that come from the rules.
    pub generated: BTreeSet<String>,
    /// Identifies the values of those entries.
    digest: Option<Digest>,
}

/// The part of a project's record that determines what others may change.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ProjectParts {
    pub file: Option<String>,
    pub declared: Declared,
    pub tools: Map<String, Value>,
    generated: BTreeSet<String>,
    written: BTreeSet<String>,
    digest: Option<Digest>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Declared {
    pub rules: Vec<Rule>,
    pub budgets: BTreeMap<String, Budget>,
    pub teams: BTreeMap<String, Vec<PrincipalId>>,
}

impl ConsoleRules {
    pub fn of(bundle: &Bundle) -> Self {
        parse(bundle.console.as_ref())
    }

    pub(crate) fn new(rules: &[Rule], generated: BTreeSet<String>, bundle: &Value) -> Self {
        Self {
            rules: rules.to_vec(),
            digest: Some(digest(bundle, &generated)),
            generated,
        }
    }

    /// Returns whether the generated entries are unchanged. They can be edited like any other part of a bundle.
    pub fn describes(&self, bundle: &Bundle) -> bool {
        self.digest == Some(digest(&json!(bundle), &self.generated))
    }

    pub fn remove_from(&self, bundle: &mut Value) {
        reset(bundle, &self.generated);
        set(bundle, "/console", None);
    }
}

impl ProjectParts {
    pub fn of(bundle: &Bundle) -> Self {
        parse(bundle.project.as_ref())
    }

    pub fn pointers(&self) -> impl Iterator<Item = &String> {
        self.generated.iter().chain(&self.written)
    }
}

/// A bundle without a readable record has no managed parts.
fn parse<T: DeserializeOwned + Default>(record: Option<&Map<String, Value>>) -> T {
    let record = record.cloned().map(Value::Object);
    record
        .and_then(|it| serde_json::from_value(it).ok())
        .unwrap_or_default()
}

/// Returns whether something else has changed the parts of a bundle that a project file manages.
pub fn is_project_overridden(bundle: &Bundle) -> bool {
    let project = ProjectParts::of(bundle);
    let actual = || digest(&json!(bundle), &(&project.generated | &project.written));
    project.digest.is_some_and(|it| it != actual())
}

/// Identifies the values at these pointers.
pub fn digest(bundle: &Value, pointers: &BTreeSet<String>) -> Digest {
    let values: Vec<_> = pointers.iter().map(|at| bundle.pointer(at)).collect();
    facts_digest(&values)
}
