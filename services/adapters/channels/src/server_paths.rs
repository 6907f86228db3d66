//! Removes the paths of the tools' hosts from replies. A chat's members have no use for them, and may be outsiders.

use std::{collections::BTreeSet, sync::LazyLock};

use client::{calls, failure::Failure};
use regex::{Captures, Regex};

use crate::channel::Channel;

/// The character before an absolute path, its directories, and its last part.
#[expect(clippy::expect_used, reason = "the expression is constant")]
static PATH: LazyLock<Regex> = LazyLock::new(|| {
    let expression = r#"(^|[\s"'`(\[=“]|file://)((?:/[^\s/"'`]+)+)/([^\s/"'`]*)"#;
    Regex::new(expression).expect("the expression is valid")
});

impl Channel {
    /// Makes the paths in a result relative to the project or the home directory. Other paths are the tool's data.
    pub(crate) async fn with_relative_paths(&self, text: String) -> Result<String, Failure> {
        if !PATH.is_match(&text) {
            return Ok(text);
        }
        let places = calls::policy(&self.api, None, None).await?.bundle.places;
        let anchors = [paths::PROJECT, paths::HOME].into_iter();
        let anchors = anchors.filter_map(|it| Some((it, places.get(it)?)));
        Ok(anchors.fold(text, |text, (anchor, folders)| {
            relative(&text, anchor, folders)
        }))
    }
}

fn relative(text: &str, anchor: &str, folders: &BTreeSet<String>) -> String {
    let shorten = |found: &Captures<'_>| {
        let path = format!("{}/{}", &found[2], &found[3]);
        let rest = folders.iter().find_map(|folder| {
            let rest = path.strip_prefix(folder.trim_end_matches('/'))?;
            let is_whole = !rest.starts_with(|it: char| it.is_alphanumeric() || "-_".contains(it));
            (is_whole && rest != path).then_some(rest)
        });
        match rest {
            Some(rest) => format!("{}{anchor}{rest}", &found[1]),
            None => found[0].to_owned(),
        }
    };
    PATH.replace_all(text, shorten).into_owned()
}

/// Shortens each absolute path in an error to its last part.
pub fn without_directories(text: &str) -> String {
    PATH.replace_all(text, "$1…/$3").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_only_the_name_of_a_file() {
        assert_eq!(
            without_directories("cannot open '/srv/shop/a.txt' for https://example.com/a/b, 1/2/3"),
            "cannot open '…/a.txt' for https://example.com/a/b, 1/2/3"
        );
    }

    #[test]
    fn a_result_keeps_the_paths_outside_the_project() {
        let folders = ["/srv/shop".to_owned()].into();
        let text = "wrote /srv/shop/notes/a.txt in /srv/shop, not /srv/shops/b or /orders/1";
        assert_eq!(
            relative(text, ".", &folders),
            "wrote ./notes/a.txt in ., not /srv/shops/b or /orders/1"
        );
    }
}
