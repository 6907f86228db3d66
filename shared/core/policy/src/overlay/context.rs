//! The Cedar types and values of visible inputs.

use std::iter::once;

use cedar_policy::RestrictedExpression as Value;
use contracts::visible::{NormalizedValue, ValueType, VisibleInput};
use paths::folders::{Folders, Location};
use url::Url;

use super::{number::Micros, url::is_ip_address};
use crate::cedar_values::{RequestBuildError, pair, record, string_value};

pub(crate) fn cedar_type(input: &VisibleInput) -> &'static str {
    match input.kind {
        ValueType::Path if input.has_folders() => {
            "{ equals: Set<String>, under: Set<String>, mayEqual: Set<String>, mayBeUnder: Set<String> }"
        }
        ValueType::String | ValueType::Account | ValueType::Sql => "String",
        ValueType::Integer => "Long",
        ValueType::Number => "{ text: String, floorMicros: Long, ceilingMicros: Long }",
        ValueType::Boolean => "Bool",
        ValueType::Path => {
            "{ text: String, within: Set<String>, parts: Set<String>, extension: String }"
        }
        ValueType::Url => {
            "{ text: String, scheme: String, host: String, domains: Set<String>, isIp: Bool, port: Long, \
             path: String, query: String }"
        }
        ValueType::Email => "{ text: String, domain: String, domains: Set<String> }",
        ValueType::Command => {
            "{ text: String, shape: String, program: String, subcommand: String, \
             arguments: Set<String>, options: Set<String> }"
        }
    }
}

pub(crate) fn cedar_value(
    value: &NormalizedValue,
    folders: Option<&Folders>,
) -> Result<Value, RequestBuildError> {
    let fields = match value {
        NormalizedValue::String(text) => return Ok(string_value(text)),
        NormalizedValue::Integer(value) => return Ok(Value::new_long(*value)),
        NormalizedValue::Boolean(value) => return Ok(Value::new_bool(*value)),
        NormalizedValue::Number(number) => {
            let Micros { floor, ceiling } = Micros::of(number);
            vec![
                pair("floorMicros", Value::new_long(floor)),
                pair("ceilingMicros", Value::new_long(ceiling)),
            ]
        }
        NormalizedValue::Path(path) => match folders {
            Some(folders) => return location(folders.locate(path)),
            None => path_fields(path),
        },
        NormalizedValue::Url(url) => {
            url_fields(&Url::parse(url).map_err(|error| RequestBuildError::new(&error))?)
        }
        NormalizedValue::Email(address) => {
            let domain = address.rsplit('@').next().unwrap_or_default();
            vec![
                pair("domain", string_value(domain)),
                pair("domains", domains(domain)),
            ]
        }
        NormalizedValue::Command(words) => {
            let mut fields = command_fields(words);
            fields.push(pair("shape", string_value(&shape(&value.text()))));
            fields
        }
    };
    record(once(pair("text", string_value(&value.text()))).chain(fields))
}

fn location(found: Location<'_>) -> Result<Value, RequestBuildError> {
    record([
        pair("equals", strings(found.is)),
        pair("under", strings(found.under)),
        pair("mayEqual", strings(found.may_be)),
        pair("mayBeUnder", strings(found.may_be_under)),
    ])
}

fn path_fields(path: &str) -> Vec<(String, Value)> {
    let lowercase = path.to_lowercase();
    let name = lowercase.rsplit('/').next().unwrap_or_default();
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    vec![
        pair("within", strings(paths::ancestors(path))),
        pair(
            "parts",
            strings(lowercase.split('/').filter(|it| !it.is_empty())),
        ),
        pair("extension", string_value(extension)),
    ]
}

fn url_fields(url: &Url) -> Vec<(String, Value)> {
    let host = url.host_str().unwrap_or_default();
    vec![
        pair("scheme", string_value(url.scheme())),
        pair("host", string_value(host)),
        pair("domains", domains(host)),
        pair("isIp", Value::new_bool(is_ip_address(host))),
        pair(
            "port",
            Value::new_long(url.port_or_known_default().unwrap_or(0).into()),
        ),
        pair("path", string_value(url.path())),
        pair("query", string_value(url.query().unwrap_or_default())),
    ]
}

/// Returns a host and all of its parent domains.
fn domains(host: &str) -> Value {
    if is_ip_address(host) {
        return strings(once(host));
    }
    let dots = host.match_indices('.');
    strings(dots.filter_map(|(at, _)| host.get(at + 1..)).chain([host]))
}

fn command_fields(words: &[String]) -> Vec<(String, Value)> {
    let word = |index: usize| string_value(words.get(index).map_or("", String::as_str));
    let arguments = words.get(1..).unwrap_or_default();
    let options = arguments
        .iter()
        .filter(|it| it.starts_with('-'))
        .flat_map(|option| {
            let name = option.split('=').next().unwrap_or_default();
            // `-rf` is also `-r` and `-f`.
            let letters = name.chars().skip(1).take_while(char::is_ascii_alphanumeric);
            letters
                .map(|letter| format!("-{letter}"))
                .chain([name.to_owned()])
        });
    vec![
        pair("program", word(0)),
        pair("subcommand", word(1)),
        pair("arguments", strings(arguments)),
        pair("options", strings(options)),
    ]
}

/// Replaces each number with `0`, because Cedar's patterns cannot match digits.
fn shape(text: &str) -> String {
    let mut characters: Vec<char> = text
        .chars()
        .map(|it| if it.is_ascii_digit() { '0' } else { it })
        .collect();
    characters.dedup_by(|one, other| (*one, *other) == ('0', '0'));
    characters.into_iter().collect()
}

fn strings(items: impl IntoIterator<Item = impl AsRef<str>>) -> Value {
    Value::new_set(items.into_iter().map(|it| string_value(it.as_ref())))
}

/// Returns a value of the type, for validating a bundle's schema.
pub(crate) fn sample(kind: ValueType) -> NormalizedValue {
    match kind {
        ValueType::String | ValueType::Account | ValueType::Sql => {
            NormalizedValue::String(String::new())
        }
        ValueType::Integer => NormalizedValue::Integer(1),
        ValueType::Number => NormalizedValue::Number("1".to_owned()),
        ValueType::Boolean => NormalizedValue::Boolean(true),
        ValueType::Path => NormalizedValue::Path("/a".to_owned()),
        ValueType::Url => NormalizedValue::Url("https://example.com/".to_owned()),
        ValueType::Email => NormalizedValue::Email("a@example.com".to_owned()),
        ValueType::Command => NormalizedValue::Command(vec!["a".to_owned(), "-b".to_owned()]),
    }
}
