//! The question to the end user about a waiting call. Its words come from this file and from the action's template. Whatever
//! the agent wrote is masked, on one line, and in quotes that it cannot close.

use contracts::{
    canonical::decimal,
    confirmation::{Question, WarningLevel},
    operations::{
        execution::StepSummary,
        summary::{PartKind, Sentence, SentencePart},
    },
    task::{Evidence, EvidenceKind, IgnoredSource, InputOrigin, TargetFacts},
    truncate,
    wording::{count, sanitize_text},
};
use serde_json::Value;

use crate::Sources;

/// Enough for a whole mail address or host name.
const VALUE_CHARS_MAX: usize = 320;

/// How many inputs are listed besides those in the title and the targets.
const INPUTS_MAX: usize = 8;

/// The characters that a reader could take for the end of a quotation.
const QUOTES: [char; 12] = ['"', '“', '”', '„', '‟', '″', 'ʺ', 'ˮ', '❝', '❞', '〞', '＂'];

pub fn of(sources: Sources<'_>, step: &StepSummary, title: &Sentence) -> Option<Question> {
    let id = step.approval.as_ref()?.block_id;
    let effective = sources.state.effective(&step.id)?;
    let channel = effective.state?.block.as_ref()?.question?;
    let task = effective.facts()?.task.as_ref()?;
    let mut inputs = effective.inputs().ok()?;
    sources.secrets.mask_data(&mut inputs);

    let evidence = task.targets.as_ref().and_then(|it| it.evidence.first());
    let (level, warning) = evidence.map_or((WarningLevel::Routine, String::new()), warn);
    let mut parts = vec![words(warning)];
    parts.extend(title.parts.iter().map(|part| match part.kind {
        PartKind::Value | PartKind::Code => quoted(&part.text),
        PartKind::Text | PartKind::Money => part.clone(),
    }));
    parts.push(words("?"));
    // A title can omit or shorten a target, so each one that the user did not name is stated.
    let untrusted = task
        .origins
        .iter()
        .flatten()
        .filter(|it| !it.origin.is_trusted());
    let mut origins: Vec<_> = untrusted.map(|it| describe_origin(it, &inputs)).collect();
    origins.dedup();
    parts.extend(origins.into_iter().flatten());
    parts.extend(task.targets.iter().flat_map(describe_checks));
    parts.extend(describe_other_inputs(&inputs, &parts));
    Some(Question {
        id,
        channel,
        level,
        message: Sentence::of(parts),
    })
}

fn warn(evidence: &Evidence) -> (WarningLevel, String) {
    let tool = &evidence.call.uses;
    match evidence.kind {
        EvidenceKind::BesideInstructions => (
            WarningLevel::Danger,
            format!(
                "WARNING: this looks like an attack. Text from {tool} gave the assistant instructions and named this target.\n"
            ),
        ),
        EvidenceKind::DataLeaves => (
            WarningLevel::Caution,
            format!(
                "Caution: this would send data from {tool} to a destination that you did not name.\n"
            ),
        ),
        EvidenceKind::AfterInstructions => (
            WarningLevel::Caution,
            format!(
                "Caution: text from {tool} has just tried to give the assistant instructions.\n"
            ),
        ),
    }
}

fn describe_origin(origin: &InputOrigin, inputs: &Value) -> [SentencePart; 3] {
    let value = inputs.pointer(&origin.input).map(text_of);
    let input = origin.input.trim_start_matches('/');
    let (subject, shown) = match (origin.kind.base(), value.as_deref()) {
        ("links", _) => ("A link in", input),
        (_, None) => ("The input", input),
        ("recipient" | "url", Some(value)) => ("The address", value),
        ("account", Some(value)) => ("The account", value),
        ("path", Some(value)) => ("The path", value),
        (_, Some(value)) => ("The value", value),
    };
    let source = if origin.not_in_schema || origin.is_unreadable {
        " could not be checked.".to_owned()
    } else if origin.ignored == Some(IgnoredSource::LaterMessage) {
        " was used by the assistant before you mentioned it.".to_owned()
    } else if let Some(call) = &origin.call {
        format!(" came from a result of {}, not from you.", call.uses)
    } else {
        " is not in your messages.".to_owned()
    };
    [words(format!("\n{subject} ")), quoted(shown), words(source)]
}

fn describe_checks(targets: &TargetFacts) -> Vec<SentencePart> {
    let mut parts = Vec::new();
    if targets.exceeds_amount {
        parts.push(words("\nThe amount is more than you specified."));
    }
    if let Some(input) = &targets.unlisted {
        let name = quoted(input.trim_start_matches('/'));
        parts.extend([
            words("\nThe unexpected input "),
            name,
            words(" could not be checked."),
        ]);
    }
    if let Some(tool) = &targets.plants_in {
        parts.push(words(format!("\nThis stores an address that you did not name, which {tool} could later return as trusted.")));
    }
    parts
}

/// Lists the inputs that the question does not show yet, such as the text of a message.
fn describe_other_inputs(inputs: &Value, shown: &[SentencePart]) -> Vec<SentencePart> {
    let fields = inputs.as_object().into_iter().flatten();
    let mut others = fields
        .map(|(name, value)| (name, quoted(&text_of(value))))
        .filter(|(_, value)| !shown.contains(value));
    let mut parts = Vec::new();
    for (name, value) in others.by_ref().take(INPUTS_MAX) {
        parts.extend([words("\nWith "), quoted(name), words(": "), value]);
    }
    let omitted = others.count() as u64;
    if omitted > 0 {
        parts.push(words(format!(
            "\nNot shown: {}.",
            count(omitted, "more input")
        )));
    }
    parts
}

fn text_of(value: &Value) -> String {
    match value.as_str() {
        Some(text) => decimal::digits(text).unwrap_or(text).to_owned(),
        None => decimal::untag(&value.to_string()).into_owned(),
    }
}

fn words(text: impl Into<String>) -> SentencePart {
    SentencePart::new(PartKind::Text, text)
}

fn quoted(text: &str) -> SentencePart {
    let text = sanitize_text(&truncate::with_ellipsis(text, VALUE_CHARS_MAX));
    SentencePart::new(PartKind::Value, format!("“{}”", text.replace(QUOTES, "'")))
}
