//! Derives a summary template from an action's name and inputs, such as `Refund {amount} to {account}`.
//!
//! Only inputs that select what a call acts on are used. Free text, such as a reason or a message, is the requester's own
//! account of the call.

use contracts::{
    manifest::{ActionDefinition, Effect},
    template::{self, Template},
    wording::words,
};
use serde_json::Value;

use crate::title::PREPOSITIONS;

/// How many objects deep inputs are searched. An imported HTTP API has most of them in `body`.
const DEPTH_MAX: usize = 2;
const INPUTS_MAX: usize = 256;
const PHRASE_WORDS_MAX: usize = 8;

/// What an input means to a reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Command,
    Source,
    Destination,
    Recipient,
    Account,
    Holder,
    Invoice,
    Location,
    Query,
    Name,
    Id,
}

const ROLES: [(Role, &str); 10] = [
    (Role::Command, "command cmd sql statement script"),
    (Role::Source, "source src oldpath"),
    (Role::Destination, "destination dest dst newpath"),
    (
        Role::Recipient,
        "to recipient recipients payee beneficiary receiver channel",
    ),
    (Role::Account, "account iban accountnumber customer email"),
    (
        Role::Location,
        "path paths filepath file files filename url uri directory folder repository repo branch table",
    ),
    (Role::Query, "query q pattern"),
    (
        Role::Holder,
        "supplier suppliername vendor vendorname payeename recipientname accountholder",
    ),
    (Role::Invoice, "invoice invoicenumber invoiceno invoiceid"),
    (Role::Name, "name key order ticket"),
];

/// Names of tools that say no more than "run".
const RUNNING_WORDS: &str = "shell bash sh exec execute run command terminal query sql";

const PAYING_VERBS: &str = "pay refund charge reimburse credit debit tip";

struct Input {
    /// As written in a placeholder.
    name: String,
    role: Role,
}

/// Returns the template for an action. `phrase` is its name, or a few words that start with a verb.
pub fn template(phrase: &str, action: &ActionDefinition) -> String {
    let mut words = words(phrase);
    words.retain(|it| !is_listed(it, "a an the"));
    words.truncate(PHRASE_WORDS_MAX);
    // The amount follows the object of the verb: `Send payment of 5.00 EUR`.
    let preposition = words
        .iter()
        .position(|it| PREPOSITIONS.contains(&it.as_str()));
    if action.amount.is_some()
        && let Some(end @ 1..) = preposition
    {
        words.truncate(end);
    }
    let inputs = inputs(action);
    let find = |role| inputs.iter().find(|it| it.role == role);
    let phrase = capitalize(&words.join(" "));
    let is_payment = action.amount.is_some() || action.effect == Effect::Money;
    let mut text = phrase.clone();
    if action.amount.is_some() {
        // `Pay supplier 5.00 EUR`, but `Create payout of 5.00 EUR`.
        let is_paying = words.first().is_some_and(|it| is_listed(it, PAYING_VERBS));
        text.push_str(if words.len() > 1 && !is_paying {
            " of {amount}"
        } else {
            " {amount}"
        });
    }
    let mut payee = find(Role::Recipient);
    if is_payment {
        payee = payee.or(find(Role::Account)).or(find(Role::Destination));
    }
    if !is_payment && let Some(command) = find(Role::Command) {
        if words.iter().all(|it| is_listed(it, RUNNING_WORDS)) {
            "Run".clone_into(&mut text);
        }
        text.extend([" `{", &command.name, "}`"]);
    } else if action.effect != Effect::Read
        && let Some(payee) = payee
    {
        text.extend([" to {", &payee.name, "}"]);
        if is_payment {
            text.push_str(&payment_details(&inputs));
        }
    } else if let Some((source, destination)) = find(Role::Source).zip(find(Role::Destination)) {
        text.extend([" {", &source.name, "} to {", &destination.name, "}"]);
    } else {
        let roles = [
            Role::Location,
            Role::Name,
            Role::Invoice,
            Role::Id,
            Role::Holder,
            Role::Account,
            Role::Recipient,
        ];
        let object = roles.into_iter().find_map(find);
        if let Some(query) = find(Role::Query) {
            text.extend([" for {", &query.name, "}"]);
            text.extend(object.map(|it| format!(" in {{{}}}", it.name)));
        } else if let Some(object) = object {
            text.push_str(&introduce(object, &words, is_payment));
        }
    }
    let mut candidates = [text, phrase].into_iter();
    candidates
        .find(|it| Template::parse(it).is_ok())
        .unwrap_or_else(|| "Call a tool".to_owned())
}

/// Returns whether a description is a few words that can start a template.
pub fn is_phrase(text: &str) -> bool {
    let words = words(text);
    words.len() <= PHRASE_WORDS_MAX && words.first().is_some_and(|it| it.chars().count() > 2)
}

/// Returns the clauses by which a person recognizes a payment: the holder of the account, and the invoice. They follow the
/// account, because only the account determines where the money goes.
fn payment_details(inputs: &[Input]) -> String {
    let is_holder =
        |it: &&Input| it.role == Role::Holder || it.name.rsplit('.').next() == Some("name");
    let holder = inputs.iter().find(is_holder);
    let invoice = inputs.iter().find(|it| it.role == Role::Invoice);
    let holder = holder.map(|it| format!(", {{{}}}", it.name));
    let invoice = invoice.map(|it| format!(" for invoice {{{}}}", it.name));
    holder.into_iter().chain(invoice).collect()
}

/// Returns the clause for what a call acts on. An ID needs a noun, unless the phrase ends with it.
fn introduce(object: &Input, phrase: &[String], is_payment: bool) -> String {
    let field = object.name.rsplit('.').next().unwrap_or_default();
    let mut nouns = words(field);
    nouns.retain(|it| !is_listed(it, "id ids no number name key"));
    let is_named = |noun: &String| phrase.iter().any(|it| it.trim_end_matches('s') == noun);
    let needs_noun = object.role != Role::Location && !nouns.iter().all(is_named);
    // A single word is a verb, which takes the noun as its object.
    match (needs_noun, is_payment) {
        (true, false) if phrase.len() == 1 => format!(" {} {{{}}}", nouns.join(" "), object.name),
        (true, _) => format!(" for {} {{{}}}", nouns.join(" "), object.name),
        (false, true) => format!(" for {{{}}}", object.name),
        (false, false) => format!(" {{{}}}", object.name),
    }
}

/// Lists the inputs that have a role: first those marked as sensitive, then the required ones, then the others.
fn inputs(action: &ActionDefinition) -> Vec<Input> {
    let sensitive = action.sensitive_inputs.iter().flatten();
    let marked = sensitive.filter_map(|(pointer, kind)| {
        let tokens = pointer.split('/').skip(1).filter(|it| *it != "*");
        let tokens: Vec<_> = tokens.collect();
        let by_name = role(tokens.last()?);
        let is_end = |it: &Role| matches!(it, Role::Source | Role::Destination);
        let role = match kind.base() {
            "recipient" if is_listed(tokens.last()?, "cc bcc") => return None,
            "recipient" => Role::Recipient,
            "account" if tokens.last()?.starts_with("from") => return None,
            "account" => by_name
                .filter(|it| *it == Role::Recipient)
                .unwrap_or(Role::Account),
            "url" | "path" => by_name.filter(is_end).unwrap_or(Role::Location),
            "id" => Role::Id,
            _ => return None,
        };
        let name = tokens.join(".");
        tokens
            .iter()
            .all(|it| is_plain(it))
            .then_some(Input { name, role })
    });
    let mut inputs: Vec<_> = marked.collect();
    add_declared(&mut inputs, (&action.input, &action.input), "", 1);
    inputs.retain(|it| it.name != template::AMOUNT);
    inputs
}

fn add_declared(
    inputs: &mut Vec<Input>,
    (root, schema): (&Value, &Value),
    prefix: &str,
    depth: usize,
) {
    let target = schema.get("$ref").and_then(Value::as_str);
    let schema = target
        .and_then(|it| root.pointer(it.strip_prefix('#')?))
        .unwrap_or(schema);
    let required = schema.get("required").and_then(Value::as_array);
    let properties = schema.get("properties").and_then(Value::as_object);
    let mut properties: Vec<_> = properties.into_iter().flatten().take(INPUTS_MAX).collect();
    properties.sort_by_key(|(name, _)| {
        required.is_none_or(|all| all.iter().all(|it| it.as_str() != Some(name)))
    });
    for (name, schema) in properties.into_iter().filter(|it| is_plain(it.0)) {
        let kind = schema.get("type").and_then(Value::as_str);
        if !matches!(kind, Some("object" | "boolean"))
            && let Some(role) = role(name)
        {
            let name = format!("{prefix}{name}");
            inputs.push(Input { name, role });
        } else if depth < DEPTH_MAX {
            add_declared(
                inputs,
                (root, schema),
                &format!("{prefix}{name}."),
                depth + 1,
            );
        }
    }
}

fn role(name: &str) -> Option<Role> {
    let words = words(name);
    let joined = words.concat();
    let listed = ROLES.iter().find(|it| is_listed(&joined, it.1));
    listed
        .map(|it| it.0)
        .or_else(|| match words.last()?.as_str() {
            "id" | "ids" => Some(Role::Id),
            "path" | "url" => Some(Role::Location),
            "account" | "iban" if words.first()? == "to" => Some(Role::Recipient),
            _ => None,
        })
}

/// Returns whether a placeholder can contain this name.
fn is_plain(name: &str) -> bool {
    let is_allowed = |it: char| it.is_alphanumeric() || "_-".contains(it);
    !name.is_empty() && name.chars().all(is_allowed)
}

fn is_listed(word: &str, list: &str) -> bool {
    list.split(' ').any(|it| it == word)
}

pub(crate) fn capitalize(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}

/// Returns the words of an action's name, as in `Write file`.
pub(crate) fn phrase(name: &str) -> String {
    capitalize(&words(name).join(" "))
}
