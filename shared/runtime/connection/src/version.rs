//! The version that a broker reports.

/// The major, minor and patch numbers.
pub type Version = (u32, u32, u32);

pub fn is_new_enough(version: &str, oldest: (u32, u32)) -> bool {
    parse_version(version).is_some_and(|(major, minor, _)| (major, minor) >= oldest)
}

/// Parses versions such as `2.15.1` and `2.15.0-RC.1`.
pub fn parse_version(version: &str) -> Option<Version> {
    let mut numbers = version.split(['.', '-']).map(str::parse);
    let mut next = || numbers.next()?.ok();
    Some((next()?, next()?, next()?))
}
