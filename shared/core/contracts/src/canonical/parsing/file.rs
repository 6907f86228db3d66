//! User-written documents: JSON or YAML, in any encoding that [`super::text`] accepts.

use std::path::Path;

use serde_json::{Map, Value};
use yaml_serde::Value as Yaml;

use super::{is_exact, text};

/// A document as JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    pub json: String,
    /// Whether the document was converted from YAML. If so, line numbers in `json` do not correspond to the user's
    /// file.
    pub is_converted: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDocument {
    #[error(transparent)]
    Encoding(#[from] text::TextDecodeError),
    #[error("invalid YAML: {0}")]
    Yaml(String),
}

/// Reads a file. An invalid document produces an error of kind [`std::io::ErrorKind::InvalidData`].
pub fn read(path: &Path) -> std::io::Result<Document> {
    let document = decode(&std::fs::read(path)?, path);
    document.map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidData, error))
}

/// Decodes a document. It is YAML if its name ends in `.yaml` or `.yml`, and JSON if it ends in `.json`. Otherwise
/// it is YAML if its first line, apart from comments, has the form `key:` or `---`.
pub fn decode(bytes: &[u8], name: &Path) -> Result<Document, InvalidDocument> {
    let text = text::decode_text(bytes)?;
    let extension = name.extension().map(std::ffi::OsStr::to_ascii_lowercase);
    let is_converted = match extension.as_ref().and_then(|it| it.to_str()) {
        Some("yaml" | "yml") => !text.trim().is_empty(),
        Some("json") => false,
        Some(_) | None => looks_like_yaml(&text),
    };
    let json = if is_converted {
        from_yaml(&text).map_err(InvalidDocument::Yaml)?.to_string()
    } else {
        text.into_owned()
    };
    Ok(Document { json, is_converted })
}

fn looks_like_yaml(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
    first.is_some_and(|line| {
        line == "---" || (line.contains(':') && !line.starts_with(['{', '[', '"']))
    })
}

fn from_yaml(text: &str) -> Result<Value, String> {
    let mut yaml: Yaml = yaml_serde::from_str(text).map_err(|error| error.to_string())?;
    yaml.apply_merge().map_err(|error| error.to_string())?;
    let mut floats = Vec::new();
    let value = to_json(yaml, &mut floats)?;
    // The parser has already rounded these numbers, so look up their original digits in the text.
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || ".+-".contains(c)));
    let mut rounded = words.filter(|word| {
        let may_lose_digits = word.len() > 15;
        may_lose_digits
            && word
                .parse::<f64>()
                .is_ok_and(|it| !is_exact(word) && floats.contains(&it.to_bits()))
    });
    match rounded.next() {
        Some(number) => Err(format!(
            "{number} would lose precision in YAML: write the document in JSON"
        )),
        None => Ok(value),
    }
}

fn to_json(yaml: Yaml, floats: &mut Vec<u64>) -> Result<Value, String> {
    Ok(match yaml {
        Yaml::Null => Value::Null,
        Yaml::Bool(value) => value.into(),
        Yaml::String(value) => value.into(),
        Yaml::Number(number) => match (number.as_i64(), number.as_u64(), number.as_f64()) {
            (Some(whole), ..) => whole.into(),
            (_, Some(whole), _) => whole.into(),
            (.., Some(float)) if float.is_finite() => {
                floats.push(float.to_bits());
                float.into()
            }
            _ => return Err(format!("{number} is not a finite number")),
        },
        Yaml::Sequence(items) => {
            let items = items.into_iter().map(|item| to_json(item, floats));
            Value::Array(items.collect::<Result<_, _>>()?)
        }
        Yaml::Mapping(entries) => {
            let mut fields = Map::new();
            for (key, value) in entries {
                let Yaml::String(key) = key else {
                    let key = yaml_serde::to_string(&key).unwrap_or_default();
                    return Err(format!(
                        "the key `{}` is not a string: put it in quotes",
                        key.trim()
                    ));
                };
                fields.insert(key, to_json(value, floats)?);
            }
            Value::Object(fields)
        }
        Yaml::Tagged(tagged) => return Err(format!("the tag `{}` is not supported", tagged.tag)),
    })
}
