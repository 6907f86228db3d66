//! The TOML of Codex. An edit keeps comments and the layout.

use anyhow::Context as _;
use serde_json::Value;
use toml_edit::{DocumentMut, Item, TableLike};

use crate::server::{Fields, LAUNCH_FIELDS, Server};

pub(super) fn parse(text: &str) -> anyhow::Result<Value> {
    Ok(table_to_json(document(text)?.as_table()))
}

/// Replaces the fields that define a server.
pub(super) fn set_launch(text: &str, server: &Server, fields: &Fields) -> anyhow::Result<String> {
    let mut document = document(text)?;
    let entry = entry(&mut document, server)?.as_table_like_mut();
    let entry = entry.with_context(|| format!("the entry `{}` is not a table", server.name))?;
    for name in LAUNCH_FIELDS {
        if fields.iter().all(|it| it.0 != name) {
            entry.remove(name);
        }
    }
    for (name, value) in fields {
        *entry.entry(name).or_insert(Item::None) = Item::Value(from_json(value));
    }
    Ok(document.to_string())
}

/// Replaces an entry with the one in `earlier`.
pub(super) fn copy_entry(text: &str, server: &Server, earlier: &str) -> anyhow::Result<String> {
    let mut current = document(text)?;
    let mut original = entry(&mut document(earlier)?, server)?.clone();
    let target = entry(&mut current, server)?;
    if let Some((table, position)) = original.as_table_mut().zip(target.as_table()) {
        // Its subtables follow it if they have no position of their own.
        table.set_position(position.position());
        for inner in table.iter_mut().filter_map(|it| it.1.as_table_mut()) {
            inner.set_position(None);
        }
    }
    *target = original;
    Ok(current.to_string())
}

/// The parser's own message quotes the line, which can contain a secret.
fn document(text: &str) -> anyhow::Result<DocumentMut> {
    text.parse().map_err(|error: toml_edit::TomlError| {
        let before = error.span().and_then(|it| text.get(..it.start));
        let line = before.unwrap_or_default().split('\n').count();
        anyhow::anyhow!("{} on line {line}", error.message())
    })
}

fn entry<'a>(document: &'a mut DocumentMut, server: &Server) -> anyhow::Result<&'a mut Item> {
    let mut names = server.list.iter().chain([&server.name]);
    names
        .try_fold(document.as_item_mut(), |item, name| {
            item.as_table_like_mut()?.get_mut(name)
        })
        .with_context(|| format!("the entry `{}` is missing", server.name))
}

fn table_to_json(table: &dyn TableLike) -> Value {
    let field = |(name, item): (&str, &Item)| {
        let value = match (item.as_table_like(), item.as_array_of_tables()) {
            (Some(table), _) => table_to_json(table),
            (_, Some(tables)) => tables.iter().map(|it| table_to_json(it)).collect(),
            (None, None) => to_json(item.as_value()?),
        };
        Some((name.to_owned(), value))
    };
    Value::Object(table.iter().filter_map(field).collect())
}

fn to_json(value: &toml_edit::Value) -> Value {
    use toml_edit::Value as Toml;
    match value {
        Toml::String(it) => it.value().as_str().into(),
        Toml::Integer(it) => (*it.value()).into(),
        Toml::Float(it) => (*it.value()).into(),
        Toml::Boolean(it) => (*it.value()).into(),
        Toml::Datetime(it) => it.value().to_string().into(),
        Toml::Array(items) => items.iter().map(to_json).collect(),
        Toml::InlineTable(table) => table_to_json(table),
    }
}

/// The fields that define a server contain only strings.
fn from_json(value: &Value) -> toml_edit::Value {
    match value {
        Value::Array(items) => items.iter().map(from_json).collect(),
        Value::Object(fields) => {
            let fields = fields.iter();
            fields
                .map(|(name, it)| (name.as_str(), from_json(it)))
                .collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            crate::server::plain(value).into()
        }
    }
}
