//! Lets every command accept the start of an execution ID.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use client::{api::Api, failure::Failure};
use contracts::{ids::ExecutionId, operations::execution::ListOutput, registry::OperationName};
use serde_json::json;

/// A valid ID that replaces a prefix until the control plane is known.
pub const PLACEHOLDER: &str = "00000000-0000-0000-0000-000000000000";

/// What an erasure's target can have before the ID.
const TARGET_KIND: &str = "execution:";

const CHARS_MIN: usize = 4;

/// The most executions that are compared with a prefix: one page.
const COMPARED_MAX: u32 = 500;

/// The start of an execution ID on a command line.
#[derive(Debug)]
pub struct Prefix {
    text: String,
    /// The index of the argument.
    index: usize,
    /// The option's name and `=`, if they are part of that argument.
    option: String,
}

impl Prefix {
    /// Returns the prefix that caused a parsing error, if one did.
    pub fn of(error: &clap::Error, arguments: &[OsString]) -> Option<Self> {
        let argument = error.get(ContextKind::InvalidArg)?.to_string();
        let value = error.get(ContextKind::InvalidValue)?.to_string();
        let text = value.strip_prefix(TARGET_KIND).unwrap_or(&value);
        let is_prefix = error.kind() == ErrorKind::ValueValidation
            && (argument.to_lowercase().contains("execution") || argument.contains("TARGET"))
            && (CHARS_MIN..PLACEHOLDER.len()).contains(&text.len())
            && text.chars().all(|it| it.is_ascii_hexdigit() || it == '-');
        let mut candidates = arguments.iter().enumerate().skip(1);
        let found = candidates.find_map(|(index, it)| {
            let option = it.to_str()?.strip_suffix(&value)?;
            (option.is_empty() || option.ends_with('=')).then(|| (index, option.to_owned()))
        });
        let (index, option) = found?;
        is_prefix.then(|| Self {
            text: text.to_lowercase(),
            index,
            option,
        })
    }

    pub fn replace(&self, arguments: &mut [OsString], id: &str) {
        if let Some(argument) = arguments.get_mut(self.index) {
            *argument = format!("{}{id}", self.option).into();
        }
    }

    /// Fails unless exactly one execution has this prefix.
    pub async fn resolve(&self, api: &Api) -> Result<ExecutionId, Failure> {
        let text = &self.text;
        let input = if text.len() >= ExecutionId::SHORT_CHARS {
            json!({ "search": text, "limit": COMPARED_MAX })
        } else {
            json!({ "limit": COMPARED_MAX })
        };
        let listed: ListOutput = api.call(OperationName::ExecutionList, &input).await?;
        let ids = listed.items.iter().map(|it| it.execution_id);
        let ids: Vec<_> = ids.filter(|it| it.to_string().starts_with(text)).collect();
        Err(Failure::Usage(match ids.as_slice() {
            _ if listed.next_cursor.is_some() => {
                format!("`{text}` is too short to identify an execution: type more of its ID")
            }
            [only] => return Ok(*only),
            [] => format!(
                "no execution ID starts with `{text}`: see `controlplane log`, or `report erasures` for erased ones"
            ),
            several => {
                let ids: Vec<_> = several.iter().map(ToString::to_string).collect();
                format!(
                    "several execution IDs start with `{text}`: use one of\n{}",
                    ids.join("\n")
                )
            }
        }))
    }
}
