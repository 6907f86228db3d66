//! Reads the storage's key and credentials from files and the environment. Errors never quote a file's content.

use std::{
    collections::BTreeMap,
    env, io,
    path::{Path, PathBuf},
};

use contracts::canonical::parsing::text::decode_text;

use crate::{error::Error, key_source};

const KEY_FALLBACK: &str = "CONTROL_PLANE_STORAGE_KEY_FILE";
const CREDENTIALS_FALLBACK: &str = "CONTROL_PLANE_STORAGE_CREDENTIALS_FILE";

const KEY_CHARS_MIN: usize = 32;

/// Values by upper-case name.
pub(crate) type Variables = BTreeMap<String, String>;

/// Returns an environment variable, unless it is empty.
#[expect(
    clippy::disallowed_methods,
    reason = "credentials are configured through the environment by convention"
)]
pub(crate) fn variable(name: &str) -> Option<String> {
    let value = env::var(name).ok()?;
    Some(value.trim().to_owned()).filter(|it| !it.is_empty())
}

pub(crate) fn key(recorded: &Path) -> Result<Vec<u8>, Error> {
    let file = readable(recorded, variable(KEY_FALLBACK));
    let invalid = |reason: String| {
        Error::Settings(format!(
            "cannot use the storage key `{}`: {reason}",
            file.display()
        ))
    };
    let text = read(&file)
        .map_err(|error| invalid(format!("{error}: check the file, or set `{KEY_FALLBACK}`")))?;
    let key = unquote(&text);
    if key.len() < KEY_CHARS_MIN || !key.chars().all(|it| it.is_ascii_graphic() || it == ' ') {
        return Err(invalid(format!(
            "it must be one line of at least {KEY_CHARS_MIN} random characters, as from `openssl rand -hex 32`"
        )));
    }
    Ok(key.into())
}

pub(crate) fn credentials_file(recorded: Option<&Path>) -> Option<PathBuf> {
    let fallback = variable(CREDENTIALS_FALLBACK);
    match recorded {
        Some(file) => Some(readable(file, fallback)),
        None => fallback.map(PathBuf::from),
    }
}

pub(crate) fn credentials(file: &Path) -> Result<Variables, Error> {
    read(file)
        .map_err(|error| format!("{error}: check the file, or set `{CREDENTIALS_FALLBACK}`"))
        .and_then(|text| parse_credentials(&text, variable("AWS_PROFILE").as_deref()))
        .map_err(|reason| {
            Error::Settings(format!(
                "cannot use the storage credentials `{}`: {reason}",
                file.display()
            ))
        })
}

/// Returns the settings of a profile in the files of the AWS CLI.
pub(crate) fn profile(name: &str) -> Result<Variables, Error> {
    let mut settings = Variables::new();
    // As in the CLI, the credentials file takes precedence.
    for (overriding, default) in [
        ("AWS_CONFIG_FILE", "config"),
        ("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
    ] {
        let usual = || Some(env::home_dir()?.join(".aws").join(default));
        let file = variable(overriding).map(PathBuf::from).or_else(usual);
        if let Some(file) = file.filter(|it| it.exists()) {
            let text = read(&file).map_err(|error| {
                Error::Settings(format!("cannot read `{}`: {error}", file.display()))
            })?;
            settings.extend(parse_profile(&text, name));
        }
    }
    Ok(settings)
}

/// Skips what it cannot read, because these files also have settings for other programs.
fn parse_profile(text: &str, wanted: &str) -> Variables {
    let mut settings = Variables::new();
    let mut is_wanted = false;
    for line in text.lines() {
        match section(line) {
            Some(name) => is_wanted = name == wanted,
            None if is_wanted => settings.extend(parse_credentials(line, None).unwrap_or_default()),
            None => {}
        }
    }
    settings
}

/// Returns the name of the profile that a line starts.
fn section(line: &str) -> Option<&str> {
    let name = line.trim().strip_prefix('[')?.split_once(']')?.0;
    Some(name.trim_start_matches("profile ").trim())
}

/// Parses `NAME=value` lines. If they are grouped into several profiles, returns those of `wanted` or `default`.
fn parse_credentials(text: &str, wanted: Option<&str>) -> Result<Variables, String> {
    let mut profiles: BTreeMap<&str, Variables> = BTreeMap::new();
    let mut profile = "default";
    for (index, line) in text.lines().enumerate() {
        let line = line
            .split_once(" #")
            .map_or(line, |(content, _)| content)
            .trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(name) = section(line) {
            profile = name;
            continue;
        }
        let invalid = || {
            format!(
                "line {} must have the form `AWS_ACCESS_KEY_ID=value`",
                index + 1
            )
        };
        let (name, value) = line
            .trim_start_matches("export ")
            .split_once('=')
            .ok_or_else(invalid)?;
        let value = unquote(value);
        if value.starts_with(['"', '\'']) || value.contains(char::is_control) {
            return Err(invalid());
        }
        if !value.is_empty() {
            let name = name.trim().to_ascii_uppercase();
            let name = format!("AWS_{}", name.trim_start_matches("AWS_"));
            profiles
                .entry(profile)
                .or_default()
                .insert(name, value.to_owned());
        }
    }
    if profiles.len() > 1 {
        let wanted = wanted.unwrap_or("default");
        return profiles
            .remove(wanted)
            .ok_or_else(|| format!("it has no profile `{wanted}`: set `AWS_PROFILE`"));
    }
    let only = profiles.into_values().next();
    only.ok_or_else(|| "it must set `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`".to_owned())
}

/// The recorded path is that of the host that configured the storage, and may not exist on this one.
fn readable(recorded: &Path, fallback: Option<String>) -> PathBuf {
    match fallback {
        Some(fallback) if key_source::read(recorded).is_err() => fallback.into(),
        Some(_) | None => recorded.to_owned(),
    }
}

/// Content that is not text reads as empty, so that the caller reports the expected format.
fn read(file: &Path) -> io::Result<String> {
    let bytes = key_source::read(file)?;
    Ok(decode_text(&bytes)
        .unwrap_or_default()
        .trim_end()
        .to_owned())
}

fn unquote(text: &str) -> &str {
    let text = text.trim();
    let inside = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::NamedTempFile;

    use super::*;

    fn file_with(content: impl AsRef<[u8]>) -> NamedTempFile {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, content).unwrap();
        file
    }

    fn encodings(text: &str) -> [NamedTempFile; 3] {
        let windows = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
        let wide: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        [file_with(text), file_with(windows), file_with(wide)]
    }

    #[test]
    fn a_key_does_not_depend_on_its_encoding() {
        let clean = "aB3+/=_-".repeat(4);
        for file in [clean.clone(), format!("\"{clean}\" ")]
            .iter()
            .flat_map(|it| encodings(it))
        {
            assert_eq!(key(file.path()).unwrap(), clean.as_bytes());
        }
        for content in [
            b"short".to_vec(),
            vec![0x80; 64],
            format!("{clean}\n{clean}").into(),
        ] {
            assert!(key(file_with(content).path()).is_err());
        }
    }

    #[test]
    fn credentials_do_not_depend_on_their_format() {
        for text in [
            "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=a/b=",
            "# Backup\nexport AWS_ACCESS_KEY_ID='id' # old\nAWS_SECRET_ACCESS_KEY=\"a/b=\"",
            "[backup]\naws_access_key_id = id\naws_secret_access_key = a/b=",
        ] {
            for file in encodings(text) {
                let found = credentials(file.path()).unwrap();
                assert_eq!(found["AWS_ACCESS_KEY_ID"], "id");
                assert_eq!(found["AWS_SECRET_ACCESS_KEY"], "a/b=");
            }
        }
        for text in ["", "hunter2", "AWS_SECRET_ACCESS_KEY=\"hunter2"] {
            assert!(
                !parse_credentials(text, None)
                    .unwrap_err()
                    .contains("hunter2")
            );
        }
    }

    #[test]
    fn profiles_are_not_mixed() {
        let parse = |wanted| parse_credentials("[default]\nregion=a\n[other]\nregion=b", wanted);
        assert_eq!(parse(None).unwrap()["AWS_REGION"], "a");
        assert_eq!(parse(Some("other")).unwrap()["AWS_REGION"], "b");
        assert!(parse(Some("third")).is_err());
    }

    #[test]
    fn a_shared_file_yields_only_the_named_profile() {
        let text = "[default]\naws_access_key_id = other\n[profile backup]\ncredential_process = \"/a b\" c\nregion = b\n[sso-session x]\nregion = c";
        assert_eq!(
            parse_profile(text, "backup"),
            [("AWS_REGION".to_owned(), "b".to_owned())].into()
        );
        assert!(parse_profile(text, "missing").is_empty());
    }

    #[test]
    fn the_fallback_replaces_only_an_unreadable_file() {
        let file = file_with("");
        let path = file.path().to_owned();
        assert_eq!(readable(&path, Some("other".to_owned())), path);
        drop(file);
        assert_eq!(
            readable(&path, Some("other".to_owned())),
            Path::new("other")
        );
    }
}
