//! Follows symbolic links.

use std::{
    collections::BTreeSet,
    io,
    path::{Component, Path, PathBuf},
};

use unicode_normalization::UnicodeNormalization as _;

use crate::folders::{Places, absolute};

/// The number of symbolic links that one path may go through.
const LINKS_MAX: usize = 40;

/// Returns the target of a link, as [`Path::read_link`] does.
pub type ReadLink = fn(&Path) -> io::Result<PathBuf>;

/// Resolves symbolic links. Unlike `fs::canonicalize`, it accepts a file that does not exist yet, even behind a link.
pub fn real_path(path: &Path, read_link: ReadLink) -> PathBuf {
    let mut links_left = LINKS_MAX;
    follow(PathBuf::new(), path, read_link, &mut links_left)
}

/// Returns every file that an absolute path can refer to. Tools disagree about whether to resolve `..` before or after
/// symbolic links.
pub fn targets(path: &str, read_link: ReadLink) -> BTreeSet<PathBuf> {
    [path, &crate::normalize(path)]
        .map(|it| real_path(Path::new(it), read_link))
        .into()
}

/// Returns a path of this machine as policies compare it.
pub fn text(path: &Path) -> String {
    path.to_string_lossy().nfc().collect()
}

/// Returns `anchors`, and the targets of those `folders` that are behind a link.
pub fn with_targets<'a>(
    anchors: &Places,
    folders: impl IntoIterator<Item = &'a String>,
    read_link: ReadLink,
) -> Places {
    let mut places = anchors.clone();
    for folder in folders {
        let known: BTreeSet<_> = absolute(folder, anchors).collect();
        let targets = known
            .iter()
            .map(|it| text(&real_path(Path::new(it), read_link)));
        for target in targets.filter(|it| !known.contains(it)) {
            places.entry(folder.clone()).or_default().insert(target);
        }
    }
    places
}

fn follow(mut real: PathBuf, path: &Path, read_link: ReadLink, links_left: &mut usize) -> PathBuf {
    for component in path.components().filter(|it| *it != Component::CurDir) {
        if component == Component::ParentDir {
            real.pop();
            continue;
        }
        real.push(component);
        if *links_left > 0
            && let Ok(target) = read_link(&real)
        {
            *links_left -= 1;
            real.pop();
            real = follow(real, &target, read_link, links_left);
        }
    }
    real
}
