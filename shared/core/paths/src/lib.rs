//! File paths, as rules, tasks, channels, the bridge and the hook compare them. The crate does not access a file system.
//!
//! A normalized path starts with an *anchor*: `/`, [`PROJECT`], [`HOME`], [`CREDENTIALS`] or [`ANYWHERE`]. A policy that
//! uses them is the same on every machine.
//!
//! * [`argument`]: the path in a call
//! * [`folders`]: which of a policy's folders contain a path
//! * [`links`]: follows symbolic links
//! * [`protected`]: the files with which an agent could grant itself more
//! * [`requested`]: what a folder in a task covers

pub mod argument;
pub mod folders;
pub mod links;
pub mod protected;
pub mod requested;

use unicode_normalization::UnicodeNormalization as _;

/// The directory of the project file, on the host that runs the tool.
pub const PROJECT: &str = ".";
/// The home directory on that host.
pub const HOME: &str = "~";
/// The credential store and its key on that host.
pub const CREDENTIALS: &str = "$credentials";
/// Any directory.
pub const ANYWHERE: &str = "**";

/// Removes `.`, `..` and extra slashes from a path that starts with an anchor. A `..` that leaves the anchor remains.
pub fn normalize(path: &str) -> String {
    let (anchor, rest) = path.split_once('/').unwrap_or((path, ""));
    let mut names = Vec::new();
    for name in rest.split('/') {
        match name {
            "" | "." => {}
            ".." if anchor.is_empty() || names.last().is_some_and(|it| *it != "..") => {
                names.pop();
            }
            name => names.push(name),
        }
    }
    if names.is_empty() && !anchor.is_empty() {
        return anchor.to_owned();
    }
    format!("{anchor}/{}", names.join("/"))
}

/// Returns the rest of a normalized path that is in the directory, or is the directory.
pub fn relative<'p>(path: &'p str, directory: &str) -> Option<&'p str> {
    let rest = path.strip_prefix(directory.trim_end_matches('/'))?;
    let rest = rest.strip_prefix('/').or(rest.is_empty().then_some(rest))?;
    (rest.split('/').next() != Some("..")).then_some(rest)
}

/// Returns a normalized path and the directories that contain it, innermost first.
pub fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |inner| match inner.rsplit_once('/')? {
        (_, "" | "..") => None,
        ("", _) => Some("/"),
        (parent, _) => Some(parent),
    })
}

/// Returns the form that all spellings of a normalized path share on the disks of macOS and Windows. Different files on
/// another disk can share it too, so use it only to restrict.
pub fn fold(path: &str) -> String {
    // HFS+ ignores these characters.
    let is_ignored = |it: &char| matches!(it, '\u{200c}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{206a}'..='\u{206f}' | '\u{feff}');
    let folded: String = if path.is_ascii() {
        path.to_ascii_lowercase()
    } else {
        // Going through uppercase makes `ẞ`, `ß` and `ss` equal.
        path.nfd()
            .filter(|it| !is_ignored(it))
            .flat_map(char::to_lowercase)
            .flat_map(char::to_uppercase)
            .flat_map(char::to_lowercase)
            .nfc()
            .collect()
    };
    let names: Vec<_> = folded.split('/').map(without_ignored_ending).collect();
    // macOS has several names for these directories.
    let names = names
        .strip_prefix(&["", "system", "volumes", "data"])
        .map_or_else(|| names.clone(), |rest| [&[""], rest].concat());
    match names.as_slice() {
        [""] if !path.is_empty() => "/".to_owned(),
        ["", "private", rest @ ..] if matches!(rest, ["tmp" | "var" | "etc", ..]) => {
            format!("/{}", rest.join("/"))
        }
        _ => names.join("/"),
    }
}

/// Windows ignores final dots and spaces, and the name of the default stream.
fn without_ignored_ending(name: &str) -> &str {
    let plain = name.split_once("::$").map_or(name, |it| it.0);
    match plain.trim_end_matches(['.', ' ']) {
        "" => name,
        trimmed => trimmed,
    }
}
