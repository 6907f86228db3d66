//! Conservative heuristics that use a tool's name and inputs to detect whether it moves money, and whether a read
//! can send data to an external party. A reviewer confirms the results before signing.

use std::collections::{BTreeMap, VecDeque};

use compiler::schema::types;
use contracts::{
    manifest::{ActionDefinition, AmountPointer, DeclaredRisk, Effect, OPEN_WORLD},
    pointer::join,
};
use serde_json::Value;

/// The maximum depth of inspected input fields, and the maximum number of schemas visited per action.
const DEPTH_MAX: usize = 5;
const VISITS_MAX: usize = 20_000;

/// Words that indicate a payment even without an amount: a refund without one refunds everything.
const PAYMENT_WORDS: &str = "pay refund payout withdraw withdrawal topup";

/// Words that indicate a payment if the inputs contain an amount.
const PAYMENT_WORDS_WITH_AMOUNT: &str = "payment charge transfer capture authorize reauthorize purchase order \
                        checkout deposit donate donation debit credit transaction money fund";

/// Words for operations that have a price but move no money.
const PRICING_WORDS: &str =
    "price pricing plan product coupon quote estimate calculation template rate";

/// Words for operations that only read or annotate a payment.
const BOOKKEEPING_WORDS: &str = "get list search find update cancel delete";

/// Words in the name of an object that contains the amount of the whole operation.
const TOTAL_WORDS: &str = "amount money total payment";

const LOCATOR_WORDS: &str = "url uri href link endpoint host hostname domain website webhook";

/// Words that mark a field as a secret when they end its name. `token` is excluded, because most tokens are for
/// pagination.
const SECRET_FIELDS: &str = "secret password passphrase credential";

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
        objects(schema)
            .iter()
            .any(|it| it.fields.keys().any(is_secret))
    };
    is_secret_name(name) || has_field(&action.input) || has_field(&action.output)
}

fn is_secret_name(name: &str) -> bool {
    let name = words(name);
    has_any(&name, "token") || has_any(&name, SECRET_FIELDS)
}

/// Adjusts the proposed effect, labels and amount of an action. `name` is any string that identifies the tool, and
/// `open_world` is true if the tool declares that it contacts arbitrary external parties.
pub fn classify(name: &str, action: &mut ActionDefinition, open_world: bool) {
    let objects = objects(&action.input);
    if action.effect == Effect::Read {
        let mut fields = objects.iter().flat_map(|object| &object.fields);
        let has_locator = objects.iter().any(|object| object.has_locator_format)
            || fields.any(|(name, schemas)| is_locator(name, schemas));
        if open_world || has_locator {
            action.labels.insert(OPEN_WORLD.to_owned());
        }
        if is_secret_name(name) {
            action.labels.insert("secret".to_owned());
        }
        return;
    }
    let name = words(name);
    let is_payment = if objects.iter().any(|object| !amounts(object).is_empty()) {
        let has_currency = main_amounts(&objects).any(|amount| amount.currency.is_some());
        has_any(&name, PAYMENT_WORDS)
            || has_any(&name, PAYMENT_WORDS_WITH_AMOUNT)
            || (has_currency && !has_any(&name, PRICING_WORDS))
    } else {
        has_any(&name, PAYMENT_WORDS) && !has_any(&name, BOOKKEEPING_WORDS)
    };
    if !is_payment {
        return;
    }
    action.amount = total(&objects);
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

/// A value in the inputs, with every schema that describes each of its fields.
struct Object<'a> {
    pointer: String,
    is_in_list: bool,
    has_locator_format: bool,
    fields: BTreeMap<&'a str, Vec<&'a Value>>,
}

/// Returns the objects in the inputs, outermost first.
fn objects(root: &Value) -> Vec<Object<'_>> {
    let mut visits = VISITS_MAX;
    let mut found = Vec::new();
    let start = alternatives(root, root, &mut visits);
    let mut queue = VecDeque::from([(String::new(), 0, false, start)]);
    while let Some((pointer, depth, is_in_list, schemas)) = queue.pop_front() {
        let mut fields: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
        let mut items = Vec::new();
        for &schema in &schemas {
            let properties = schema.get("properties").and_then(Value::as_object);
            for (name, field) in properties.into_iter().flatten() {
                let described = alternatives(root, field, &mut visits);
                fields.entry(name).or_default().extend(described);
            }
            if let Some(item) = schema.get("items") {
                items.extend(alternatives(root, item, &mut visits));
            }
        }
        if depth < DEPTH_MAX {
            for (name, schemas) in &fields {
                queue.push_back((join(&pointer, name), depth + 1, is_in_list, schemas.clone()));
            }
            if !items.is_empty() {
                queue.push_back((join(&pointer, "0"), depth + 1, true, items));
            }
        }
        found.push(Object {
            pointer,
            is_in_list,
            has_locator_format: schemas.into_iter().any(has_locator_format),
            fields,
        });
    }
    found
}

/// Returns a schema and the schemas that it references or is composed of.
fn alternatives<'a>(root: &'a Value, schema: &'a Value, visits: &mut usize) -> Vec<&'a Value> {
    let mut found: Vec<&Value> = Vec::new();
    let mut pending = vec![schema];
    while *visits > 0
        && let Some(schema) = pending.pop()
    {
        *visits -= 1;
        if found.iter().any(|seen| std::ptr::eq(*seen, schema)) {
            continue;
        }
        found.push(schema);
        let reference = schema.get("$ref").and_then(Value::as_str);
        pending.extend(reference.and_then(|it| root.pointer(it.strip_prefix('#')?)));
        for keyword in ["allOf", "anyOf", "oneOf"] {
            let parts = schema.get(keyword).and_then(Value::as_array);
            pending.extend(parts.into_iter().flatten());
        }
    }
    found
}

fn has_locator_format(schema: &Value) -> bool {
    let format = schema.get("format").and_then(Value::as_str);
    format.is_some_and(|it| it.starts_with("ur") || it.starts_with("iri") || it == "hostname")
}

fn is_locator(name: &str, schemas: &[&Value]) -> bool {
    let mut kinds = schemas.iter().flat_map(|schema| types(schema)).peekable();
    let may_be_text = kinds.peek().is_none() || kinds.any(|it| matches!(it, "string" | "array"));
    let last = words(name).pop();
    may_be_text && has_any(last.as_slice(), LOCATOR_WORDS)
}

/// Returns the amount that an action moves, if exactly one field is a clear candidate. Choosing among several would
/// let a caller show policies a small amount while moving a large one.
fn total(objects: &[Object<'_>]) -> Option<AmountPointer> {
    let mut candidates = main_amounts(objects);
    let amount = candidates.next()?;
    let is_only = candidates.next().is_none();
    (is_only && amount.currency.is_some()).then_some(amount)
}

/// Returns the amounts at the top level of the inputs or their `body`, or in a top-level object such as `amount`.
fn main_amounts<'a>(objects: &'a [Object<'_>]) -> impl Iterator<Item = AmountPointer> + 'a {
    let is_main = |object: &&Object<'_>| {
        let path = object.pointer.strip_prefix("/body");
        let path = words(path.unwrap_or(&object.pointer));
        let names_total = |word| has_any(std::slice::from_ref(word), TOTAL_WORDS);
        !object.is_in_list && path.iter().all(names_total)
    };
    objects.iter().filter(is_main).flat_map(amounts)
}

/// Returns the fields of an object that contain an amount. `currency` is `None` if the object has no currency
/// field.
fn amounts(object: &Object<'_>) -> Vec<AmountPointer> {
    let currency = object.fields.keys().find(|name| {
        matches!(
            words(name).concat().as_str(),
            "currency" | "currencycode" | "currencyisocode"
        )
    });
    let mut currencies = currency
        .and_then(|name| object.fields.get(name))
        .into_iter()
        .flatten();
    let default_currency = currencies.find_map(|schema| schema.get("default")?.as_str());
    let default_currency =
        default_currency.filter(|it| it.len() == 3 && it.chars().all(|c| c.is_ascii_alphabetic()));
    let candidates = object.fields.iter().filter_map(|(name, schemas)| {
        let name_words = words(name);
        let is_amount = match name_words.concat().as_str() {
            "amount" | "amountcents" | "amountincents" | "amountminor" | "amounttocapture"
            | "totalamount" | "chargeamount" => true,
            "value" | "total" | "minor" | "cents" | "sum" => currency.is_some(),
            _ => false,
        };
        let kinds: Vec<&str> = schemas.iter().flat_map(|schema| types(schema)).collect();
        let is_scalar = ["integer", "number", "string"].map(|kind| kinds.contains(&kind));
        if !is_amount || !is_scalar.contains(&true) {
            return None;
        }
        let descriptions = schemas.iter().filter_map(|it| it.get("description"));
        let descriptions = descriptions.filter_map(Value::as_str).flat_map(words);
        let hints: Vec<String> = name_words.into_iter().chain(descriptions).collect();
        let is_minor = match is_scalar {
            [true, _, _] => has_any(&hints, "cent minor") || !has_any(&hints, "dollar euro major"),
            [false, true, _] => has_any(&hints, "cent minor"),
            [false, false, _] => false,
        };
        let pointer = join(&object.pointer, name);
        Some(AmountPointer {
            minor: is_minor.then(|| pointer.clone()),
            decimal: (!is_minor).then_some(pointer),
            currency: currency.map(|name| join(&object.pointer, name)),
            default_currency: default_currency.map(str::to_ascii_uppercase),
        })
    });
    candidates.collect()
}

/// Returns whether any of the words, singular or plural, is in a space-separated list.
fn has_any(words: &[String], list: &str) -> bool {
    words.iter().any(|word| {
        let singular = word.strip_suffix('s').unwrap_or(word);
        list.split(' ').any(|listed| listed == singular)
    })
}

/// Splits a camel-case name, snake-case name or path into lowercase words.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower = false;
    for c in name.chars() {
        if c.is_uppercase() && follows_lower {
            spaced.push(' ');
        }
        follows_lower = c.is_lowercase();
        spaced.push(if c.is_alphabetic() { c } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}
