//! Argument parsers that several commands share.

use std::path::{Path, PathBuf};

use client::{failure::Failure, input::InputText};
use contracts::{canonical::parsing::Reader, duration, plan::Status, time::Timestamp};
use host::clock::{Ambient as _, System};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

pub const STATUSES: &str = "use received, awaiting_draft, drafted, compiled, verified, running, \
                        blocked, paused, stopping, completed, failed, rejected or corrupt";

pub fn parse_enum<T: DeserializeOwned>(text: &str, known: &str) -> Result<T, String> {
    serde_json::from_value(json!(text)).map_err(|_| known.to_owned())
}

pub fn parse_status(text: &str) -> Result<Status, String> {
    parse_enum(text, STATUSES)
}

#[derive(Debug, clap::Args)]
pub struct ProjectArgs {
    /// Project file
    #[arg(long = "project", value_name = "FILE", default_value = project::FILE_NAME)]
    pub file: PathBuf,
}

impl ProjectArgs {
    /// Returns the file to read. In a subfolder of a project, the default is that project's.
    pub fn existing(&self) -> PathBuf {
        match client::context::enclosing_project() {
            Some(root) if self.file.as_os_str() == project::FILE_NAME => root.join(&self.file),
            Some(_) | None => self.file.clone(),
        }
    }
}

/// Parses a date in UTC, `today`, `yesterday`, a timestamp, or a duration before now.
pub fn parse_timestamp(text: &str) -> Result<Timestamp, String> {
    for (name, days_ago) in [("today", 0), ("yesterday", 1)] {
        if text.eq_ignore_ascii_case(name) {
            let start = crate::local_time::start_of_day(System.now(), days_ago);
            return start.ok_or_else(|| "the clock is out of range".to_owned());
        }
    }
    parse_time(text, |ms| {
        Timestamp::from_millis(System.now().as_millis().saturating_sub_unsigned(ms))
    })
}

/// Parses a date in UTC, a timestamp, or a duration after now.
pub fn parse_future_time(text: &str) -> Result<Timestamp, String> {
    parse_time(text, |ms| System.now().plus_ms(ms))
}

/// Parses the same forms as [`parse_future_time`] into the milliseconds until that time.
pub fn parse_lifetime_ms(text: &str) -> Result<u64, String> {
    let now = System.now();
    match parse_time(text, |ms| now.plus_ms(ms))?.since_ms(now) {
        0 => Err("use a duration such as 1h30m, or a time in the future".to_owned()),
        ms => Ok(ms),
    }
}

fn parse_time(text: &str, relative: impl FnOnce(u64) -> Timestamp) -> Result<Timestamp, String> {
    if let Some(time) = contracts::time::parse_date_or_timestamp(text) {
        return Ok(time);
    }
    duration::parse_ms(text).map(relative).map_err(|error| {
        if text.starts_with(|it: char| it.is_ascii_digit()) && !text.contains(['-', ':', '/']) {
            return error.to_string();
        }
        "use a date such as 2026-01-31, a timestamp such as 2026-01-31T09:00:00Z, or a duration such as 1h30m or 1w".to_owned()
    })
}

/// Parses a positive duration into milliseconds.
pub fn parse_duration_ms(text: &str) -> Result<u64, String> {
    match duration::parse_ms(text).map_err(|error| error.to_string())? {
        0 => Err("use a duration of at least 1s".to_owned()),
        ms => Ok(ms),
    }
}

/// Fails if `--output` would overwrite a file that the command reads.
pub fn check_output_differs(input: Option<&Path>, output: Option<&Path>) -> Result<(), Failure> {
    let resolve = |path: Option<&Path>| path?.canonicalize().ok();
    match resolve(output) {
        Some(file) if resolve(input).as_ref() == Some(&file) => Err(Failure::Usage(format!(
            "`{}` is both the input and the output: choose another file for `--output`",
            file.display()
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Options that specify how the intent is planned.
#[derive(Debug, clap::Args)]
pub struct PlanArgs {
    /// Playbook parameter: `name=text` for a string, or `name:=JSON` for other types
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parse_parameter)]
    params: Vec<(String, Value)>,
    /// Use this playbook regardless of the intent's text
    #[arg(long, value_name = "NAME")]
    playbook: Option<String>,
    /// Plan draft: a file, `-` for standard input, or inline JSON
    #[arg(long, value_name = "FILE|JSON")]
    draft: Option<String>,
}

impl PlanArgs {
    /// Returns whether the plan depends on the intent's text, because neither a draft nor a playbook is specified.
    pub const fn is_unspecified(&self) -> bool {
        self.draft.is_none() && self.playbook.is_none()
    }

    /// Adds the draft, the playbook and its parameters to a request.
    pub fn add_to_body(&self, body: &mut Map<String, Value>) -> Result<(), Failure> {
        if let Some(draft) = &self.draft {
            let draft = InputText::read_argument(draft, "--draft")?.object()?;
            body.insert("draft".to_owned(), Value::Object(draft));
        }
        if self.playbook.is_some() || !self.params.is_empty() {
            let metadata = body.entry("metadata").or_insert_with(|| json!({}));
            let Value::Object(metadata) = metadata else {
                return Err(Failure::Usage(
                    "`metadata` in the file is not an object".to_owned(),
                ));
            };
            if let Some(playbook) = &self.playbook {
                metadata.insert("playbook".to_owned(), json!(playbook));
            }
            let params = metadata.entry("params").or_insert_with(|| json!({}));
            if let Value::Object(params) = params {
                params.extend(self.params.iter().cloned());
            }
        }
        Ok(())
    }
}

pub fn parse_intent_text(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("the intent's text must not be empty".to_owned());
    }
    Ok(text.to_owned())
}

pub fn parse_parameter(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or_else(|| "use `name=text` or `name:=JSON`".to_owned())?;
    match name.strip_suffix(':') {
        Some(name) => match Reader::LARGE_INPUT.value(value.as_bytes()) {
            Ok(value) => Ok((name.to_owned(), value)),
            Err(error) => Err(format!("cannot parse `{value}`: {error}")),
        },
        None => Ok((name.to_owned(), json!(value))),
    }
}

/// Parses a reason, which must not be empty.
pub fn parse_reason(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("the text must not be empty".to_owned()),
        text => Ok(text.to_owned()),
    }
}
