//! When two calls have the same or a similar effect, and which calls may be repeated. Tasks and the warnings for
//! approvers both use these definitions.
//!
//! * Two calls have the **same** effect if they have the same action and inputs. An input that is null or has its
//!   default counts as omitted.
//! * Two calls have a **similar** effect if they differ only in the spelling of their targets, or if they are payments
//!   of one action with the same amount and payees. A model or a spreadsheet may reword everything else.
//!
//! A match only warns or requires approval, so the comparison is generous. It must never merge calls, choose an
//! idempotency key or make a value trusted. Those compare exactly.

use std::borrow::Cow;

use compiler::{rules::Rules, schema::omitted_defaults};
use contracts::{
    canonical::Digest,
    facts::{Amount, StepFacts, facts_digest},
    ids::{ValueKind, WorkspaceId},
    manifest::{ActionDefinition, AmountPointer, Effect},
    pointer,
    task::TaskSettings,
};
use domain::{
    catalogue::Catalogue,
    task::{call::SensitiveValue, is_iban, values},
};
use serde_json::Value;
use unicode_normalization::UnicodeNormalization as _;

use crate::{
    amount,
    tasks::sensitive::{self, Marks},
};

/// What a call does, as far as repeating it is concerned.
#[derive(Debug, Clone, Copy)]
pub struct Purpose {
    /// `None` if the action is not installed.
    pub effect: Option<Effect>,
    pub is_compensation: bool,
    /// Whether an in-process call was authorized with `repeat`, which its program sets and its model cannot.
    pub allows_repeat: bool,
}

/// Returns whether a call may run while another one with the same effect is running or has an unknown outcome.
pub fn is_repeatable(purpose: Purpose) -> bool {
    purpose.effect == Some(Effect::Read) || purpose.is_compensation || purpose.allows_repeat
}

/// The action of a step, as its manifest and the policy bundle describe it.
pub struct Action<'a> {
    step: &'a StepFacts,
    /// The pinned and the current definition. The stricter one applies.
    pub(crate) versions: Vec<&'a ActionDefinition>,
    settings: Option<&'a TaskSettings>,
}

/// An input that selects a target, with a value that all of its spellings share.
struct Target {
    at: String,
    value: Value,
    is_payee: bool,
}

impl<'a> Action<'a> {
    pub fn of(
        step: &'a StepFacts,
        workspace: &WorkspaceId,
        catalogue: &'a Catalogue,
        settings: Option<&'a TaskSettings>,
    ) -> Self {
        let pinned = catalogue.action(workspace, &step.uses, &step.action);
        let current = catalogue.successor(workspace, &step.uses, &step.action);
        Self {
            step,
            versions: pinned.map(|it| it.1).into_iter().chain(current).collect(),
            settings,
        }
    }

    /// Returns the digest that all calls with the same effect share.
    pub fn same_key(&self, inputs: &Value) -> Digest {
        let mut stated = self.without_defaults(inputs);
        remove_nulls(&mut stated);
        facts_digest(&((&self.step.uses.key, &self.step.action), stated))
    }

    /// Returns the digest that all calls with a similar effect share. Without `amount`, it is read from the inputs.
    pub fn similar_key(&self, rules: Rules, inputs: &Value, amount: Option<&Amount>) -> Digest {
        let action = (&self.step.uses.key, &self.step.action);
        let complete = self.with_defaults(inputs);
        let mut stated = self.without_defaults(inputs);
        let sensitive = self
            .sensitive_values(&complete, Marks::Proposed)
            .unwrap_or_default();
        let mut targets = replace_targets(rules, &sensitive, &mut stated);
        if rules.recognize_similar_effects() {
            remove_nulls(&mut stated);
        }
        if rules.guard_repeats() {
            normalize_text(&mut stated, self.step.moves_money());
        }
        if !self.step.moves_money() {
            return facts_digest(&(action, stated));
        }
        if rules.recognize_similar_effects() {
            if targets.iter().any(|it| it.is_payee) {
                targets.retain(|it| it.is_payee);
            } else if targets.is_empty() {
                replace_ibans(&mut stated, "", &mut targets);
            }
        }
        let payees: Vec<_> = targets.iter().map(|it| (&it.at, &it.value)).collect();
        match amount.cloned().or_else(|| self.amount(rules, &complete)) {
            Some(amount) if !payees.is_empty() => facts_digest(&(action, amount, payees)),
            // The total stands for its parts, so that it matches however it is divided.
            Some(amount) if rules.recognize_similar_effects() => {
                let declared = self.versions.iter().filter_map(|it| it.amount.as_ref());
                for part in declared.flat_map(AmountPointer::pointers) {
                    let tokens: Vec<_> = pointer::tokens(part).collect();
                    remove_selected(&mut stated, &tokens);
                }
                facts_digest(&(action, amount, stated))
            }
            Some(_) | None => facts_digest(&(action, stated)),
        }
    }

    /// Returns the values that select the call's targets, or `None` if nothing marks the action's inputs.
    pub(crate) fn sensitive_values(
        &self,
        inputs: &Value,
        marks: Marks,
    ) -> Option<Vec<SensitiveValue>> {
        let unmarked = TaskSettings::default();
        let in_bundle = &self.settings.unwrap_or(&unmarked).sensitive_inputs;
        sensitive::values((&self.versions, marks), in_bundle, self.step, inputs)
    }

    /// Returns the inputs as a tool that applies its schema's defaults sees them.
    pub(crate) fn with_defaults<'i>(&self, inputs: &'i Value) -> Cow<'i, Value> {
        let mut complete = Cow::Borrowed(inputs);
        for (name, default) in omitted_defaults(self.schema(), inputs) {
            if let Some(fields) = complete.to_mut().as_object_mut() {
                fields.insert(name.clone(), default.clone());
            }
        }
        complete
    }

    fn without_defaults(&self, inputs: &Value) -> Value {
        let mut stated = self.with_defaults(inputs).into_owned();
        remove_defaults(&mut stated, self.schema());
        stated
    }

    fn amount(&self, rules: Rules, inputs: &Value) -> Option<Amount> {
        // A fee that policy cannot count must not hide that the payment itself is repeated.
        let counted = AmountPointer {
            unknown_if: [].into(),
            ..self.versions.first()?.amount.clone()?
        };
        amount::extract(rules, &counted, inputs).amount
    }

    pub(crate) fn schema(&self) -> &Value {
        self.versions.first().map_or(&Value::Null, |it| &it.input)
    }
}

/// Replaces each target in `inputs` with a fingerprint of its normal form, and returns the targets.
fn replace_targets(rules: Rules, sensitive: &[SensitiveValue], inputs: &mut Value) -> Vec<Target> {
    let mut targets = Vec::new();
    for value in sensitive.iter().filter(|it| it.kind.base() != "links") {
        let Some(input) = inputs.pointer_mut(&value.at) else {
            continue;
        };
        if let Some(text) = &value.text {
            let text = if rules.recognize_similar_effects() {
                normalize(&value.kind, text)
            } else {
                text.clone()
            };
            *input = values::exact(&value.kind, &text).to_string().into();
        }
        targets.push(Target {
            at: value.at.clone(),
            value: input.clone(),
            is_payee: matches!(value.kind.base(), "account" | "recipient"),
        });
    }
    targets
}

/// Replaces the strings that are IBANs with their normal form, and adds them to `targets`. Their check digits identify
/// them even if nothing marks the action's inputs.
fn replace_ibans(value: &mut Value, at: &str, targets: &mut Vec<Target>) {
    /// The longest IBAN has 34 characters, plus separators.
    const IBAN_BYTES_MAX: usize = 128;
    match value {
        Value::String(text) if text.len() <= IBAN_BYTES_MAX => {
            let account = normalize_account(text);
            let has_country = matches!(
                account.as_bytes(),
                [b'A'..=b'Z', b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', ..]
            );
            if has_country && is_iban(&account) {
                *text = account;
                targets.push(Target {
                    at: at.to_owned(),
                    value: value.clone(),
                    is_payee: true,
                });
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                replace_ibans(item, &format!("{at}/{index}"), targets);
            }
        }
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.iter_mut().collect();
            fields.sort_by(|one, other| one.0.cmp(other.0));
            for (name, field) in fields {
                replace_ibans(field, &pointer::join(at, name), targets);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Removes the differences in spelling that a bank or a mail server is likely to ignore.
fn normalize(kind: &ValueKind, text: &str) -> String {
    match kind.base() {
        "recipient" if text.contains('@') => {
            let named = text.trim().strip_suffix('>');
            let address = named.and_then(|it| it.rsplit_once('<'));
            let address = address.map_or(text, |it| it.1);
            address.trim().nfkc().flat_map(char::to_lowercase).collect()
        }
        // Other recipients are phone numbers, channels and user names.
        "recipient" | "account" => normalize_account(text),
        _ => text.to_owned(),
    }
}

pub fn normalize_account(text: &str) -> String {
    let characters = text.nfkc().filter(|it| it.is_alphanumeric());
    let account: String = characters.flat_map(char::to_uppercase).collect();
    match account.strip_prefix("IBAN") {
        Some(number) if is_iban(number) => number.to_owned(),
        Some(_) | None => account,
    }
}

/// Trims each string. Also removes a payment's remarks, which a model rewords when it tries again.
fn normalize_text(value: &mut Value, is_payment: bool) {
    const REMARKS: [&str; 9] = [
        "comment",
        "description",
        "memo",
        "message",
        "narrative",
        "note",
        "purpose",
        "reason",
        "remark",
    ];
    match value {
        Value::String(text) if text.trim().len() < text.len() => *text = text.trim().to_owned(),
        Value::Array(items) => {
            for item in items {
                normalize_text(item, is_payment);
            }
        }
        Value::Object(fields) => fields.retain(|name, field| {
            normalize_text(field, is_payment);
            let name = name.to_ascii_lowercase();
            let is_remark = REMARKS
                .iter()
                .any(|it| name.trim_end_matches('s').ends_with(it));
            !(is_payment && is_remark && field.is_string())
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Removes the fields that are null, at any depth.
fn remove_nulls(value: &mut Value) {
    value
        .as_array_mut()
        .into_iter()
        .flatten()
        .for_each(remove_nulls);
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| !field.is_null());
        fields.values_mut().for_each(remove_nulls);
    }
}

/// Removes the fields that the tokens of an amount's pointer select, and the objects that this leaves empty.
fn remove_selected(value: &mut Value, tokens: &[String]) {
    let Some((token, rest)) = tokens.split_first() else {
        return;
    };
    if token == AmountPointer::EACH {
        for item in value.as_array_mut().into_iter().flatten() {
            remove_selected(item, rest);
        }
    }
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    let Some(field) = fields.get_mut(token) else {
        return;
    };
    remove_selected(field, rest);
    if rest.is_empty() || field.as_object().is_some_and(serde_json::Map::is_empty) {
        fields.shift_remove(token);
    }
}

/// Removes the fields that are null or have their default value. References in the schema are not followed.
fn remove_defaults(value: &mut Value, schema: &Value) {
    if let Some((fields, schemas)) = value.as_object_mut().zip(schema.get("properties")) {
        fields.retain(|name, field| {
            let schema = schemas.get(name).unwrap_or(&Value::Null);
            let is_default = field == schema.get("default").unwrap_or(&Value::Null);
            remove_defaults(field, schema);
            !is_default
        });
    } else if let Some((items, schema)) = value.as_array_mut().zip(schema.get("items")) {
        for item in items {
            remove_defaults(item, schema);
        }
    }
}
