//! Parses a draft, continuing after errors so that all of them are reported at once.

mod compensation;
pub mod control;

use std::{collections::BTreeMap, rc::Rc};

use contracts::{
    ids::{ActionName, SkillKey, SkillVersion, StepId},
    plan::{Finding, RetryPolicy},
    pointer::join,
    truncate,
};
use serde_json::{Map, Value};

use crate::rules::Rules;

/// Maximum number of steps in a plan. The verdicts and policy facts of all steps must fit in a single event.
pub const STEPS_MAX: usize = 256;

/// Upper bounds on the attempts, and on the durations in milliseconds, that a draft or manifest may specify.
pub const ATTEMPTS_MAX: u32 = 100;
pub const TIMEOUT_MS_MAX: u64 = 15 * 60 * 1000;
pub const BACKOFF_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// A well-formed step. The compiler checks that the skill and steps it references exist.
#[derive(Debug, Clone, PartialEq)]
pub struct DraftStep {
    /// JSON pointer to the step.
    pub path: String,
    pub id: StepId,
    /// The skill and action to run, or `None` if `uses` is invalid. The step is then still kept, so that its
    /// dependents are checked.
    pub uses: Option<Uses>,
    /// The step that this step compensates. If set, `path` points to the `compensate` field of that step.
    pub compensates: Option<StepId>,
    /// The steps that must complete first, each with a JSON pointer to its reference in the draft.
    pub needs: Vec<(String, StepId)>,
    /// The steps that must either complete or be skipped first.
    pub after: Vec<(String, StepId)>,
    /// The condition under which the step runs.
    pub when: Option<String>,
    /// The list to expand into one step per item.
    pub for_each: Option<ForEach>,
    /// The list item, for a step that the compiler expanded from `forEach`.
    pub item: Option<ListItem>,
    pub with: Value,
    pub retry: Option<RetryPolicy>,
    pub timeout_ms: Option<u64>,
    pub control: control::Control,
}

impl DraftStep {
    /// Returns `false` only for the second and later steps expanded from a `forEach` list.
    pub(crate) fn is_first(&self) -> bool {
        self.item.as_ref().is_none_or(|item| item.index == 0)
    }
}

/// A `forEach` list as written in the draft. Its items are known after parameter substitution.
#[derive(Debug, Clone, PartialEq)]
pub struct ForEach {
    pub items: Value,
    /// Maximum number of item steps that may run concurrently.
    pub max_parallel: Option<usize>,
}

/// One item of a `forEach` list.
#[derive(Debug, Clone, PartialEq)]
pub struct ListItem {
    /// The ID of the `forEach` step in the draft.
    pub list: StepId,
    pub index: usize,
    pub value: Value,
    /// The schema inferred from all items of the list.
    pub schema: Rc<Value>,
}

/// `skill.key/action`, or `skill.key@version/action`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Uses {
    pub key: SkillKey,
    pub version: Option<SkillVersion>,
    pub action: ActionName,
}

/// Maximum number of findings reported for one draft, and of characters in a path or message. The limits are needed
/// because findings are stored and displayed, and a draft can have as many errors as it has bytes.
pub const FINDINGS_MAX: usize = 200;
const TEXT_CHARS_MAX: usize = 500;

/// Collects findings and their paths, in draft order.
#[derive(Debug, Default)]
pub struct Findings(Vec<Finding>);

impl Findings {
    pub fn add(&mut self, path: impl Into<String>, code: &str, message: impl Into<String>) {
        if self.0.len() > FINDINGS_MAX {
            return;
        }
        if self.0.len() == FINDINGS_MAX {
            self.0.push(Finding {
                path: String::new(),
                code: "TOO_MANY_FINDINGS".to_owned(),
                message: format!("only the first {FINDINGS_MAX} errors are reported"),
            });
            return;
        }
        self.0.push(Finding {
            path: truncate::with_ellipsis(&path.into(), TEXT_CHARS_MAX),
            code: code.to_owned(),
            message: truncate::with_ellipsis(&message.into(), TEXT_CHARS_MAX),
        });
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the findings sorted and without duplicates.
    pub fn into_sorted(mut self) -> Vec<Finding> {
        self.0.sort();
        self.0.dedup();
        self.0
    }
}

/// Step fields that the language defines but older rules do not support. They are rejected, never ignored.
const NEWER_FIELDS: [&str; 3] = ["when", "compensate", "forEach"];

/// The valid fields of a step, and the subset that version 1 of the rules supports.
const STEP_FIELDS: [&str; 11] = [
    "id",
    "uses",
    "needs",
    "after",
    "when",
    "forEach",
    "maxParallel",
    "with",
    "retry",
    "timeoutMs",
    "compensate",
];
const LEGACY_STEP_FIELDS: [&str; 6] = ["id", "uses", "needs", "with", "retry", "timeoutMs"];

/// Returns the well-formed steps, and adds the errors in the others to `findings`.
pub fn read(draft: &Value, findings: &mut Findings) -> Vec<DraftStep> {
    read_with_rules(Rules::NEWEST, draft, findings)
}

/// Like [`read`], but uses the specified version of the rules.
pub(crate) fn read_with_rules(
    rules: Rules,
    draft: &Value,
    findings: &mut Findings,
) -> Vec<DraftStep> {
    let Value::Object(fields) = draft else {
        findings.add(
            "",
            "DRAFT_INVALID",
            "a draft must be an object with a `steps` field",
        );
        return Vec::new();
    };
    for key in fields.keys().filter(|key| *key != "steps") {
        findings.add(
            join("", key),
            "UNKNOWN_MEMBER",
            format!("unknown field `{key}`: a draft can only contain `steps`"),
        );
    }
    let steps = match fields.get("steps") {
        Some(Value::Array(steps)) if !steps.is_empty() => steps,
        _ => {
            findings.add(
                "/steps",
                "STEPS_MISSING",
                "`steps` must be a list of at least one step",
            );
            return Vec::new();
        }
    };
    if steps.len() > STEPS_MAX {
        findings.add(
            "/steps",
            "TOO_MANY_STEPS",
            format!(
                "the draft has {} steps; the limit is {STEPS_MAX}",
                steps.len()
            ),
        );
        return Vec::new();
    }
    let mut read = Vec::with_capacity(steps.len());
    for (index, fields) in steps.iter().enumerate() {
        let Some(step) = read_step(rules, &format!("/steps/{index}"), fields, findings) else {
            continue;
        };
        let compensation_step = if rules.conditions()
            && let Some(fields) = fields.as_object()
        {
            compensation::read(&step, fields, findings)
        } else {
            None
        };
        read.push(step);
        read.extend(compensation_step);
    }
    if read.len() > STEPS_MAX {
        let message = format!(
            "the draft has {} steps including compensation steps; the limit is {STEPS_MAX}",
            read.len()
        );
        findings.add("/steps", "TOO_MANY_STEPS", message);
        return Vec::new();
    }
    reject_duplicates(&read, findings);
    read
}

pub(crate) fn reject_duplicates(steps: &[DraftStep], findings: &mut Findings) {
    let mut first: BTreeMap<&StepId, &str> = BTreeMap::new();
    for step in steps {
        if let Some(earlier) = first.get(&step.id) {
            findings.add(
                format!("{}/id", step.path),
                "STEP_ID_DUPLICATE",
                format!(
                    "step ID `{}` is already used by {earlier}: step IDs must be unique",
                    step.id
                ),
            );
        } else {
            first.insert(&step.id, &step.path);
        }
    }
}

fn read_step(rules: Rules, path: &str, step: &Value, findings: &mut Findings) -> Option<DraftStep> {
    let Value::Object(fields) = step else {
        findings.add(
            path,
            "STEP_INVALID",
            "a step must be an object with `id` and `uses`",
        );
        return None;
    };
    let known = if rules.control_flow() {
        [STEP_FIELDS.as_slice(), &control::FIELDS].concat()
    } else if rules.conditions() {
        STEP_FIELDS.to_vec()
    } else {
        LEGACY_STEP_FIELDS.to_vec()
    };
    for key in fields.keys() {
        match key.as_str() {
            field if known.contains(&field) => {}
            newer if NEWER_FIELDS.contains(&newer) => findings.add(
                join(path, key),
                "NOT_SUPPORTED_YET",
                format!("`{key}` is not supported by this version: remove it"),
            ),
            _ => findings.add(
                join(path, key),
                "UNKNOWN_MEMBER",
                format!(
                    "unknown step field `{key}`: expected one of `{}`",
                    known.join("`, `")
                ),
            ),
        }
    }
    let id = read_id(path, fields, findings);
    let uses = read_uses(path, fields, findings);
    let needs = read_ids(path, "needs", fields, findings);
    let (after, when, for_each) = if rules.conditions() {
        (
            read_ids(path, "after", fields, findings),
            read_when(path, fields, findings),
            read_for_each(path, fields, findings),
        )
    } else {
        (Vec::new(), None, None)
    };
    let retry = read_retry(path, fields, findings);
    let timeout_ms = read_timeout(path, fields, findings);
    let control = if rules.control_flow() {
        control::read(path, fields, findings)
    } else {
        control::Control::default()
    };
    Some(DraftStep {
        control,
        path: path.to_owned(),
        id: id?,
        uses,
        compensates: None,
        needs,
        after,
        when,
        for_each,
        item: None,
        with: read_with(fields),
        retry,
        timeout_ms,
    })
}

fn read_with(fields: &Map<String, Value>) -> Value {
    let with = fields.get("with").cloned();
    with.unwrap_or_else(|| Value::Object(Map::new()))
}

fn read_id(path: &str, step: &Map<String, Value>, findings: &mut Findings) -> Option<StepId> {
    let path = format!("{path}/id");
    let Some(Value::String(text)) = step.get("id") else {
        findings.add(
            path,
            "STEP_ID_INVALID",
            "each step must have an `id` consisting of letters, digits, `_` and `-`",
        );
        return None;
    };
    match text.parse() {
        Ok(id) => Some(id),
        Err(error) => {
            findings.add(path, "STEP_ID_INVALID", format!("{error}"));
            None
        }
    }
}

fn read_uses(path: &str, step: &Map<String, Value>, findings: &mut Findings) -> Option<Uses> {
    let path = format!("{path}/uses");
    let parsed = step.get("uses").and_then(Value::as_str).and_then(|text| {
        let (skill, action) = text.rsplit_once('/')?;
        let (key, version) = match skill.split_once('@') {
            Some((key, version)) => (key, Some(version.parse().ok()?)),
            None => (skill, None),
        };
        Some(Uses {
            key: key.parse().ok()?,
            version,
            action: action.parse().ok()?,
        })
    });
    if parsed.is_none() {
        findings.add(
            path,
            "USES_INVALID",
            "`uses` must specify a skill and an action: `skill.key/action` or `skill.key@1.0.0/action`",
        );
    }
    parsed
}

fn read_when(path: &str, step: &Map<String, Value>, findings: &mut Findings) -> Option<String> {
    let text = step.get("when")?.as_str();
    let text = text.filter(|text| !text.trim().is_empty());
    if text.is_none() {
        findings.add(
            format!("{path}/when"),
            "WHEN_INVALID",
            "`when` must be a string containing a condition, such as `steps.order.output.amount > 100.0`",
        );
    }
    text.map(str::to_owned)
}

fn read_for_each(
    path: &str,
    step: &Map<String, Value>,
    findings: &mut Findings,
) -> Option<ForEach> {
    let max_parallel = step.get("maxParallel").map(|value| {
        let number = value
            .as_u64()
            .and_then(|number| usize::try_from(number).ok());
        number.filter(|number| (1..=STEPS_MAX).contains(number))
    });
    let items = step.get("forEach").cloned();
    if items.is_none() && max_parallel.is_some() || max_parallel == Some(None) {
        findings.add(
            format!("{path}/maxParallel"),
            "MAX_PARALLEL_INVALID",
            format!(
                "`maxParallel` requires `forEach` and must be an integer from 1 to {STEPS_MAX}"
            ),
        );
    }
    Some(ForEach {
        items: items?,
        max_parallel: max_parallel.flatten(),
    })
}

/// Parses a list of step IDs.
fn read_ids(
    path: &str,
    field: &str,
    step: &Map<String, Value>,
    findings: &mut Findings,
) -> Vec<(String, StepId)> {
    let path = format!("{path}/{field}");
    let invalid = if field == "after" {
        "AFTER_INVALID"
    } else {
        "NEEDS_INVALID"
    };
    let items = match step.get(field) {
        None => return Vec::new(),
        Some(Value::Array(items)) => items,
        Some(_) => {
            findings.add(
                path,
                invalid,
                format!("`{field}` must be a list of step IDs"),
            );
            return Vec::new();
        }
    };
    let mut needs = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let path = format!("{path}/{index}");
        match item.as_str().map(str::parse) {
            Some(Ok(id)) => needs.push((path, id)),
            Some(Err(_)) | None => findings.add(path, invalid, "invalid step ID"),
        }
    }
    needs
}

fn read_retry(
    path: &str,
    step: &Map<String, Value>,
    findings: &mut Findings,
) -> Option<RetryPolicy> {
    retry(&format!("{path}/retry"), step.get("retry")?, findings)
}

/// Parses the retry policy of a draft or an action. `path` is the pointer to `value`.
pub fn retry(path: &str, value: &Value, findings: &mut Findings) -> Option<RetryPolicy> {
    let policy = match serde_json::from_value::<RetryPolicy>(value.clone()) {
        Ok(policy) => policy,
        Err(error) => {
            findings.add(
                path,
                "RETRY_INVALID",
                format!("`retry` must have the integer fields `maxAttempts`, `backoffMs` and `backoffMsMax`: {error}"),
            );
            return None;
        }
    };
    let is_valid = (1..=ATTEMPTS_MAX).contains(&policy.max_attempts)
        && policy.backoff_ms <= policy.backoff_ms_max
        && policy.backoff_ms_max <= BACKOFF_MS_MAX;
    if !is_valid {
        findings.add(
            path,
            "RETRY_INVALID",
            format!("`maxAttempts` must be from 1 to {ATTEMPTS_MAX}, `backoffMs` must not exceed `backoffMsMax`, \
             and `backoffMsMax` must not exceed {BACKOFF_MS_MAX}"),
        );
        return None;
    }
    Some(policy)
}

fn read_timeout(path: &str, step: &Map<String, Value>, findings: &mut Findings) -> Option<u64> {
    timeout(
        &format!("{path}/timeoutMs"),
        step.get("timeoutMs")?,
        findings,
    )
}

/// Parses the attempt timeout of a draft or an action. `path` is the pointer to `value`.
pub fn timeout(path: &str, value: &Value, findings: &mut Findings) -> Option<u64> {
    let timeout = value
        .as_u64()
        .filter(|ms| (1..=TIMEOUT_MS_MAX).contains(ms));
    if timeout.is_none() {
        findings.add(
            path,
            "TIMEOUT_INVALID",
            format!("`timeoutMs` must be an integer from 1 to {TIMEOUT_MS_MAX}"),
        );
    }
    timeout
}
