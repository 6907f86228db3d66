//! The visible inputs that let the generated policies read arguments.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::facts_digest,
    visible::{ValueType, VisibleInput},
};

use crate::arguments::identifier;

/// How policies read an argument. It determines the input's name, so the order of the rules does not.
pub struct Reading<'a> {
    pub label: &'a str,
    pub kind: ValueType,
    pub base: Option<String>,
    /// The pointers of the targets of the same kind that the input does not cover.
    pub except: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub struct Inputs(pub(crate) BTreeMap<String, VisibleInput>);

impl Inputs {
    /// Returns the name and the definition of an input, which all rules with this reading share.
    pub fn entry(&mut self, reading: Reading<'_>) -> (String, &mut VisibleInput) {
        let Reading {
            label,
            kind,
            base,
            except,
        } = reading;
        let digest = facts_digest(&(label, kind, &base, except)).to_string();
        let name = format!("arg_{}_{digest:.8}", identifier(label));
        let input = self.0.entry(name.clone()).or_insert(VisibleInput {
            base,
            ..VisibleInput::new(kind)
        });
        (name, input)
    }
}

/// Adds entries for a skill or an action to one of an input's tables.
pub fn extend(
    table: &mut BTreeMap<String, BTreeSet<String>>,
    tool: &str,
    entries: impl IntoIterator<Item = String>,
) {
    for entry in entries {
        table.entry(tool.to_owned()).or_default().insert(entry);
    }
}
