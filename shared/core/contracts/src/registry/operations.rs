//! The commands and queries of the registry.
//!
//! * [`table`]: the table of all operations
//! * [`errors`]: lists of errors that several operations share

mod declare;
mod errors;
mod table;

use schemars::Schema;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{
    grant::Grant,
    section::{Section, VERSION},
};
use crate::{event::EventName, facts::Actor, problem::Code, subject::ROOT};

pub use table::OperationName;

/// A command or a query.
#[derive(Debug)]
pub struct Operation {
    pub key: &'static str,
    pub version: &'static str,
    pub kind: Kind,
    pub section: Section,
    /// The capability that provides the operation. `None` for operations that are not in the reference contract.
    pub capability: Option<&'static str>,
    pub grant: Grant,
    /// A grant that is sufficient for the caller's own work. The handler must then hide everyone else's: see
    /// [`Self::owner_limit`].
    pub own_grant: Option<Grant>,
    /// Input fields that change the required grant.
    pub grant_variations: &'static [GrantVariation],
    /// Input fields that contain personal data.
    pub pii: &'static [&'static str],
    /// Output paths that contain personal data. `*` matches every item.
    pub output_pii: &'static [&'static str],
    pub idempotent: bool,
    /// Errors in addition to [`COMMON_ERRORS`].
    pub errors: &'static [Code],
    /// Events that any service appends as a result of the operation.
    pub emits: &'static [EventName],
    /// A resource path that is served in addition to `/v1/<operation>`. Names in braces are input fields.
    pub route: Option<&'static str>,
    /// The input field that identifies the actor. It defaults to the caller.
    pub actor_field: Option<&'static str>,
    /// The path to the input values that may exceed the usual size limits. `*` matches every item of an array.
    pub large_values: Option<&'static [&'static str]>,
    /// Whether the operation accepts an idempotency key.
    pub accepts_idempotency_key: bool,
    pub(super) example: fn() -> Value,
    input: fn() -> Schema,
    output: fn() -> Schema,
}

/// A function that is generic over an operation's input type. See [`OperationName::visit_input`].
pub trait InputVisitor {
    type Output;

    fn visit<T: DeserializeOwned>(self) -> Self::Output;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Command,
    Query,
}

impl Kind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Query => "query",
        }
    }
}

/// A change to the required grant that depends on an input field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantVariation {
    /// This grant is sufficient if the field is present.
    SufficientIfPresent { member: &'static str, grant: Grant },
    /// If the field is true, this grant is also required, unless the caller is the execution's requester. The
    /// requester is known only after the execution is loaded, so the service that handles the request performs the
    /// check.
    RequiredForOthers { member: &'static str, grant: Grant },
}

/// An operation of the reference contract that this build recognizes but does not implement.
#[derive(Debug)]
pub struct UnimplementedOperation {
    pub key: &'static str,
    pub version: &'static str,
    pub kind: Kind,
}

/// Errors that any operation may return.
pub const COMMON_ERRORS: [Code; 17] = [
    Code::InvalidInput,
    Code::InvalidJson,
    Code::TooDeep,
    Code::Unauthenticated,
    Code::Forbidden,
    Code::ForgedRequest,
    Code::NotFound,
    Code::MethodNotAllowed,
    Code::AnswerTooLarge,
    Code::BodyTooLarge,
    Code::UnsupportedMediaType,
    Code::RateLimited,
    Code::Internal,
    Code::LogUnavailable,
    Code::ServiceUnavailable,
    Code::TokenUnverifiable,
    Code::WorkspaceMismatch,
];

impl OperationName {
    /// Returns the name used in paths and subjects, without the `controlPlane.` prefix.
    pub fn short_name(self) -> &'static str {
        let key = self.entry().key;
        key.strip_prefix(ROOT)
            .and_then(|rest| rest.strip_prefix('.'))
            .unwrap_or(key)
    }
}

impl Operation {
    /// Creates an entry for a reference contract operation, with default values.
    const fn of(
        key: &'static str,
        kind: Kind,
        grant: Grant,
        input: fn() -> Schema,
        output: fn() -> Schema,
    ) -> Self {
        Self {
            key,
            version: VERSION,
            kind,
            section: Section::Reference,
            capability: None,
            grant,
            own_grant: None,
            grant_variations: &[],
            pii: &[],
            output_pii: &[],
            idempotent: matches!(kind, Kind::Query),
            errors: &[],
            emits: &[],
            route: None,
            actor_field: None,
            large_values: None,
            accepts_idempotency_key: false,
            example: || Value::Null,
            input,
            output,
        }
    }

    /// Returns the JSON Schema of the input.
    pub fn input(&self) -> Schema {
        (self.input)()
    }

    /// Returns the JSON Schema of the output.
    pub fn output(&self) -> Schema {
        (self.output)()
    }

    /// Returns all errors that the operation can return.
    pub fn all_errors(&self) -> impl Iterator<Item = Code> {
        COMMON_ERRORS.into_iter().chain(self.errors.iter().copied())
    }

    /// Returns `actor` if it may call this operation only for its own work.
    pub fn owner_limit<'a>(&self, actor: &'a Actor) -> Option<&'a Actor> {
        let is_sufficient = |variation: &GrantVariation| match variation {
            GrantVariation::SufficientIfPresent { grant, .. } => grant.is_held_by(actor),
            GrantVariation::RequiredForOthers { .. } => false,
        };
        let is_unlimited = self.own_grant.is_none()
            || self.grant.is_held_by(actor)
            || self.grant_variations.iter().any(is_sufficient);
        (!is_unlimited).then_some(actor)
    }

    /// Checks that `actor` may call this operation with `input`. On failure, returns the missing grant.
    pub fn authorize(&self, actor: &Actor, input: &Map<String, Value>) -> Result<(), Grant> {
        let is_present = |field: &str| input.get(field).is_some_and(|value| !value.is_null());
        let mut is_authorized =
            self.grant.is_held_by(actor) || self.own_grant.is_some_and(|it| it.is_held_by(actor));
        for variation in self.grant_variations {
            match *variation {
                GrantVariation::SufficientIfPresent {
                    member: field,
                    grant,
                } => {
                    is_authorized |= is_present(field) && grant.is_held_by(actor);
                }
                GrantVariation::RequiredForOthers { .. } => {}
            }
        }
        if is_authorized {
            Ok(())
        } else {
            Err(self.grant)
        }
    }
}

const fn command(key: &'static str) -> UnimplementedOperation {
    UnimplementedOperation {
        key,
        version: "1.0.0",
        kind: Kind::Command,
    }
}

const fn query(key: &'static str) -> UnimplementedOperation {
    UnimplementedOperation {
        key,
        version: "1.0.0",
        kind: Kind::Query,
    }
}

pub static UNIMPLEMENTED: [UnimplementedOperation; 3] = [
    command("controlPlane.execution.evidence.export"),
    query("controlPlane.execution.lane.get"),
    query("controlPlane.execution.lane.list"),
];
