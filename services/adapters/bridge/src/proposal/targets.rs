//! Proposes the inputs that select what a call acts on.
//!
//! A call whose targets are all trusted runs without approval, so a write must have every target marked or none. A read
//! changes nothing, so only what can carry data to another party is marked.

use contracts::{
    manifest::{ActionDefinition, DeclaredRisk, Effect},
    task::FieldKinds,
};
use skills::{
    meaning::{
        ENDS, Meaning,
        search::{DEPTH_MAX, Input, inputs_to_depth},
    },
    shape::Shape,
    verify::TARGETS_MAX,
    words::{has_any, words},
};

use super::purpose::Purpose;

/// The inputs that a read sends to the URL beside them.
const REQUEST_PARTS: &str = "header body data payload json form cookie param parameter query path auth \
                             authorization token agent referer script";

/// Returns the targets of an action, or `None` if they cannot be determined or the action is a read without any.
pub fn propose_targets(name: &str, action: &ActionDefinition) -> Option<FieldKinds> {
    let purpose = Purpose::of(name, action);
    // Fewer levels give fewer targets, because an object at the last level is marked as a whole.
    for depth in (1..=DEPTH_MAX).rev() {
        let Some(inputs) = inputs_to_depth(&action.input, depth) else {
            continue;
        };
        let targets = if action.effect == Effect::Read {
            of_read(&inputs)?
        } else {
            of_write(&inputs, action, &purpose)?
        };
        if targets.len() <= TARGETS_MAX {
            return Some(targets);
        }
    }
    None
}

/// Proposes the targets again after the effect or the inputs have changed, and keeps the corrections made to `earlier`.
pub fn update_targets(name: &str, action: &mut ActionDefinition, earlier: &ActionDefinition) {
    let proposed = propose_targets(name, earlier);
    action.targets = propose_targets(name, action);
    if earlier.targets == proposed {
        return;
    }
    let proposed = proposed.unwrap_or_default();
    action.targets = earlier.targets.clone().map(|mut reviewed| {
        let mut targets = action.targets.take().unwrap_or_default();
        targets.retain(|at, _| reviewed.contains_key(at) || !proposed.contains_key(at));
        reviewed.retain(|at, kind| proposed.get(at) != Some(kind));
        targets.extend(reviewed);
        targets
    });
}

/// Returns `None` if there are too many inputs to inspect.
pub(super) fn inputs(action: &ActionDefinition) -> Option<Vec<Input>> {
    inputs_to_depth(&action.input, DEPTH_MAX)
}

fn of_read(inputs: &[Input]) -> Option<FieldKinds> {
    let kind = |input: &Input| {
        let is_sent =
            input.meaning == Meaning::Opaque || has_any(&words(&input.pointer), REQUEST_PARTS);
        if input.meaning == Meaning::Url {
            Some("url")
        } else if input.meaning == Meaning::Secret {
            Some("id:secret")
        } else {
            (is_sent && input.meaning != Meaning::Setting).then_some("id")
        }
    };
    let has_url = inputs.iter().any(|it| it.meaning == Meaning::Url);
    has_url.then(|| mark(inputs, kind))
}

fn of_write(inputs: &[Input], action: &ActionDefinition, purpose: &Purpose) -> Option<FieldKinds> {
    let has = |meaning| inputs.iter().any(|it| it.meaning == meaning);
    // Such a write runs automatically without targets, so a doubtful one would only add interruptions.
    let is_minor = action.effect == Effect::Write && action.risk == DeclaredRisk::Low;
    let is_cart = is_minor && purpose.edits_cart();
    let is_message = purpose.sends_message(has(Meaning::Recipient));
    let kind = |input: &Input| match input.meaning {
        Meaning::Recipient => Some("recipient"),
        Meaning::Account => Some("account"),
        Meaning::Url => Some("url"),
        Meaning::Path => Some("path"),
        Meaning::Program | Meaning::Opaque => Some("id"),
        Meaning::Secret => (!purpose.signs_in()).then_some("id:secret"),
        Meaning::Record
            if purpose.handles_files() && has_any(words(&input.pointer).pop().as_slice(), ENDS) =>
        {
            Some("path")
        }
        Meaning::Record => (!is_cart).then_some("id"),
        Meaning::Name => (!(is_cart || (is_minor && purpose.creates()))).then_some("id"),
        Meaning::Text if purpose.executes() => Some("id"),
        Meaning::Text => is_message.then_some("links"),
        Meaning::Setting | Meaning::Unknown => None,
    };
    let mut targets = mark(inputs, kind);
    if targets.is_empty() {
        let root = Shape::of(&action.input);
        let is_listed = root.keyword("properties").next().is_some() && !root.is_open();
        return (is_listed && (is_cart || !has(Meaning::Unknown))).then_some(targets);
    }
    if !is_minor {
        targets.extend(mark(inputs, |it| {
            (it.meaning == Meaning::Unknown).then_some("id")
        }));
    }
    Some(targets)
}

fn mark(inputs: &[Input], kind: impl Fn(&Input) -> Option<&'static str>) -> FieldKinds {
    let entry = |input: &Input| {
        let Ok(kind) = kind(input)?.parse() else {
            unreachable!("only valid kinds are proposed")
        };
        Some((input.pointer.clone(), kind))
    };
    inputs.iter().filter_map(entry).collect()
}
