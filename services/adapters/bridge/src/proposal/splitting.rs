//! Splits the actions of an import across as many skills, called parts, as the manifest size limits require.

use std::{collections::BTreeMap, ops::Add};

use compiler::schema::{self, manifest_patterns_bytes_max};
use contracts::{canonical::parsing::Reader, events::RULES_VERSION, size::INPUT_BYTES_MAX};
use serde_json::Value;

/// The limits on the actions of one manifest. They reserve 5% of an installation request for the rest of the
/// manifest.
const LIMIT: Size = Size {
    bytes: INPUT_BYTES_MAX / 20 * 19,
    values: Reader::DOCUMENT.values_max / 20 * 19,
    pattern_bytes: manifest_patterns_bytes_max(RULES_VERSION),
};

/// How much of each limit a JSON value uses.
#[derive(Debug, Clone, Copy, Default)]
pub struct Size {
    pub bytes: usize,
    pub values: usize,
    pattern_bytes: usize,
}

impl Size {
    pub fn of(value: &Value) -> Self {
        Self {
            bytes: value.to_string().len(),
            values: count(value),
            pattern_bytes: 0,
        }
    }

    /// Returns the size of an action's entry in a manifest, including its compiled patterns.
    fn of_action(name: &str, definition: &Value) -> Self {
        let mut budget = LIMIT.pattern_bytes;
        let schemas = ["input", "output"].into_iter();
        for schema in schemas.filter_map(|field| definition.get(field)) {
            // An invalid schema counts as zero, and the review reports it.
            if schema.to_string().contains("\"pattern") {
                let _ = schema::check(schema, &mut budget);
            }
        }
        let size = Self::of(definition);
        Self {
            bytes: size.bytes + name.len() + r#""":,"#.len(),
            pattern_bytes: LIMIT.pattern_bytes - budget,
            ..size
        }
    }

    /// Returns whether a manifest with actions of this size can be installed.
    pub const fn is_installable(self) -> bool {
        self.is_within_tenths(10)
    }

    /// Describes the limits of an installable manifest.
    pub fn describe_limits() -> String {
        let Self {
            bytes,
            values,
            pattern_bytes,
        } = LIMIT;
        format!(
            "{bytes} bytes, {values} JSON values and {pattern_bytes} bytes of compiled patterns"
        )
    }

    const fn is_within_tenths(self, tenths: usize) -> bool {
        self.bytes * 10 <= LIMIT.bytes * tenths
            && self.values * 10 <= LIMIT.values * tenths
            && self.pattern_bytes * 10 <= LIMIT.pattern_bytes * tenths
    }
}

impl Add for Size {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            values: self.values + other.values,
            pattern_bytes: self.pattern_bytes + other.pattern_bytes,
        }
    }
}

fn count(value: &Value) -> usize {
    let items = value.as_array().into_iter().flatten();
    let fields = value.as_object().into_iter().flat_map(|it| it.values());
    1 + items.chain(fields).map(count).sum::<usize>()
}

/// Assigns each action to a part, numbered from 1. Plans and policies refer to an action together with its skill,
/// so an action stays in its previous part as long as it fits. New actions fill a part only to 80%, which leaves
/// room for later versions and edits.
pub fn assign<'a>(
    definitions: impl Iterator<Item = (&'a str, &'a Value)>,
    previous: &BTreeMap<String, usize>,
) -> BTreeMap<usize, Vec<&'a str>> {
    let mut parts: BTreeMap<usize, (Size, Vec<&str>)> = BTreeMap::new();
    let mut add = |number: usize, name: &'a str, size: Size, tenths: usize| {
        let (used, names) = parts.entry(number).or_default();
        let fits = names.is_empty() || (*used + size).is_within_tenths(tenths);
        if fits {
            *used = *used + size;
            names.push(name);
        }
        fits
    };
    let mut unassigned = Vec::new();
    for (name, definition) in definitions {
        let size = Size::of_action(name, definition);
        let stays = previous
            .get(name)
            .is_some_and(|it| add(*it, name, size, 10));
        if !stays {
            unassigned.push((name, size));
        }
    }
    let mut number = 1;
    for (name, size) in unassigned {
        while !add(number, name, size, 8) {
            number += 1;
        }
    }
    let parts = parts.into_iter();
    parts.map(|(number, (_, names))| (number, names)).collect()
}
