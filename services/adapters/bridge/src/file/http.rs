//! The section of a bridge file that describes an HTTP API.

use std::collections::{BTreeMap, BTreeSet};

use contracts::ids::ActionName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Remote, is_false};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpApi {
    pub server: Remote,
    pub actions: BTreeMap<ActionName, HttpAction>,
    /// All operations of the API, such as `POST /orders/{id:integer}/export.{format=csv,pdf}`. A call is rejected
    /// if its path parameters would route it to a different operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<String>,
}

/// One operation of an API. The input `body` is sent as the request body.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpAction {
    pub method: String,
    /// The path relative to the server URL, with parameters in braces: `/orders/{id}`.
    pub path: String,
    /// The URL of the server for this operation, if it differs from the API's. It receives the same
    /// credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The inputs that are sent outside the body.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, Parameter>,
    /// The formats of the request body. The default is the first that matches the body. If the list is empty,
    /// the body is JSON.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bodies: Vec<BodyFormat>,
    /// If present, the output includes the response headers and preserves binary bodies. Otherwise
    /// it contains only the status and a JSON or UTF-8 body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<ResponseFormat>,
    /// Whether status 202 means that the API reports the result asynchronously, using the token in the `Cp-Token`
    /// header.
    #[serde(default, skip_serializing_if = "is_false")]
    pub reports_later: bool,
}

/// The location of an input in a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Parameter {
    #[serde(rename = "in")]
    pub place: Place,
    /// The parameter name in the request.
    pub name: String,
    #[serde(default, skip_serializing_if = "Encoding::is_default")]
    pub encoding: Encoding,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Place {
    Path,
    Query,
    Header,
    Cookie,
}

/// The serialization of a parameter or a form field. Fields and defaults are those of OpenAPI 3.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Encoding {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub style: Option<Style>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explode: Option<bool>,
    #[serde(default, skip_serializing_if = "is_false")]
    pub allow_reserved: bool,
    /// The media type of the value, such as `application/json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Style {
    Simple,
    Label,
    Matrix,
    Form,
    SpaceDelimited,
    PipeDelimited,
    TabDelimited,
    DeepObject,
}

/// A format for the request body.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BodyFormat {
    pub media_type: String,
    /// The serialization of individual fields in a form or multipart body.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub encoding: BTreeMap<String, Encoding>,
    /// The fields of a multipart body that are files.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub files: BTreeSet<String>,
    /// The fields of a form or multipart body that accept any JSON value. An array in such a field is sent as a
    /// single value.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub untyped: BTreeSet<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResponseFormat {
    /// The `Accept` header. The default is `*/*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept: Option<String>,
    /// The redirect statuses that the API documents as results of the operation.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub redirects: BTreeSet<u16>,
}

impl HttpAction {
    /// Returns whether the HTTP method is safe, that is, read-only by definition.
    pub fn is_safe(&self) -> bool {
        let mut safe = ["GET", "HEAD", "OPTIONS", "TRACE"].iter();
        safe.any(|method| self.method.eq_ignore_ascii_case(method))
    }
}

impl Encoding {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Place {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Path => "path",
            Self::Query => "query",
            Self::Header => "header",
            Self::Cookie => "cookie",
        }
    }
}
