//! Recursive searches that also read hidden and ignored files, such as `grep -r`.

use super::arguments::Arguments;
use crate::{
    Classifier,
    effect::Effect,
    knowledge::Role,
    pattern::matches,
    site::{Access, normalize},
};

/// Shorter runs of letters in a pattern are usually part of its syntax.
const WORD_BYTES_MIN: usize = 3;

impl Classifier<'_> {
    /// Adds the credential files from which a search would probably print a line. Nearly every project has such a
    /// file, so its mere presence is no reason to interrupt. Only the top of each directory is examined.
    pub(super) fn check_search(&mut self, arguments: &Arguments<'_>, operands: &[(Role, &str)]) {
        let with_role = |wanted| {
            let options = arguments.options.iter();
            let options = options.filter_map(|it| Some((it.role?, it.value?)));
            let all = options.chain(operands.iter().copied());
            all.filter(move |(role, _)| *role == wanted)
                .map(|(_, it)| it)
        };
        let first = operands.first().filter(|(role, _)| *role == Role::Text);
        let patterns: Vec<_> = with_role(Role::First)
            .chain(first.map(|(_, it)| *it))
            .collect();
        let filters: Vec<_> = with_role(Role::Filter)
            .filter(|it| !it.starts_with('!'))
            .collect();
        let exclusions = arguments.options.iter().filter(|it| it.name == "--exclude");
        let exclusions: Vec<_> = exclusions.filter_map(|it| it.value).collect();
        let ignores_case = arguments
            .options
            .iter()
            .any(|it| it.name == "-i" || it.name == "--ignore-case");
        let mut directories: Vec<_> = with_role(Role::Search).collect();
        if directories.is_empty() {
            directories.push(".");
        }
        let directories: Vec<_> = directories.iter().flat_map(|it| self.resolve(it)).collect();
        for directory in directories.iter().filter(|it| it.starts_with('/')) {
            for name in self.site.files.names(directory) {
                let is_selected = (filters.is_empty()
                    || filters.iter().any(|it| matches(it, &name)))
                    && !exclusions.iter().any(|it| matches(it, &name));
                let path = normalize(&format!("{directory}/{name}"));
                if !self.spend(0) {
                    return;
                }
                if is_selected
                    && self.site.access(self.knowledge, &path, Access::Read) == Effect::Credentials
                    && let Some(text) = self.site.files.start_of(&path)
                    && patterns.iter().any(|it| may_match(it, &text, ignores_case))
                {
                    self.access(&path, Access::Read);
                }
            }
        }
    }
}

/// Returns whether a line contains all the words of one of the pattern's alternatives.
fn may_match(pattern: &str, text: &str, ignores_case: bool) -> bool {
    let fold = |it: &str| {
        if ignores_case {
            it.to_lowercase()
        } else {
            it.to_owned()
        }
    };
    let text = fold(text);
    // The letter after a backslash is a class or an anchor.
    let mut pieces = pattern.split('\\');
    let start = pieces.next().unwrap_or_default().to_owned();
    let rest = pieces.map(|it| it.strip_prefix(['b', 'd', 's', 'w']).unwrap_or(it));
    let pattern = fold(&rest.fold(start, |all, piece| format!("{all} {piece}")));
    pattern.split('|').any(|alternative| {
        let words = alternative.split(|it: char| !it.is_alphanumeric() && it != '_');
        let words: Vec<_> = words.filter(|it| it.len() >= WORD_BYTES_MIN).collect();
        text.lines()
            .any(|line| words.iter().all(|it| line.contains(it)))
    })
}
