//! Media types, grouped by how their content is encoded.

/// A group of media types. The variants are in the importer's order of preference for a request body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Media {
    Json,
    Form,
    FormData,
    OtherMultipart,
    /// Text or bytes that are passed through.
    Raw,
}

pub const JSON: &str = "application/json";
pub const JSON_PATCH: &str = "application/json-patch+json";
pub const STRATEGIC_MERGE_PATCH: &str = "application/strategic-merge-patch+json";
pub const FORM: &str = "application/x-www-form-urlencoded";
pub const FORM_DATA: &str = "multipart/form-data";
pub const BYTES: &str = "application/octet-stream";

impl Media {
    pub fn of(media_type: &str) -> Self {
        match essence(media_type).as_str() {
            FORM => Self::Form,
            FORM_DATA => Self::FormData,
            other if other.starts_with("multipart/") => Self::OtherMultipart,
            other if other.ends_with("/json") || other.ends_with("+json") => Self::Json,
            _ => Self::Raw,
        }
    }

    pub const fn is_multipart(self) -> bool {
        matches!(self, Self::FormData | Self::OtherMultipart)
    }
}

/// Returns a media type in lower case, without parameters.
pub fn essence(media_type: &str) -> String {
    let essence = media_type.split(';').next().unwrap_or_default();
    essence.trim().to_ascii_lowercase()
}

/// Returns the `charset` parameter in lower case.
pub fn charset(media_type: &str) -> Option<String> {
    media_type.split(';').skip(1).find_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        let is_charset = name.trim().eq_ignore_ascii_case("charset");
        is_charset.then(|| value.trim().trim_matches('"').to_ascii_lowercase())
    })
}
