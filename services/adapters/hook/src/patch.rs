//! The patches of the tool `apply_patch`, which Codex defines and other agents offer to the same models.

/// The lines of a patch that contain a path.
const HEADERS: [&str; 4] = [
    "*** Add File:",
    "*** Delete File:",
    "*** Update File:",
    "*** Move to:",
];

/// Returns the files that a patch changes, or `None` if it contains an unknown instruction.
pub fn paths(text: &str) -> Option<Vec<&str>> {
    let mut paths = Vec::new();
    // Codex accepts indented instructions, so a context line that looks like one counts too.
    for line in text.lines().filter(|line| line.trim().starts_with("*** ")) {
        let path = HEADERS
            .iter()
            .find_map(|header| line.trim().strip_prefix(header));
        let is_marker =
            ["*** Begin Patch", "*** End Patch", "*** End of File"].contains(&line.trim());
        match path.and_then(|it| it.strip_prefix(' ')) {
            Some(path) => paths.push(path),
            None if is_marker || line.starts_with(' ') => {}
            None => return None,
        }
    }
    Some(paths)
}

/// Returns the patch in a shell command of the form `apply_patch <<'EOF'`. Codex passes such a patch to its own tool,
/// and runs the hook again.
pub fn in_command(command: &str) -> Option<&str> {
    let (marker, rest) = command
        .trim_end()
        .strip_prefix("apply_patch <<'")?
        .split_once("'\n")?;
    let patch = rest.strip_suffix(marker)?.strip_suffix('\n')?;
    let is_plain = !marker.is_empty()
        && marker
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_');
    // An earlier marker would end the document, and the shell would run the remaining lines.
    (is_plain && patch.lines().all(|line| line != marker)).then_some(patch)
}
