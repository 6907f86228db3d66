//! The section of a bridge file that describes an HTTP API.

use std::collections::BTreeMap;

use contracts::ids::ActionName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Remote, is_false};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpApi {
    pub server: Remote,
    pub actions: BTreeMap<ActionName, HttpAction>,
}

/// One operation of an API. The input `body` is sent as the request's JSON body.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpAction {
    pub method: String,
    /// Below the server's address, with parameters in braces: `/orders/{id}`.
    pub path: String,
    /// The inputs that are sent outside of the body.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, Parameter>,
    /// Whether an answer 202 means that the API reports the end later, with the token in the header
    /// `Cp-Token`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub reports_later: bool,
}

/// The place of an input in a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Parameter {
    #[serde(rename = "in")]
    pub place: Place,
    /// The name there.
    pub name: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Place {
    Path,
    Query,
    Header,
}
