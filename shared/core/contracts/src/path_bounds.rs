//! What policy assumed about the paths in a call. Only the host that runs the tool can check it against the disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

use serde::{Deserialize, Serialize};

use crate::{
    bundle::Bundle,
    ids::{ActionName, SkillKey},
};

/// The header of a call that contains its [`PathBounds`], as JSON.
pub const HEADER: &str = "Cp-Paths";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathBounds {
    /// See [`Bundle::places`].
    pub places: BTreeMap<String, BTreeSet<String>>,
    pub inputs: Vec<BoundedInput>,
}

/// The part of a [visible input](crate::visible::VisibleInput) that applies to one action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundedInput {
    pub pointers: BTreeSet<String>,
    pub base: Option<String>,
    pub allowed: BTreeSet<String>,
    pub restricted: BTreeSet<String>,
}

impl PathBounds {
    /// Returns JSON in ASCII. Given any other character, nats-py 2.9 discards all headers of the call.
    pub fn to_header(&self) -> String {
        let mut text = String::new();
        for unit in serde_json::json!(self).to_string().encode_utf16() {
            if let Some(byte) = u8::try_from(unit).ok().filter(u8::is_ascii) {
                text.push(byte.into());
            } else {
                let _ = write!(text, "\\u{unit:04x}");
            }
        }
        text
    }

    /// Returns `None` if the bundle compares none of the action's inputs with a folder.
    pub fn of(bundle: &Bundle, skill: &SkillKey, action: &ActionName) -> Option<Self> {
        let entries = |table: &BTreeMap<String, BTreeSet<String>>| -> BTreeSet<String> {
            let own = [
                table.get(skill.as_str()),
                table.get(&format!("{skill}/{action}")),
            ];
            own.into_iter().flatten().flatten().cloned().collect()
        };
        let mut inputs = Vec::new();
        for (_, input) in bundle.all_visible().filter(|it| it.1.has_folders()) {
            let pointers = &entries(&input.from) | &entries(&input.others);
            if !pointers.is_empty() {
                inputs.push(BoundedInput {
                    pointers,
                    base: input.base.clone(),
                    allowed: entries(&input.allowed),
                    restricted: entries(&input.restricted),
                });
            }
        }
        (!inputs.is_empty()).then(|| Self {
            places: bundle.places.clone(),
            inputs,
        })
    }
}
