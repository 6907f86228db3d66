//! Reads a document passed to a command as a JSON or YAML file, on standard input, or as inline JSON. All
//! validation errors are reported together.

use std::{
    fmt::Display,
    fs,
    io::{Read as _, stdin},
    path::Path,
};

use compiler::input::parse_with_schema;
use contracts::canonical::parsing::{Reader, file, locations, text};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::failure::Failure;

/// Input text and the name that identifies it in error messages.
pub struct InputText {
    name: String,
    text: String,
    /// True if `text` was converted from YAML, in which case its line numbers do not match the file.
    is_converted: bool,
}

impl InputText {
    pub fn read_file(path: &Path) -> Result<Self, Failure> {
        Self::decode(path.display().to_string(), &read(path)?)
    }

    /// Reads a file, standard input (`-`), or inline JSON. Error messages refer to inline JSON as `name`.
    pub fn read_argument(argument: &str, name: &str) -> Result<Self, Failure> {
        let text = argument.trim_start();
        let is_value = text.starts_with(['[', '"']) || serde_json::from_str::<Value>(text).is_ok();
        if text.starts_with('{') || (is_value && !Path::new(argument).exists()) {
            return Ok(Self {
                name: name.to_owned(),
                text: argument.to_owned(),
                is_converted: false,
            });
        }
        if argument != "-" {
            return Self::read_file(Path::new(argument));
        }
        let mut bytes = Vec::new();
        stdin()
            .read_to_end(&mut bytes)
            .map_err(|error| Failure::Usage(format!("cannot read standard input: {error}")))?;
        Self::decode("standard input".to_owned(), &bytes)
    }

    fn decode(name: String, bytes: &[u8]) -> Result<Self, Failure> {
        let document =
            file::decode(bytes, Path::new(&name)).map_err(|error| read_error(&name, error))?;
        Ok(Self {
            name,
            text: document.json,
            is_converted: document.is_converted,
        })
    }

    pub fn object(&self) -> Result<Map<String, Value>, Failure> {
        let Value::Object(fields) = self.value()? else {
            let message = format!("`{}` is not a JSON object", self.name);
            return Err(Failure::Usage(message));
        };
        Ok(fields)
    }

    /// Parses the text as a document, or reports every violation of its schema.
    pub fn document<T: DeserializeOwned>(&self, schema: &Value) -> Result<T, Failure> {
        // Do not limit the number of JSON values here, because one import file describes many manifests. The
        // server enforces the limit for each manifest.
        let value = self.parse_with(Reader {
            values_max: usize::MAX,
            ..Reader::DOCUMENT
        })?;
        parse_with_schema(schema, &value).map_err(|findings| {
            let errors = findings.iter().map(|found| {
                let line = (!self.is_converted).then(|| locations::line(&self.text, &found.path));
                let line = line.map(|it| format!("line {it}, ")).unwrap_or_default();
                format!("{line}`{}`: {}", found.path, found.message)
            });
            let errors: Vec<_> = errors.collect();
            Failure::Usage(format!("`{}` is invalid\n{}", self.name, errors.join("\n")))
        })
    }

    pub fn value(&self) -> Result<Value, Failure> {
        self.parse_with(Reader::LARGE_INPUT)
    }

    fn parse_with(&self, reader: Reader) -> Result<Value, Failure> {
        reader
            .value(self.text.as_bytes())
            .map_err(|error| Failure::Usage(format!("cannot parse `{}`\n{error}", self.name)))
    }
}

/// Reads a text file and normalizes it to Unix line endings, so that a bundle is identical on every platform.
pub fn read_normalized(path: &Path) -> Result<String, Failure> {
    let bytes = read(path)?;
    let text = text::decode_text(&bytes).map_err(|error| read_error(path.display(), error))?;
    Ok(text.replace("\r\n", "\n"))
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    fs::read(path).map_err(|error| read_error(path.display(), error))
}

fn read_error(name: impl Display, error: impl Display) -> Failure {
    Failure::Usage(format!("cannot read `{name}`: {error}"))
}
