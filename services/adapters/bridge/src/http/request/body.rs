//! Request bodies: JSON, forms, multipart messages, and raw text or bytes.

use base64::{
    Engine as _,
    alphabet::STANDARD,
    engine::general_purpose::{GeneralPurpose, NO_PAD},
};
use contracts::canonical::Digest;
use serde_json::{Map, Value};

use super::{
    MEDIA_TYPE,
    style::{self, Escape},
};
use crate::{
    file::{BodyFormat, Encoding, Style},
    http::media::{self, Media},
};

/// Bytes with their media type.
pub struct Content {
    pub media_type: String,
    pub bytes: Vec<u8>,
}

/// One part of a multipart body.
struct Part {
    name: String,
    filename: Option<String>,
    media_type: Option<String>,
    bytes: Vec<u8>,
}

/// Encodes a body in the requested format. The default is the format that matches the body.
pub fn encode(
    formats: &[BodyFormat],
    requested: Option<&str>,
    body: &Value,
) -> Result<Content, String> {
    let format = match requested {
        Some(requested) if formats.len() > 1 => {
            let format = formats.iter().find(|it| it.media_type == requested);
            let unknown = || format!("`{MEDIA_TYPE}`: the operation does not accept `{requested}`");
            Some(format.ok_or_else(unknown)?)
        }
        Some(_) | None => matching_format(formats, body),
    };
    let media_type = format.map_or(media::JSON, |format| &format.media_type);
    if let Some(format) = format {
        check_no_dropped_values(formats, format, body)?;
    }
    let content = |text: String| Content {
        media_type: media_type.to_owned(),
        bytes: text.into_bytes(),
    };
    match (format, Media::of(media_type), body) {
        (None, _, _) | (_, Media::Json, _) => Ok(content(style::json(body))),
        (Some(format), Media::Form, Value::Object(fields)) => Ok(content(form(format, fields))),
        (_, Media::Form, Value::String(encoded)) => Ok(content(encoded.clone())),
        (Some(format), Media::FormData | Media::OtherMultipart, Value::Object(fields)) => {
            multipart(format, fields)
        }
        (_, Media::Raw, _) => file("body", body, Some(media_type)),
        (_, Media::Form | Media::FormData | Media::OtherMultipart, _) => Err(format!(
            "`body` must be an object to be sent as `{media_type}`"
        )),
    }
}

/// Returns the format for a body's files or its list of JSON Patch operations, or else the first other format.
///
/// Like `kubectl patch`, it prefers a strategic merge patch to a merge patch, which would replace a whole list such as
/// a pod's containers.
fn matching_format<'a>(formats: &'a [BodyFormat], body: &Value) -> Option<&'a BodyFormat> {
    let is = |format: &BodyFormat, media_type| media::essence(&format.media_type) == media_type;
    let is_operation = |item: &Value| item.get("op").is_some() && item.get("path").is_some();
    let is_patch = body
        .as_array()
        .is_some_and(|items| !items.is_empty() && items.iter().all(is_operation));
    let preferred = if is_patch {
        media::JSON_PATCH
    } else {
        media::STRATEGIC_MERGE_PATCH
    };
    let find = |matches: &dyn Fn(&BodyFormat) -> bool| formats.iter().find(|it| matches(it));
    find(&|format| format.files.iter().any(|name| body.get(name).is_some()))
        .or_else(|| find(&|format| is(format, preferred)))
        .or_else(|| {
            find(&|format| {
                !is(format, media::JSON_PATCH) && Media::of(&format.media_type) != Media::Raw
            })
        })
        .or(formats.first())
}

/// Rejects a body with `null` or an empty list if it would be sent as a form, which silently omits those values.
/// The check applies only if the operation also accepts JSON: there, such a value clears a field, so omitting it
/// would change the meaning of the request.
fn check_no_dropped_values(
    formats: &[BodyFormat],
    format: &BodyFormat,
    body: &Value,
) -> Result<(), String> {
    let media = |format: &BodyFormat| Media::of(&format.media_type);
    let is_form = media(format) == Media::Form || media(format).is_multipart();
    if !is_form || formats.iter().all(|it| media(it) != Media::Json) {
        return Ok(());
    }
    for (name, value) in body.as_object().into_iter().flatten() {
        let is_deep = |it: &Encoding| it.style == Some(Style::DeepObject);
        let keeps_array =
            is_single_value(format, name) || format.encoding.get(name).is_some_and(is_deep);
        let lost = match value.as_array() {
            Some(_) if keeps_array => continue,
            Some(items) if items.is_empty() => "an empty list",
            Some(items) if items.contains(&Value::Null) => "a list with `null`",
            None if value.is_null() => "`null`",
            Some(_) | None => continue,
        };
        return Err(format!(
            "`body.{name}` is {lost}, which `{}` cannot express: omit the field, or send it in a separate call \
             as JSON",
            format.media_type
        ));
    }
    Ok(())
}

/// Returns whether an array in this field is sent as one JSON value instead of one value per item.
fn is_single_value(format: &BodyFormat, name: &str) -> bool {
    let encoding = format.encoding.get(name);
    let is_untyped = format.untyped.contains(name) && !encoding.is_some_and(has_style);
    !format.files.contains(name) && (is_untyped || encoding.is_some_and(is_json))
}

fn form(format: &BodyFormat, fields: &Map<String, Value>) -> String {
    let default = Encoding::default();
    let pairs = fields.iter().flat_map(|(name, value)| {
        let encoding = format.encoding.get(name).unwrap_or(&default);
        let escape = Escape::for_query(encoding);
        if is_single_value(format, name) || (value.is_object() && !has_style(encoding)) {
            let json = (!value.is_null()).then(|| style::text(value));
            style::pairs(name, &json.into(), &default, escape)
        } else {
            style::pairs(name, value, encoding, escape)
        }
    });
    style::join_pairs(pairs.collect(), "&")
}

fn multipart(format: &BodyFormat, fields: &Map<String, Value>) -> Result<Content, String> {
    let mut parts = Vec::new();
    for (name, value) in fields {
        parts.extend(field_parts(format, name, value)?);
    }
    // The boundary is a digest of all parts, so no part can contain it and a repeated request is identical.
    let digests = parts.iter().map(|part| Digest::of(&part.bytes).to_string());
    let boundary = Digest::of(digests.collect::<String>().as_bytes()).to_string();
    let mut bytes = Vec::new();
    for part in parts {
        let mut head = vec![
            format!("--{boundary}\r\nContent-Disposition: form-data"),
            format!("; name=\"{}\"", escape_disposition_name(&part.name)),
        ];
        let filename = part.filename.as_deref().map(escape_disposition_name);
        head.extend(filename.map(|name| format!("; filename=\"{name}\"")));
        head.extend(part.media_type.map(|it| format!("\r\nContent-Type: {it}")));
        bytes.extend(head.concat().bytes());
        bytes.extend(b"\r\n\r\n");
        bytes.extend(part.bytes);
        bytes.extend(b"\r\n");
    }
    bytes.extend(format!("--{boundary}--\r\n").bytes());
    Ok(Content {
        media_type: format!(
            "{}; boundary={boundary}",
            media::essence(&format.media_type)
        ),
        bytes,
    })
}

fn field_parts(format: &BodyFormat, name: &str, value: &Value) -> Result<Vec<Part>, String> {
    let default = Encoding::default();
    let encoding = format.encoding.get(name).unwrap_or(&default);
    let declared = encoding.content_type.as_deref();
    let is_file = format.files.contains(name);
    if has_style(encoding) && !is_file {
        let pairs = style::pairs(name, value, encoding, Escape::Nothing).into_iter();
        let part = |(name, text): (String, String)| Part {
            name,
            filename: None,
            media_type: None,
            bytes: text.into_bytes(),
        };
        return Ok(pairs.map(part).collect());
    }
    let items = match value.as_array() {
        Some(items) if !is_single_value(format, name) => items.as_slice(),
        Some(_) | None => std::slice::from_ref(value),
    };
    let part = |item: &Value| {
        if is_file {
            let Content { media_type, bytes } = file(name, item, declared)?;
            let filename = item.get("filename").and_then(Value::as_str);
            return Ok(Part {
                name: name.to_owned(),
                filename: Some(filename.unwrap_or(name).to_owned()),
                media_type: Some(media_type),
                bytes,
            });
        }
        let implied = (item.is_object() || item.is_array()).then_some(media::JSON);
        Ok(Part {
            name: name.to_owned(),
            filename: None,
            media_type: declared
                .and_then(first_concrete_type)
                .or(implied)
                .map(str::to_owned),
            bytes: style::text(item).into_bytes(),
        })
    };
    let items = items.iter().filter(|item| !item.is_null());
    items.map(part).collect()
}

/// A lenient decoder that accepts everything the schema of a file input allows.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&STANDARD, NO_PAD.with_decode_allow_trailing_bits(true));

/// Returns the content of a file input, which is a string or an object with `text` or `base64`.
fn file(input: &str, value: &Value, declared: Option<&str>) -> Result<Content, String> {
    let field = |name: &str| value.get(name).and_then(Value::as_str);
    let bytes = match (value.as_str().or_else(|| field("text")), field("base64")) {
        (Some(text), None) => text.as_bytes().to_vec(),
        (None, Some(encoded)) => BASE64
            .decode(encoded.replace(['\r', '\n'], "").trim_end_matches('='))
            .map_err(|error| format!("`{input}` contains invalid base64: {error}"))?,
        (Some(_), Some(_)) | (None, None) => {
            return Err(format!(
                "`{input}` must be a string, or an object with either `text` or `base64`"
            ));
        }
    };
    let media_type = field("contentType").or_else(|| declared.and_then(first_concrete_type));
    let media_type = media_type.unwrap_or(media::BYTES);
    if media_type.contains(char::is_control) {
        return Err(format!(
            "`{input}` has a control character in its `contentType`"
        ));
    }
    Ok(Content {
        media_type: media_type.to_owned(),
        bytes,
    })
}

/// Returns the first media type in a list that is not a range such as `image/*`.
fn first_concrete_type(media_types: &str) -> Option<&str> {
    let mut listed = media_types.split(',').map(str::trim);
    listed.find(|it| !it.contains('*') && !it.contains(char::is_control))
}

/// Escapes a name for `Content-Disposition`, as browsers do.
fn escape_disposition_name(name: &str) -> String {
    name.replace('"', "%22")
        .replace('\r', "%0D")
        .replace('\n', "%0A")
}

const fn has_style(encoding: &Encoding) -> bool {
    encoding.style.is_some() || encoding.explode.is_some() || encoding.allow_reserved
}

fn is_json(encoding: &Encoding) -> bool {
    let declared = encoding.content_type.as_deref();
    !has_style(encoding) && declared.is_some_and(|it| Media::of(it) == Media::Json)
}
