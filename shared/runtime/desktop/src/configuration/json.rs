//! JSON with comments. An edit replaces the text of one entry, and nothing else.

use std::ops::Range;

use anyhow::Context as _;
use jsonc_parser::{CollectOptions, ParseOptions, ast, common::Ranged as _, parse_to_ast};
use serde_json::Value;

use crate::server::{Fields, Server};

pub fn parse(text: &str) -> anyhow::Result<Value> {
    Ok(syntax(text)?.map(Value::from).unwrap_or_default())
}

/// Replaces an entry. It keeps its indentation, or stays on one line.
pub(super) fn set_fields(text: &str, server: &Server, fields: &Fields) -> anyhow::Result<String> {
    let range = locate(text, server)?;
    let old = text.get(range.clone()).unwrap_or_default();
    let indentation = |line: &str| {
        let spaces = line.chars().take_while(|it| it.is_whitespace());
        format!("\n{}", spaces.collect::<String>())
    };
    let (inner, outer) = match old.lines().nth(1).zip(old.lines().last()) {
        Some((second, last)) => (indentation(second), indentation(last)),
        None => (" ".to_owned(), " ".to_owned()),
    };
    let field = |(name, value): &(String, Value)| {
        format!("{inner}{}: {}", Value::from(name.as_str()), render(value))
    };
    let fields: Vec<_> = fields.iter().map(field).collect();
    Ok(splice(
        text,
        range,
        &format!("{{{}{outer}}}", fields.join(",")),
    ))
}

/// Replaces an entry with the exact text of `original`, which is an entry in `earlier`.
pub(super) fn copy_entry(
    text: &str,
    server: &Server,
    earlier: &str,
    original: &Server,
) -> anyhow::Result<String> {
    let entry = earlier.get(locate(earlier, original)?).unwrap_or_default();
    Ok(splice(text, locate(text, server)?, entry))
}

/// Replaces an entry and its name with the exact text of `originals`, which are entries in `earlier`.
pub(super) fn replace_entry(
    text: &str,
    server: &Server,
    earlier: &str,
    originals: &[&Server],
) -> anyhow::Result<String> {
    let range = locate_field(text, server)?.0;
    let before = text.get(..range.start).unwrap_or_default();
    let space = before.strip_prefix(before.trim_end()).unwrap_or_default();
    let mut entries = Vec::new();
    for original in originals {
        entries.extend(earlier.get(locate_field(earlier, original)?.0));
    }
    Ok(splice(text, range, &entries.join(&format!(",{space}"))))
}

fn syntax(text: &str) -> anyhow::Result<Option<ast::Value<'_>>> {
    let parsed = parse_to_ast(text, &CollectOptions::default(), &ParseOptions::default());
    Ok(parsed?.value)
}

fn locate(text: &str, server: &Server) -> anyhow::Result<Range<usize>> {
    Ok(locate_field(text, server)?.1)
}

/// Returns the range of an entry with its name, and without it.
fn locate_field(text: &str, server: &Server) -> anyhow::Result<(Range<usize>, Range<usize>)> {
    let document = syntax(text)?;
    let mut value = document.as_ref();
    let mut field = None;
    for name in server.list.iter().chain([&server.name]) {
        // A client uses the last of several fields with one name.
        let fields = value
            .and_then(ast::Value::as_object)
            .map(|it| &it.properties);
        field = fields.and_then(|all| all.iter().rfind(|it| it.name.as_str() == name));
        value = field.map(|it| &it.value);
    }
    let field = field.with_context(|| format!("the entry `{}` is missing", server.name))?;
    let end = field.value.end();
    Ok((field.name.start()..end, field.value.start()..end))
}

fn render(value: &Value) -> String {
    let Some(items) = value.as_array() else {
        return value.to_string();
    };
    let items: Vec<_> = items.iter().map(Value::to_string).collect();
    format!("[{}]", items.join(", "))
}

fn splice(text: &str, range: Range<usize>, replacement: &str) -> String {
    let mut text = text.to_owned();
    text.replace_range(range, replacement);
    text
}
