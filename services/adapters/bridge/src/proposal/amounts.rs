//! Proposes the `amount` of a payment from its input schema.
//!
//! Every field that may hold money is accounted for. One is the main amount, those that clearly add to it are in
//! `plus`, and all others are in `unknownIf`. A caller therefore cannot show policy a small amount while moving a
//! large one through a field that the schema lists.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    manifest::{AddedAmount, AmountPointer},
    pointer::join,
    wording::NO_CURRENCY,
};
use serde_json::Value;
use skills::{
    shape::Shape,
    words::{has_any, is_listed, words},
};

use super::named_currency;

/// The maximum nesting of the main amount, and the maximum number of schemas inspected for other money fields.
const MAIN_DEPTH_MAX: usize = 3;
const VISITS_MAX: usize = 50_000;

/// The names of a field that holds an amount, without separators. Those in the second list need a currency field
/// next to them.
const AMOUNT_NAMES: &str = "amount amountcents amountincents amountminor amounttocapture totalamount chargeamount \
                            lineamount";
const AMOUNT_NAMES_WITH_CURRENCY: &str = "value total minor cents sum";

const CURRENCY_NAMES: &str = "currency currencycode currencyisocode isocurrencycode";

/// Words in the name of an object that is the amount of the whole operation.
const TOTAL_WORDS: &str = "amount money total payment";

/// Words in the names of the objects and arrays that lead to the main amount. An amount elsewhere, such as in a
/// mandate, may not be what the call moves.
const CONTAINER_WORDS: &str = "body amount money total payment refund payout transfer transaction checkout charge \
                               purchase order unit item line row entry entries batch bank allocation credit note \
                               recipient";

/// Words for money that is paid on top of the main amount.
const ADDITION_WORDS: &str = "tip gratuity surcharge cashback";
const ADDITION_PHRASES: [&str; 2] = ["in addition to", "on top of"];
const RATIO_WORDS: &str = "percent percentage pct rate bps";

/// Words in the name of any field that may change the total.
const MONEY_WORDS: &str = "amount money total subtotal price fee cost cent tip gratuity surcharge cashback tax \
                           discount commission quantity";

/// The last words in the names of fields that hold no money. A number with any other name may.
const OTHER_WORDS: &str = "id ref reference code number key type name status version index page at date time \
                           timestamp year month day hour minute second ms expiry timeout ttl duration start end \
                           latitude longitude zip country length order invoice account customer user recipient \
                           payee payer to from";

/// The location of an amount in an object.
#[derive(Clone)]
struct Located {
    pointer: String,
    is_minor: bool,
    currency: Option<Currency>,
    /// The code in the field's name, title or description.
    named_currency: Option<&'static str>,
}

#[derive(Clone)]
struct Currency {
    pointer: String,
    default: Option<String>,
}

/// A field that could be the main amount.
struct Candidate<'a> {
    located: Located,
    /// The object that contains the field, with its pointer.
    owner: (String, Shape<'a>),
    rank: Rank,
}

/// The candidate with the smallest rank is the main amount.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The number of objects, other than array items, between the body and the field.
    objects: usize,
    /// Whether the field is optional and its object has a total, which a server computes from the items.
    is_computed: bool,
    arrays: usize,
    is_not_a_line: bool,
    is_optional: bool,
    name_length: usize,
}

/// Returns the proposed amount, or `None` if no field is clearly the main amount.
pub fn propose(input: &Value) -> Option<AmountPointer> {
    let root = Shape::of(input);
    let mut candidates = Vec::new();
    find_candidates(("", &root), None, Rank::default(), &mut candidates);
    let main = candidates.into_iter().min_by_key(|it| it.rank)?;
    let plus = additions(&main);
    let Located {
        pointer,
        is_minor,
        currency,
        named_currency,
    } = main.located;
    let mut amount = AmountPointer {
        minor: is_minor.then(|| pointer.clone()),
        decimal: (!is_minor).then_some(pointer),
        default_currency: match &currency {
            Some(field) => field.default.clone(),
            None => Some(named_currency.unwrap_or(NO_CURRENCY).to_owned()),
        },
        currency: currency.map(|it| it.pointer),
        plus,
        unknown_if: BTreeSet::new(),
    };
    amount.unknown_if = other_money_fields(root, &amount)?;
    Some(amount)
}

/// Returns whether an object has a field that holds an amount.
pub fn has_amount(object: &Shape<'_>) -> bool {
    let fields = object.fields();
    let currency = currency_of("", &fields);
    fields
        .iter()
        .any(|(name, field)| is_amount(name, field, currency.is_some()))
}

fn find_candidates<'a>(
    (pointer, object): (&str, &Shape<'a>),
    inherited: Option<&Currency>,
    rank: Rank,
    found: &mut Vec<Candidate<'a>>,
) {
    if rank.objects + rank.arrays > MAIN_DEPTH_MAX {
        return;
    }
    if let Some(items) = object.items() {
        let rank = Rank {
            arrays: rank.arrays + 1,
            ..rank
        };
        find_candidates(
            (&join(pointer, AmountPointer::EACH), &items),
            inherited,
            rank,
            found,
        );
    }
    let fields = object.fields();
    let own = currency_of(pointer, &fields);
    let currency = own.as_ref().or(inherited);
    let has_total = fields.keys().any(|name| has_any(&words(name), "total"));
    for (name, field) in &fields {
        if field.keyword("readOnly").any(|it| it == true) {
            continue;
        }
        let name_words = words(name);
        let all_in = |list| name_words.iter().all(|word| is_listed(word, list));
        let located = if is_amount(name, field, own.is_some()) {
            Some(locate_scalar(pointer, name, field, currency))
        } else if all_in(TOTAL_WORDS) && is_money_object(field) {
            locate_object(&join(pointer, name), field)
        } else {
            None
        };
        if let Some(located) = located {
            let is_optional = !object.requires(name);
            let rank = Rank {
                is_computed: has_total && is_optional,
                is_not_a_line: !has_any(&name_words, "line"),
                is_optional,
                name_length: name.len(),
                ..rank
            };
            let owner = (pointer.to_owned(), object.clone());
            found.push(Candidate {
                located,
                owner,
                rank,
            });
        } else if all_in(CONTAINER_WORDS) {
            let is_wrapper = (pointer.is_empty() && *name == "body") || field.items().is_some();
            let rank = Rank {
                objects: rank.objects + usize::from(!is_wrapper),
                ..rank
            };
            find_candidates((&join(pointer, name), field), currency, rank, found);
        }
    }
}

/// Returns the fields next to the main amount that clearly add to it.
fn additions(main: &Candidate<'_>) -> Vec<AddedAmount> {
    let (pointer, owner) = &main.owner;
    let mut added = Vec::new();
    for (name, field) in owner.fields() {
        let name_words = words(name);
        let at = join(pointer, name);
        let is_main = format!("{}/", main.located.pointer).starts_with(&format!("{at}/"));
        let mut descriptions = field.keyword("description").filter_map(Value::as_str);
        let is_described = has_any(&name_words, MONEY_WORDS)
            && descriptions.any(|text| ADDITION_PHRASES.iter().any(|it| text.contains(it)));
        let is_addition = has_any(&name_words, ADDITION_WORDS) || is_described;
        if is_main
            || !is_addition
            || has_any(&name_words, RATIO_WORDS)
            || !may_hold_money(name, &field)
        {
            continue;
        }
        let located = if is_money_object(&field) {
            locate_object(&at, &field)
        } else {
            is_scalar(&field).then(|| locate_scalar(pointer, name, &field, None))
        };
        // A unit that differs from the main amount's is more likely a wrong guess than a fact.
        let is_alike = |it: &Located| {
            it.is_minor == main.located.is_minor
                && (named_currency::in_name(name))
                    .is_none_or(|it| Some(it) == main.located.named_currency)
        };
        if let Some(located) = located.filter(is_alike) {
            added.push(AddedAmount {
                minor: located.is_minor.then(|| located.pointer.clone()),
                decimal: (!located.is_minor).then_some(located.pointer),
                currency: located.currency.map(|it| it.pointer),
            });
        }
    }
    added
}

/// Returns the names of all fields, at any depth, that may hold money and that `amount` does not count. Returns `None`
/// if the schema is too large to inspect.
fn other_money_fields(root: Shape<'_>, amount: &AmountPointer) -> Option<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    let mut seen = BTreeSet::new();
    let mut rest = vec![(String::new(), "", root)];
    while let Some((pointer, name, shape)) = rest.pop() {
        if amount.pointers().any(|counted| *counted == pointer) {
            continue;
        }
        let prefix = format!("{pointer}/");
        if !amount
            .pointers()
            .any(|counted| counted.starts_with(&prefix))
        {
            if may_hold_money(name, &shape) {
                names.insert(name.to_owned());
                continue;
            }
            if !seen.insert((name, shape.identity())) {
                continue;
            }
            if seen.len() > VISITS_MAX {
                return None;
            }
        }
        let fields = shape.fields().into_iter();
        rest.extend(fields.map(|(name, field)| (join(&pointer, name), name, field)));
        rest.extend(
            shape
                .items()
                .map(|it| (join(&pointer, AmountPointer::EACH), name, it)),
        );
        rest.extend(shape.entries().map(|it| (join(&pointer, ""), name, it)));
    }
    Some(names)
}

fn may_hold_money(name: &str, field: &Shape<'_>) -> bool {
    let name = words(name);
    let kinds = field.types();
    let is_named = has_any(&name, MONEY_WORDS);
    let is_other = name.last().is_some_and(|last| is_listed(last, OTHER_WORDS));
    if kinds.contains(&"integer") || kinds.contains(&"number") {
        return !is_other || (is_named && !has_any(&name, "id"));
    }
    let is_choice = field.keyword("enum").count() >= kinds.len().max(1);
    let is_text = kinds.is_empty() || kinds.contains(&"string");
    is_money_object(field)
        || (is_named && !is_other && is_text && !is_choice && field.fields().is_empty())
}

fn is_scalar(field: &Shape<'_>) -> bool {
    let kinds = field.types();
    ["integer", "number", "string"]
        .iter()
        .any(|kind| kinds.contains(kind))
}

fn is_amount(name: &str, field: &Shape<'_>, has_currency: bool) -> bool {
    let name = named_currency::other_words(name).concat();
    let is_in = |list: &str| list.split(' ').any(|it| it == name);
    (is_in(AMOUNT_NAMES) || (has_currency && is_in(AMOUNT_NAMES_WITH_CURRENCY))) && is_scalar(field)
}

/// Returns whether an object consists of an amount and its currency.
fn is_money_object(object: &Shape<'_>) -> bool {
    object.fields().len() == 2 && locate_object("", object).is_some()
}

fn locate_object(pointer: &str, object: &Shape<'_>) -> Option<Located> {
    let fields = object.fields();
    let currency = currency_of(pointer, &fields)?;
    let (name, field) = fields
        .iter()
        .find(|(name, field)| is_amount(name, field, true))?;
    Some(locate_scalar(pointer, name, field, Some(&currency)))
}

/// Locates a field and guesses its unit: an integer is in minor units, unless its name or description says otherwise.
fn locate_scalar(
    owner: &str,
    name: &str,
    field: &Shape<'_>,
    currency: Option<&Currency>,
) -> Located {
    let descriptions = field.keyword("description").filter_map(Value::as_str);
    let hints: Vec<String> = descriptions.chain([name]).flat_map(words).collect();
    let kinds = field.types();
    // `amount_usd` is in dollars, whatever a currency field next to it means.
    let currency = match named_currency::in_name(name) {
        Some(_) => None,
        None => currency.cloned(),
    };
    let named_currency = named_currency::of(name, field);
    let is_minor = if kinds.contains(&"integer") && currency.is_none() && named_currency.is_some() {
        has_any(&hints, "cent minor smallest pence")
    } else if kinds.contains(&"integer") {
        has_any(&hints, "cent minor") || !has_any(&hints, "dollar euro major")
    } else {
        kinds.contains(&"number") && has_any(&hints, "cent minor")
    };
    Located {
        pointer: join(owner, name),
        is_minor,
        currency,
        named_currency,
    }
}

fn currency_of(owner: &str, fields: &BTreeMap<&str, Shape<'_>>) -> Option<Currency> {
    let is_currency = |name: &str| {
        CURRENCY_NAMES
            .split(' ')
            .any(|it| it == words(name).concat())
    };
    let (name, field) = fields.iter().find(|(name, _)| is_currency(name))?;
    let is_code = |it: &&str| it.len() == 3 && it.chars().all(|c| c.is_ascii_alphabetic());
    let default = field
        .keyword("default")
        .find_map(Value::as_str)
        .filter(is_code);
    Some(Currency {
        pointer: join(owner, name),
        default: default.map(str::to_ascii_uppercase),
    })
}
