//! Builds an HTTP request from the inputs of a call.

mod body;
mod style;

use reqwest::{
    Method, Request, Url,
    header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue},
};
use serde_json::Value;
use worker::{
    Call,
    wire::{IDEMPOTENCY_KEY, TOKEN, TRACEPARENT, TRACESTATE},
};

use self::style::Escape;
use super::{
    media::{self, Media},
    routes::Routes,
};
use crate::{
    file::{HttpAction, Parameter, Place},
    remote::Credentials,
};

/// The input that becomes the request body.
pub const BODY: &str = "body";

/// The input that selects the body's format, if an operation has several.
pub const MEDIA_TYPE: &str = "bodyMediaType";

/// Returns the method of an operation, or `None` if it is invalid.
pub fn method(action: &HttpAction) -> Option<Method> {
    Method::from_bytes(action.method.to_ascii_uppercase().as_bytes()).ok()
}

/// Returns the request without credentials, or the reason why the inputs are invalid.
pub fn build(
    base: &Url,
    routes: &Routes,
    action: &HttpAction,
    call: &Call,
) -> Result<Request, String> {
    let method = method(action).ok_or_else(|| format!("invalid method `{}`", action.method))?;
    let mut request = Request::new(method, url(base, routes, action, &call.inputs)?);
    *request.headers_mut() = headers(action, call)?;
    if let Some(body) = call.inputs.get(BODY) {
        let requested = call.inputs.get(MEDIA_TYPE).and_then(Value::as_str);
        let content = body::encode(&action.bodies, requested, body)?;
        if !request.headers().contains_key(CONTENT_TYPE) {
            set(request.headers_mut(), "Content-Type", &content.media_type)?;
        }
        *request.body_mut() = Some(content.bytes.into());
    }
    // Some servers respond to these methods with 411 unless `Content-Length` is set.
    let expects_body = [Method::POST, Method::PUT, Method::PATCH].contains(request.method());
    let bytes = request.body().and_then(reqwest::Body::as_bytes);
    if expects_body && bytes.is_none_or(<[u8]>::is_empty) {
        request.headers_mut().insert(CONTENT_LENGTH, 0.into());
    }
    Ok(request)
}

/// Copies a request, sets its URL and adds credentials. Credential headers replace any header of the same name, so
/// that no input can override them.
pub fn with_credentials(
    request: &Request,
    url: &Url,
    credentials: &Credentials,
) -> Option<Request> {
    let mut copy = request.try_clone()?;
    *copy.url_mut() = url.clone();
    credentials.apply(&mut copy);
    Some(copy)
}

fn url(base: &Url, routes: &Routes, action: &HttpAction, inputs: &Value) -> Result<Url, String> {
    let mut target = action.path.clone();
    for (input, parameter, value) in parameters(action, inputs, Place::Path) {
        let Parameter { name, encoding, .. } = parameter;
        let text =
            style::expand_value(name, &value, encoding, Escape::Reserved).unwrap_or_default();
        // An empty or all-dots segment would address another resource, however it is encoded.
        if text.chars().all(|c| c == '.') {
            return Err(format!(
                "`{input}` is `{text}`, which is not a valid path segment"
            ));
        }
        target = target.replace(&format!("{{{name}}}"), &text);
    }
    let (path, fixed_query) = target.split_once('?').unwrap_or((&target, ""));
    routes.check(action, path)?;
    let pairs = parameters(action, inputs, Place::Query).flat_map(|(_, parameter, value)| {
        let Parameter { name, encoding, .. } = parameter;
        style::pairs(name, &value, encoding, Escape::for_query(encoding))
    });
    let pairs = style::join_pairs(pairs.collect(), "&");
    let mut query = vec![base.query().unwrap_or_default(), fixed_query, &pairs];
    query.retain(|part| !part.is_empty());
    let mut url = base.clone();
    url.set_path(&format!("{}{path}", base.path().trim_end_matches('/')));
    url.set_query((!query.is_empty()).then(|| query.join("&")).as_deref());
    Ok(url)
}

fn headers(action: &HttpAction, call: &Call) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    let accept = match &action.response {
        Some(response) => response.accept.as_deref().unwrap_or("*/*"),
        None => media::JSON,
    };
    set(&mut headers, ACCEPT.as_str(), accept)?;
    set(&mut headers, IDEMPOTENCY_KEY, &call.idempotency_key)?;
    for (_, parameter, value) in parameters(action, &call.inputs, Place::Header) {
        let Parameter { name, encoding, .. } = parameter;
        if let Some(text) = style::expand_value(name, &value, encoding, Escape::Nothing) {
            set(&mut headers, name, &text)?;
        }
    }
    let cookies = parameters(action, &call.inputs, Place::Cookie)
        .flat_map(|(_, it, value)| style::pairs(&it.name, &value, &it.encoding, Escape::Cookie));
    let cookies = style::join_pairs(cookies.collect(), "; ");
    let token = if action.reports_later {
        call.token.as_ref()
    } else {
        None
    };
    for (name, value) in [
        ("Cookie", Some(&cookies).filter(|it| !it.is_empty())),
        (TRACEPARENT, call.traceparent.as_ref()),
        (TRACESTATE, call.tracestate.as_ref()),
        (TOKEN, token),
    ] {
        if let Some(value) = value {
            set(&mut headers, name, value)?;
        }
    }
    Ok(headers)
}

fn set(headers: &mut HeaderMap, name: &str, value: &str) -> Result<(), String> {
    let value = HeaderValue::from_str(value)
        .map_err(|_| format!("the value of the header `{name}` contains a control character"))?;
    let name = HeaderName::from_bytes(name.as_bytes())
        .map_err(|_| format!("invalid header name `{name}`"))?;
    headers.insert(name, value);
    Ok(())
}

/// Returns the parameters in one location with their values. An absent value is null, and a parameter with a JSON
/// media type is serialized as JSON.
fn parameters<'a>(
    action: &'a HttpAction,
    inputs: &'a Value,
    place: Place,
) -> impl Iterator<Item = (&'a String, &'a Parameter, Value)> {
    let parameters = action.parameters.iter();
    let parameters = parameters.filter(move |(_, parameter)| parameter.place == place);
    parameters.map(|(input, parameter)| {
        let media_type = parameter.encoding.content_type.as_deref();
        let value = match inputs.get(input) {
            Some(value) if media_type.map(Media::of) == Some(Media::Json) => {
                Value::String(style::json(value))
            }
            value => value.cloned().unwrap_or_default(),
        };
        (input, parameter, value)
    })
}
