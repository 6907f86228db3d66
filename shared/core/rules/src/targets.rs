//! The arguments that select where a call goes. A condition on one of them covers the others of its kind.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{manifest::Effect, visible::ValueType};
use skills::{
    meaning::{
        ENDS, Meaning,
        search::{DEPTH_MAX, inputs_to_depth},
    },
    words::{has_any, words},
};

use crate::{
    arguments::{Argument, field_names},
    scope::Action,
};

impl Action {
    /// Returns the pointers of the arguments that are known to contain paths.
    pub fn path_arguments(&self) -> impl Iterator<Item = String> {
        let meanings = self.meanings().into_iter();
        meanings.filter(|it| it.1 == Meaning::Path).map(|it| it.0)
    }

    /// Returns the pointers of the arguments that are known to contain SQL.
    pub(crate) fn sql_arguments(&self) -> BTreeSet<String> {
        let schema = &self.listed.input;
        let all = field_names(schema)
            .into_iter()
            .filter_map(|it| Argument::find(schema, it));
        all.filter(Argument::is_sql).map(|it| it.pointer).collect()
    }

    /// Returns the arguments that correspond to one of another tool, which a condition reads as `kind`.
    pub(crate) fn counterparts(
        &self,
        meaning: Option<Meaning>,
        kind: ValueType,
    ) -> BTreeSet<String> {
        if kind == ValueType::Sql {
            return self.sql_arguments();
        }
        meaning.map(|it| self.targets_of(it)).unwrap_or_default()
    }

    /// Returns the targets of a kind that another tool of this server has. Beside paths, both ends of a move are paths too.
    fn targets_of(&self, kind: Meaning) -> BTreeSet<String> {
        let meanings = self.meanings();
        let having = |wanted| {
            meanings
                .iter()
                .filter(move |it| *it.1 == wanted)
                .map(|it| it.0.clone())
        };
        let ends: Vec<_> = having(Meaning::Record)
            .filter(|at| has_any(words(at).pop().as_slice(), ENDS))
            .collect();
        let mut all: BTreeSet<_> = having(kind).collect();
        if kind == Meaning::Path && ends.len() >= 2 {
            all.extend(ends);
        }
        all
    }

    /// Returns whether an argument that a condition reads as `kind` is a recipient, a path or an account.
    pub(crate) fn target_kind(&self, pointer: &str, kind: ValueType) -> Option<Meaning> {
        let own = stated_target(kind).or_else(|| self.meanings().get(pointer).copied());
        own.filter(|it| matches!(it, Meaning::Recipient | Meaning::Account | Meaning::Path))
    }

    /// Returns the other targets of that argument's kind.
    pub(crate) fn same_kind(&self, pointer: &str, kind: ValueType) -> BTreeSet<String> {
        if kind == ValueType::Sql {
            let mut others = self.sql_arguments();
            others.remove(pointer);
            return others;
        }
        let Some(own) = self.target_kind(pointer, kind) else {
            return BTreeSet::new();
        };
        // If one end of a move is a path, so is the other.
        let is_end = |at: &str| {
            own == Meaning::Path && has_any(words(at).pop().as_slice(), &format!("{ENDS} to"))
        };
        let is_same = |at: &str, meaning| {
            meaning == own
                || (is_end(at)
                    && meaning != Meaning::Setting
                    && (is_end(pointer) || meaning == Meaning::Record))
        };
        let is_same_argument = |at: &str| paths::relative(pointer, at).is_some();
        self.meanings()
            .into_iter()
            .filter(|(at, it)| !is_same_argument(at) && is_same(at, *it))
            .map(|it| it.0)
            .collect()
    }

    /// The import records all targets of a write, and its owner can correct them. Other actions are classified alike here.
    fn meanings(&self) -> BTreeMap<String, Meaning> {
        let listed = &self.listed;
        let mut all = BTreeMap::new();
        if listed.targets.is_none() || listed.effect == Effect::Read {
            let inputs = (1..=DEPTH_MAX)
                .rev()
                .find_map(|depth| inputs_to_depth(&listed.input, depth));
            all.extend(
                inputs
                    .into_iter()
                    .flatten()
                    .map(|it| (it.pointer, it.meaning)),
            );
        }
        for (at, kind) in listed.targets.iter().flatten() {
            let meaning = match kind.base() {
                "recipient" => Meaning::Recipient,
                "account" => Meaning::Account,
                "path" => Meaning::Path,
                "id" => Meaning::Record,
                _ => Meaning::Setting,
            };
            all.insert(at.trim_end_matches("/*").to_owned(), meaning);
        }
        let labels: Vec<_> = all
            .keys()
            .filter(|at| is_attachment_label(at, &all))
            .cloned()
            .collect();
        all.extend(labels.into_iter().map(|it| (it, Meaning::Setting)));
        all
    }
}

/// Returns the kind of target that a condition implies, whatever its argument is.
pub(crate) fn stated_target(kind: ValueType) -> Option<Meaning> {
    let stated = [
        (ValueType::Path, Meaning::Path),
        (ValueType::Email, Meaning::Recipient),
        (ValueType::Account, Meaning::Account),
    ];
    stated.into_iter().find(|it| it.0 == kind).map(|it| it.1)
}

/// The name of an attachment that also has a path is only what its recipient sees.
fn is_attachment_label(at: &str, meanings: &BTreeMap<String, Meaning>) -> bool {
    let Some((parent, name)) = at.rsplit_once('/') else {
        return false;
    };
    has_any(&words(parent), "attachment")
        && has_any(words(name).pop().as_slice(), "name filename")
        && meanings.get(&format!("{parent}/path")) == Some(&Meaning::Path)
}
