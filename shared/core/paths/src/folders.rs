//! Which of the folders and files that a policy names contain a path.

use std::collections::{BTreeMap, BTreeSet};

use crate::{ANYWHERE, HOME, PROJECT, ancestors, fold, normalize, protected::WORKTREES, relative};

/// Where anchors and linked folders are, as absolute paths.
pub type Places = BTreeMap<String, BTreeSet<String>>;

/// The folders as a policy names them, by a spelling.
type Index = BTreeMap<String, BTreeSet<String>>;

/// Each anchor that depends on the host, and its name for [`on_any_host`].
const HOST_ANCHORS: [(&str, &str); 2] = [(PROJECT, "$project"), (HOME, "$home")];

/// A set of folders. A lookup does not scan them.
#[derive(Debug, Clone, Default)]
pub struct Folders {
    places: Places,
    exact: Index,
    folded: Index,
    parents: Index,
    anywhere: Index,
    /// The folders that may start in a directory that is not among the places, by their anchor.
    unplaced: BTreeMap<&'static str, Index>,
}

/// How a path relates to the folders. Permissions use the first two fields, and restrictions use the others.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Location<'a> {
    pub is: BTreeSet<&'a String>,
    pub under: BTreeSet<&'a String>,
    pub may_be: BTreeSet<&'a String>,
    pub may_be_under: BTreeSet<&'a String>,
    pub may_contain: BTreeSet<&'a String>,
}

/// Returns the form of a relative folder for a tool whose host records no places, such as a developer's machine. Outside
/// the known places, it matches in every directory, so use it only to restrict.
pub fn on_any_host(folder: &str) -> Option<String> {
    let (anchor, rest) = folder.split_at(folder.find('/').unwrap_or(folder.len()));
    let (_, name) = HOST_ANCHORS.into_iter().find(|it| it.0 == anchor)?;
    Some(format!("{name}{rest}"))
}

/// Returns whether a tool's name shows that it affects everything in a directory that it is given.
pub fn affects_contents(tool: &str) -> bool {
    let name = tool.to_ascii_lowercase();
    ["move", "rename", "delete", "copy"]
        .iter()
        .any(|it| name.contains(it))
}

/// Returns a normalized path and its absolute forms.
pub fn spellings(path: &str, places: &Places) -> BTreeSet<String> {
    let mut all = BTreeSet::from([path.to_owned()]);
    for end in path.match_indices('/').map(|it| it.0).chain([path.len()]) {
        let (start, rest) = path.split_at(end);
        let known = places.get(start).into_iter().flatten();
        all.extend(known.map(|place| normalize(&format!("{place}{rest}"))));
    }
    all
}

/// Returns the absolute forms of a normalized path.
pub fn absolute(path: &str, places: &Places) -> impl Iterator<Item = String> + use<> {
    spellings(path, places)
        .into_iter()
        .filter(|it| it.starts_with('/'))
}

impl Folders {
    pub fn new<'a>(folders: impl IntoIterator<Item = &'a String>, places: Places) -> Self {
        let mut all = Self {
            places,
            ..Self::default()
        };
        for folder in folders {
            all.add(folder);
        }
        all
    }

    pub const fn places(&self) -> &Places {
        &self.places
    }

    pub fn has(&self, folder: &str) -> bool {
        self.exact.get(folder).is_some_and(|it| it.contains(folder))
    }

    fn add(&mut self, folder: &str) {
        let insert = |index: &mut Index, key: &str| {
            index
                .entry(key.to_owned())
                .or_default()
                .insert(folder.to_owned());
        };
        let (anchor, rest) = folder.split_once('/').unwrap_or((folder, ""));
        let ending = fold(&normalize(&format!(
            "{ANYWHERE}/{}",
            normalize(&format!("/{rest}"))
        )));
        if anchor == ANYWHERE {
            insert(&mut self.anywhere, &ending);
        }
        for (own, of_any_host) in HOST_ANCHORS {
            if anchor == of_any_host || (anchor == own && !self.places.contains_key(own)) {
                insert(self.unplaced.entry(own).or_default(), &ending);
            }
        }
        for spelling in spellings(folder, &self.places) {
            let caseless = fold(&spelling);
            insert(&mut self.exact, &spelling);
            insert(&mut self.folded, &caseless);
            for parent in ancestors(&caseless) {
                insert(&mut self.parents, parent);
            }
        }
    }

    /// Returns whether a path is in none of an anchor's known places.
    fn is_outside(&self, path: &str, anchor: &str) -> bool {
        let mut places = self
            .places
            .get(anchor)
            .into_iter()
            .flatten()
            .map(String::as_str)
            .chain([anchor]);
        let spellings = spellings(path, &self.places);
        !places.any(|place| spellings.iter().any(|it| relative(it, place).is_some()))
    }

    pub fn locate(&self, path: &str) -> Location<'_> {
        let mut found = Location::default();
        let unplaced = self
            .unplaced
            .iter()
            .filter(|it| self.is_outside(path, it.0));
        let unplaced: Vec<_> = unplaced.map(|it| it.1).collect();
        for spelling in spellings(path, &self.places) {
            let caseless = fold(&spelling);
            found.is.extend(at(&self.exact, &spelling));
            found
                .under
                .extend(ancestors(&spelling).flat_map(|it| at(&self.exact, it)));
            found.may_be.extend(at(&self.folded, &caseless));
            found
                .may_be_under
                .extend(ancestors(&caseless).flat_map(|it| at(&self.folded, it)));
            found.may_contain.extend(at(&self.parents, &caseless));
            for (start, _) in caseless.match_indices('/') {
                let ending = format!("{ANYWHERE}{}", caseless.split_at(start).1);
                // Only the longest name counts, so that it can be an exception to a shorter one.
                let longest = ancestors(&ending).find_map(|it| self.anywhere.get(it));
                found.may_be_under.extend(longest.into_iter().flatten());
                for index in &unplaced {
                    found.may_be.extend(at(index, &ending));
                    found
                        .may_be_under
                        .extend(ancestors(&ending).flat_map(|it| at(index, it)));
                }
            }
        }
        if let Some(original) = in_main_checkout(path) {
            let restricted = self.locate(&original);
            found.may_be.extend(restricted.may_be);
            found.may_be_under.extend(restricted.may_be_under);
            found.may_contain.extend(restricted.may_contain);
        }
        found
    }
}

/// Returns the path without the worktrees that an agent has created inside the project. They have a copy of each folder.
fn in_main_checkout(path: &str) -> Option<String> {
    let mut names: Vec<&str> = Vec::new();
    let mut rest = path.split('/');
    let mut is_in_worktree = false;
    while let Some(name) = rest.next() {
        let is_container = name.eq_ignore_ascii_case("worktrees")
            && names.last().is_some_and(|parent| {
                WORKTREES.contains(&format!("{parent}/{name}/").to_ascii_lowercase().as_str())
            });
        if is_container && rest.next().is_some() {
            names.pop();
            is_in_worktree = true;
        } else {
            names.push(name);
        }
    }
    is_in_worktree.then(|| normalize(&names.join("/")))
}

fn at<'a>(index: &'a Index, key: &str) -> impl Iterator<Item = &'a String> + use<'a> {
    index.get(key).into_iter().flatten()
}
