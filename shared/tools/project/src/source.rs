//! The text of a project file, and errors that name a line of it.

mod addition;

use std::{
    fmt,
    path::{Path, PathBuf},
};

use client::{failure::Failure, input::read_normalized};
use compiler::input::parse_with_schema;
use contracts::{canonical::parsing::file, pointer};
pub use rules::problem::{Problem, alternatives};
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::file::ProjectFile;

/// The maximum size of a project file: several thousand rules.
const BYTES_MAX: u64 = 1024 * 1024;

#[derive(Debug, Clone)]
pub struct Source {
    /// The path as the user specified it.
    pub path: PathBuf,
    text: String,
}

impl Source {
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let shown = path.display();
        let Ok(metadata) = path.metadata() else {
            return Err(Failure::Usage(format!(
                "`{shown}` does not exist: create it with `controlplane init`"
            )));
        };
        if metadata.len() > BYTES_MAX {
            return Err(Failure::Usage(format!("`{shown}` is larger than 1 MiB")));
        }
        Ok(Self {
            path: path.to_owned(),
            text: read_normalized(path)?,
        })
    }

    pub fn digest(&self) -> contracts::canonical::Digest {
        contracts::canonical::Digest::of(self.text.as_bytes())
    }

    pub fn is_blank(&self) -> bool {
        self.text.trim().is_empty()
    }

    /// Also returns the empty values in rules, which do not keep a project from starting.
    pub fn parse(&self) -> Result<(ProjectFile, Vec<Problem>), Failure> {
        let shown = self.path.display();
        let document = file::decode(self.text.as_bytes(), Path::new(crate::FILE_NAME))
            .map_err(|error| self.syntax_failure(&error.to_string()))?;
        let mut value = match serde_json::from_str(&document.json) {
            Ok(Value::Null) => Value::Object(Map::new()),
            Ok(value) => value,
            Err(_) if self.is_blank() => Value::Object(Map::new()),
            Err(error) => return Err(Failure::Unsuccessful(format!("{shown}: {error}"))),
        };
        // A section whose entries are all commented out is null.
        if let Some(sections) = value.as_object_mut() {
            sections.retain(|_, it| !it.is_null());
        }
        let empty = crate::spelling::normalize(&mut value);
        parse_with_schema(&ProjectFile::schema(), &value)
            .map(|it| (it, empty))
            .map_err(|findings| {
                let problems = findings.into_iter().map(|it| {
                    let name = pointer::tokens(&it.path).collect::<Vec<_>>().join(".");
                    let message = format!("`{name}`: {}", it.message);
                    Problem::new(it.path, message)
                });
                self.failure(&problems.collect::<Vec<_>>())
            })
    }

    /// Adds the line of a repeated key, which the parser does not report.
    fn syntax_failure(&self, error: &str) -> Failure {
        let key = error
            .split_once("duplicate entry with key \"")
            .and_then(|it| it.1.split('"').next());
        let is_entry = |line: &str| {
            key.is_some_and(|key| {
                line.trim_start_matches([' ', '-'])
                    .starts_with(&format!("{key}:"))
            })
        };
        let lines = self.text.lines().zip(1..).filter(|it| is_entry(it.0));
        let line = lines
            .last()
            .map(|it| format!(":{}", it.1))
            .unwrap_or_default();
        Failure::Unsuccessful(format!("{}{line}: {error}", self.path.display()))
    }

    pub fn describe(&self, problem: &Problem) -> String {
        format!(
            "{}:{}: {}",
            self.path.display(),
            self.line(&problem.at),
            problem.message
        )
    }

    pub fn failure(&self, problems: &[Problem]) -> Failure {
        let mut problems = problems.to_vec();
        problems.sort_by_cached_key(|it| (self.line(&it.at), it.message.clone()));
        problems.dedup();
        let lines: Vec<_> = problems.iter().map(|it| self.describe(it)).collect();
        Failure::Unsuccessful(lines.join("\n"))
    }

    /// Returns the line of a value, or of its nearest ancestor. The YAML parser reports locations only for errors, so
    /// this raises one at the value.
    fn line(&self, at: &str) -> usize {
        let tokens: Vec<String> = pointer::tokens(at).collect();
        let raised = Seek(&tokens).deserialize(yaml_serde::Deserializer::from_str(&self.text));
        raised
            .err()
            .and_then(|it| it.location())
            .map_or(1, |it| it.line())
    }
}

/// Fails at the value that a path leads to.
struct Seek<'a>(&'a [String]);

impl<'de> DeserializeSeed<'de> for Seek<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seek<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or a mapping")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        if let Some((name, rest)) = self.0.split_first() {
            let is_last = rest.is_empty();
            while let Some(is_match) = map.next_key_seed(Key { name, is_last })? {
                if is_match {
                    map.next_value_seed(Seek(rest))?;
                } else {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Err(de::Error::custom("found"))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        if let Some((index, rest)) = self.0.split_first() {
            for _ in 0..index.parse().unwrap_or(0) {
                items.next_element::<IgnoredAny>()?;
            }
            items.next_element_seed(Seek(rest))?;
        }
        Err(de::Error::custom("found"))
    }
}

/// Compares a key with a name. It fails at the last key of a path, because the value may start on a later line.
struct Key<'a> {
    name: &'a str,
    is_last: bool,
}

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Key<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> Result<bool, E> {
        if key == self.name && self.is_last {
            return Err(E::custom("found"));
        }
        Ok(key == self.name)
    }
}
