//! Reads an HTTP response and converts it to a step's output, with credentials masked.

use std::io::Read;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::canonical::parsing::{Reader, text};
use encoding_rs::Encoding;
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use reqwest::{
    Client, Request, StatusCode,
    header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName},
};
use serde_json::{Map, Value, json};

use super::media::{self, Media};
use crate::{
    OUTPUT_BYTES_MAX, file::HttpAction, mcp::numbers::without_lone_surrogates, remote::Secrets,
};

/// The input that requests the exact bytes of a download, unless the operation has a parameter with this name.
pub const RAW_RESPONSE: &str = "rawResponse";

/// Headers that are omitted from outputs, because they contain credentials or apply only to the connection.
const OMITTED: [&str; 7] = [
    "set-cookie",
    "set-cookie2",
    "authorization",
    "authentication-info",
    "connection",
    "keep-alive",
    "transfer-encoding",
];

pub struct ReceivedResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// `None` if the body exceeds the output size limit.
    pub bytes: Option<Vec<u8>>,
}

pub fn is_raw_requested(action: &HttpAction, inputs: &Value) -> bool {
    inputs.get(RAW_RESPONSE) == Some(&Value::Bool(true))
        && !action.parameters.contains_key(RAW_RESPONSE)
}

/// Sends a request and reads the response, up to the size limit for outputs.
pub async fn fetch(client: &Client, request: Request) -> Result<ReceivedResponse, reqwest::Error> {
    let mut response = client.execute(request).await?;
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > OUTPUT_BYTES_MAX {
            break;
        }
    }
    let mut headers = std::mem::take(response.headers_mut());
    if bytes.len() <= OUTPUT_BYTES_MAX
        && let Some(plain) = decompress(&headers, &bytes)
    {
        bytes = plain;
        headers.remove(CONTENT_ENCODING);
        headers.remove(CONTENT_LENGTH);
    }
    Ok(ReceivedResponse {
        status: response.status(),
        headers,
        bytes: (bytes.len() <= OUTPUT_BYTES_MAX).then_some(bytes),
    })
}

/// Decompresses a body, reading up to one byte past the size limit. Some servers compress a body even if the
/// request did not accept compression.
fn decompress(headers: &HeaderMap, bytes: &[u8]) -> Option<Vec<u8>> {
    let decoder: Box<dyn Read + '_> = match headers
        .get(CONTENT_ENCODING)?
        .to_str()
        .ok()?
        .to_ascii_lowercase()
        .as_str()
    {
        "gzip" | "x-gzip" => Box::new(MultiGzDecoder::new(bytes)),
        "deflate" => Box::new(ZlibDecoder::new(bytes)),
        _ => return None,
    };
    let mut plain = Vec::new();
    decoder
        .take(OUTPUT_BYTES_MAX as u64 + 1)
        .read_to_end(&mut plain)
        .ok()?;
    Some(plain)
}

impl ReceivedResponse {
    pub fn header(&self, name: &HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the step's output, or `None` if the body is too large. With `is_raw`, text is not decoded.
    pub fn output(&self, action: &HttpAction, is_raw: bool, secrets: &Secrets) -> Option<Value> {
        let bytes = self.bytes.as_deref()?;
        let status = self.status.as_u16();
        let media_type = self.header(&CONTENT_TYPE).unwrap_or_default();
        let masked = |mut value| {
            secrets.mask_json(&mut value);
            value
        };
        if action.response.is_none() {
            let text = String::from_utf8_lossy(bytes).into_owned();
            let body = masked(parse_body(text, media_type.contains("json")));
            return Some(json!({ "status": status, "body": body }));
        }
        let headers = masked(self.header_fields());
        let text = if is_raw {
            None
        } else {
            decode_text(bytes, media_type)
        };
        Some(match text {
            Some(text) => {
                let body = masked(parse_body(text, Media::of(media_type) == Media::Json));
                json!({ "status": status, "headers": headers, "body": body })
            }
            None => json!({
                "status": status,
                "headers": headers,
                // Binary data has its own field, so that a plan never mistakes its base64 for text.
                "body": null,
                "bodyBase64": STANDARD.encode(secrets.mask_bytes(bytes)),
            }),
        })
    }

    /// Returns the headers by lowercase name. Repeated headers are joined with commas.
    fn header_fields(&self) -> Value {
        let names = self.headers.keys();
        let names = names.filter(|name| !OMITTED.contains(&name.as_str()));
        let fields = names.map(|name| {
            let values = self.headers.get_all(name).iter().map(|value| {
                let bytes = value.as_bytes();
                str::from_utf8(bytes).map_or_else(|_| latin1(bytes), str::to_owned)
            });
            let values: Vec<String> = values.collect();
            (name.to_string(), values.join(", ").into())
        });
        Value::Object(fields.collect::<Map<_, _>>())
    }
}

/// Decodes the body as text. Returns `None` if it is binary or cannot be decoded without loss.
fn decode_text(bytes: &[u8], media_type: &str) -> Option<String> {
    let essence = media::essence(media_type);
    let charset = media::charset(media_type);
    let textual = ["text/", "json", "xml", "yaml", "script", "urlencoded"];
    let is_text = essence.is_empty()
        || charset.is_some()
        || (textual.iter().any(|it| essence.contains(it)) && !essence.contains("openxml"));
    match charset.as_deref() {
        _ if bytes.is_empty() => Some(String::new()),
        _ if !is_text => None,
        None | Some("utf-8" | "utf8" | "us-ascii") => String::from_utf8(bytes.to_vec()).ok(),
        Some("iso-8859-1" | "latin1") => Some(latin1(bytes)),
        Some("utf-16") => text::decode_text(bytes).ok().map(Into::into),
        Some(label) => {
            let (text, _, has_errors) =
                Encoding::for_label_no_replacement(label.as_bytes())?.decode(bytes);
            (!has_errors).then(|| text.into_owned())
        }
    }
}

fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Parses a JSON body. JSON that cannot be parsed without loss is kept as text.
fn parse_body(text: String, is_json: bool) -> Value {
    if text.is_empty() {
        return Value::Null;
    }
    let json = is_json.then(|| {
        Reader::RESULT
            .value(&without_lone_surrogates(text.as_bytes()))
            .ok()
    });
    json.flatten().unwrap_or(Value::String(text))
}
