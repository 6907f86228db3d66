//! Conservative heuristics that use a tool's name, summary and inputs to detect whether it moves money or deletes data,
//! and whether a read can send data to an external party. A reviewer confirms the results before signing.

use contracts::manifest::{ActionDefinition, DeclaredRisk, Effect, OPEN_WORLD};
use skills::{
    meaning::{SECRET_FIELDS, is_locator},
    shape::Shape,
    words::{has_any, is_listed, summary, words},
};

use super::{amounts, purpose::Purpose, targets::propose_targets, vocabulary::DELETING_VERBS};

/// Words that indicate a payment even without an amount: a refund without one refunds everything.
const PAYMENT_WORDS: &str =
    "pay refund payout withdraw withdrawal topup reversal disburse disbursement reimburse";

/// Words that indicate a payment if the inputs contain an amount.
const PAYMENT_WORDS_WITH_AMOUNT: &str = "payment charge transfer capture authorize reauthorize purchase order \
                        checkout deposit donate donation debit credit transaction money fund overpayment prepayment";

/// Verbs that move money if their object is one of `PAYMENT_NOUNS`.
const SETTLING_VERBS: &str = "capture complete reverse void settle execute";
const STARTING_VERBS: &str =
    "create issue request confirm send make initiate submit approve process transfer";
const PAYMENT_NOUNS: &str =
    "payment charge transaction authorization refund payout withdrawal reversal money fund";

/// The words that end the object of a verb.
const PREPOSITIONS: &str = "for to from of on in by with using and or that";

/// Words for operations that have a price but move no money.
const PRICING_WORDS: &str =
    "price pricing plan product coupon quote estimate calculate calculation template rate";

/// Words for operations that only read or annotate a payment.
const BOOKKEEPING_WORDS: &str = "get list search find update cancel delete";

const BULK_WORDS: &str = "bulk batch all many multiple";

/// Words for operations that are about a deletion without performing it.
const NOT_DELETING_WORDS: &str = "get list search find check preview cancel undo restore";

/// Returns whether the names of an action or its fields suggest a secret among its inputs or in its result.
pub fn may_handle_secrets(name: &str, action: &ActionDefinition) -> bool {
    let is_secret = |field: &&str| {
        let words = words(field);
        has_any(
            words.last().map_or(&[], std::slice::from_ref),
            SECRET_FIELDS,
        ) || words.concat().starts_with("authorizationheader")
    };
    let has_field = |schema| {
        let outline = Shape::of(schema).outline();
        outline.iter().any(|(name, _)| is_secret(name))
    };
    is_secret_name(name) || has_field(&action.input) || has_field(&action.output)
}

pub fn is_secret_name(name: &str) -> bool {
    let name = words(name);
    has_any(&name, "token") || has_any(&name, SECRET_FIELDS)
}

/// Adjusts the proposed effect, labels and amount of an action. `name` is any string that identifies the tool, and
/// `open_world` is true if the tool declares that it contacts arbitrary external parties.
pub fn classify(name: &str, action: &mut ActionDefinition, open_world: bool) {
    let outline = Shape::of(&action.input).outline();
    if action.effect == Effect::Read {
        if open_world || outline.iter().any(|(name, field)| is_locator(name, field)) {
            action.labels.insert(OPEN_WORLD.to_owned());
        }
        if is_secret_name(name) {
            action.labels.insert("secret".to_owned());
        }
        return;
    }
    let has_amount = outline
        .iter()
        .any(|(_, object)| amounts::has_amount(object));
    let name = words(name);
    let summary = summary(action.description.as_deref().unwrap_or_default());
    if action.effect == Effect::External && deletes(&name, &summary) {
        action.effect = Effect::Irreversible;
        action.risk = DeclaredRisk::High;
        action.labels.insert(OPEN_WORLD.to_owned());
    }
    let amount = has_amount
        .then(|| amounts::propose(&action.input))
        .flatten();
    let is_payment = if has_amount {
        let has_currency = amount.as_ref().is_some_and(|it| it.currency.is_some());
        has_any(&name, PAYMENT_WORDS)
            || has_any(&name, PAYMENT_WORDS_WITH_AMOUNT)
            || (has_currency && !has_any(&name, PRICING_WORDS))
    } else {
        let settles = has_any(&name, SETTLING_VERBS) && has_any(&name, PAYMENT_NOUNS);
        (settles || has_any(&name, PAYMENT_WORDS)) && !has_any(&name, BOOKKEEPING_WORDS)
    };
    if !is_payment && !describes_payment(&summary) {
        return;
    }
    action.amount = amount;
    action.risk = action.risk.max(DeclaredRisk::Medium);
    // An action has only one effect. If it is also irreversible or external, add a label so that the policy rules
    // for both effects apply. Avoid the label `external`, which would require approval for every payment
    // regardless of budgets.
    match action.effect {
        Effect::Irreversible => drop(action.labels.insert("money".to_owned())),
        Effect::External => drop(action.labels.insert(OPEN_WORLD.to_owned())),
        Effect::Read | Effect::Write | Effect::Money => {}
    }
    action.effect = action.effect.max(Effect::Money);
}

/// Adds the targets and labels that decide whether a task can run a classified action without approval.
pub fn protect(name: &str, action: &mut ActionDefinition) {
    if action.effect != Effect::Read {
        for label in Purpose::of(name, action).labels() {
            action.labels.insert(label);
            action.risk = action.risk.max(DeclaredRisk::Medium);
        }
    }
    action.targets = propose_targets(name, action);
}

/// Returns whether a summary is like "Refund or cancel an order" or "Request a grant payout", but not like "Create a
/// payment token".
fn describes_payment(summary: &[String]) -> bool {
    let Some((verb, rest)) = summary.split_first() else {
        return false;
    };
    let object = rest
        .iter()
        .take_while(|word| !is_listed(word, PREPOSITIONS));
    let is_about_money = object
        .last()
        .is_some_and(|noun| is_listed(noun, PAYMENT_NOUNS));
    let is_moving = is_listed(verb, SETTLING_VERBS) || is_listed(verb, STARTING_VERBS);
    is_listed(verb, PAYMENT_WORDS) || (is_moving && is_about_money)
}

/// Returns whether a name or a summary describes a deletion. Removing one thing, such as a label, is often reversible,
/// so `remove` counts only in bulk.
fn deletes(name: &[String], summary: &[String]) -> bool {
    let is_deletion = |verbs: &[String], all: &[String]| {
        has_any(verbs, DELETING_VERBS) || (has_any(verbs, "remove") && has_any(all, BULK_WORDS))
    };
    let is_adverb = |word: &&String| word.ends_with("ly") || is_listed(word, BULK_WORDS);
    let verb = summary.iter().find(|word| !is_adverb(word));
    (is_deletion(name, name) && !has_any(name, NOT_DELETING_WORDS))
        || verb.is_some_and(|verb| is_deletion(std::slice::from_ref(verb), summary))
}
