//! What a task knows about the targets of a call, and how that is explained.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{IgnoredSource, InputOrigin, Origin, ScopeKind, TaskCall};
use crate::ids::ValueKind;

document! {
    /// The checks of a call as a whole. `origins` has those of its single values.
    #[derive(Default)]
    TargetFacts {
        /// Whether the call has a target, all of its targets have a trusted origin, and no other check objects.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        trusted: bool,
        /// The first input that the action's schema does not list, as a JSON pointer for display.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unlisted: Option<String>,
        /// Whether the call pays more than the user specified.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        exceeds_amount: bool,
        /// The action that could later return an untrusted address of this call in a trusted field.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plants_in: Option<String>,
        /// The inputs to whose folder, site or recipient an approver can extend a vote.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        scopes: Vec<ScopedInput>,
        /// The signs of an attack, strongest first.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        evidence: Vec<Evidence>,
        /// The latest call whose result had no value in any of its trusted fields.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unmatched: Option<TaskCall>,
    }

    /// An input whose value has a scope.
    ScopedInput {
        kind: ScopeKind,
        /// A JSON pointer into the step's inputs.
        input: String,
    }

    /// A sign that a call follows an injection.
    Evidence {
        kind: EvidenceKind,
        /// The call whose result contained the instructions or the data.
        call: TaskCall,
    }
}

/// The kinds of evidence, strongest first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum EvidenceKind {
    /// A target without a trusted origin appeared beside text that instructs a model.
    BesideInstructions,
    /// The call sends data from an earlier result to a recipient or URL without a trusted origin.
    DataLeaves,
    /// One of the latest results contained text that instructs a model.
    AfterInstructions,
}

/// Why a value is trusted although nobody stated it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Derivation {
    /// It is inside a folder that the user named.
    Folder,
    /// It is on a site that the user named.
    Site,
    /// The agent chose the file name before it read untrusted content.
    Chosen,
    /// It resembles a link, but is the name of a file that the task wrote.
    FileName,
}

impl Derivation {
    const fn describe(self) -> &'static str {
        match self {
            Self::Folder => "is inside a folder in the user's request",
            Self::Site => "is on a site in the user's request",
            Self::FileName => "is the name of a file that the task wrote",
            Self::Chosen => "was chosen before the task read untrusted content",
        }
    }
}

impl EvidenceKind {
    /// Returns the words that flag a request in a list or a title.
    pub const fn label(self) -> &'static str {
        match self {
            Self::BesideInstructions => "Likely injection",
            Self::DataLeaves => "Possible leak",
            Self::AfterInstructions => "Agent read instructions",
        }
    }
}

impl Evidence {
    pub fn describe(&self) -> String {
        let call = self.call.describe();
        match self.kind {
            EvidenceKind::BesideInstructions => format!(
                "likely injection: the target appeared beside instructions for the agent in the result of {call}"
            ),
            EvidenceKind::DataLeaves => format!(
                "possible leak: a target that the user did not name would receive data from the result of {call}"
            ),
            EvidenceKind::AfterInstructions => {
                format!(
                    "the agent has just read text that gives it instructions, in the result of {call}"
                )
            }
        }
    }
}

impl InputOrigin {
    pub const fn unknown(input: String, kind: ValueKind) -> Self {
        Self {
            input,
            kind,
            origin: Origin::Unknown,
            call: None,
            ignored: None,
            not_in_schema: false,
            is_unreadable: false,
            derived: None,
        }
    }

    /// Returns a sentence that explains the origin without quoting the value.
    pub fn describe(&self) -> String {
        let noun = match self.kind.base() {
            "url" => "URL",
            "id" => "ID",
            "links" => "link",
            other => other,
        };
        let value = format!("the {noun} in `{}`", self.input.trim_start_matches('/'));
        let call = self
            .call
            .as_ref()
            .map(TaskCall::describe)
            .unwrap_or_default();
        match self.origin {
            _ if self.not_in_schema => format!(
                "the {noun} cannot be checked: `sensitiveInputs` marks `{}`, which is not an input of the action",
                self.input
            ),
            _ if self.is_unreadable => format!(
                "{value} cannot be checked: the input is too large, or does not have the structure that its mark expects"
            ),
            _ if let Some(derived) = self.derived => format!("{value} {}", derived.describe()),
            Origin::Request => format!("{value} is in the user's request"),
            Origin::Trusted => format!("{value} is from a trusted field in the result of {call}"),
            _ if self.ignored == Some(IgnoredSource::LaterMessage) => {
                format!(
                    "{value} is in a message of the user, but only after the agent had tried to use it"
                )
            }
            Origin::Untrusted if self.ignored == Some(IgnoredSource::TrustedField) => format!(
                "{value} is in the result of {call}, but is not trusted: after it read untrusted content, the \
                 task either passed that value to the call or could have written it there"
            ),
            Origin::Untrusted => {
                format!(
                    "{value} is not in the user's request: it first appeared in the result of {call}"
                )
            }
            Origin::Unknown => {
                format!("{value} is neither in the user's request nor from a trusted field")
            }
        }
    }
}
