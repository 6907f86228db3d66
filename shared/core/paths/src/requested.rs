//! What a folder covers if a user names it in a task, or an approver allows it. The tool and its host are unknown, so paths
//! are compared as text, and anything that a tool could expand is outside. Replay repeats these decisions.

/// The number of enclosing folders that are considered.
const DEPTH_MAX: usize = 16;

pub fn separator(path: &str) -> char {
    if matches!(path.as_bytes(), [_, b':', b'\\', ..]) {
        '\\'
    } else {
        '/'
    }
}

/// Returns whether a segment is an ordinary name. Hidden files are not, because they often configure programs.
fn is_plain(segment: &str) -> bool {
    segment.starts_with(|c: char| c.is_alphanumeric() || c == '_')
        && !segment.ends_with([' ', '.'])
        && !segment.contains(" .")
        && segment
            .chars()
            .all(|c| c.is_alphanumeric() || " ._-+()@".contains(c))
}

/// Returns the path itself and the folders that cover it, innermost first. The root and `~` cover nothing.
pub fn enclosing(path: &str) -> impl Iterator<Item = &str> {
    let separator = separator(path);
    let own = path.strip_suffix(separator).unwrap_or(path);
    let folders = std::iter::successors(Some(own), move |inner| {
        let (parent, name) = inner.rsplit_once(separator)?;
        is_plain(name).then_some(parent)
    });
    folders
        .take(DEPTH_MAX)
        .filter(|it| it.contains(char::is_alphanumeric) && !it.ends_with(':'))
}

/// Returns whether a path has only ordinary names.
pub fn is_ordinary(path: &str) -> bool {
    let separator = separator(path);
    let mut segments = path.trim_end_matches(separator).split(separator);
    let is_root = |it: &str| matches!(it, "" | "." | "~") || separator == '\\';
    path.contains(char::is_alphanumeric)
        && segments
            .next()
            .is_some_and(|it| is_root(it) || is_plain(it))
        && segments.all(is_plain)
}

/// Returns the folder that an approver can allow for a path: the path itself if it names a folder, or else its parent.
pub fn approvable<'a>(input: &str, path: &'a str) -> Option<&'a str> {
    let input = input.to_ascii_lowercase();
    let is_folder = path.ends_with(separator(path))
        || ["dir", "folder", "repo", "root", "cwd"]
            .iter()
            .any(|it| input.contains(it));
    let folder = enclosing(path).nth(usize::from(!is_folder))?;
    (!folder.contains("..")).then_some(folder)
}
