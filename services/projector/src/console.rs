//! The web console: pages, scripts and styles embedded in the projector. The pages call the public API and contain
//! nothing that requires authentication.
//!
//! There are deliberately no console-only API endpoints.

use std::{collections::BTreeMap, io::Read as _, sync::Mutex};

use axum::{
    Router,
    body::Bytes,
    extract::{Path, rejection::PathRejection},
    http::{
        HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri,
        header::{
            ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY,
            CONTENT_TYPE, ETAG, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
        },
    },
    response::{IntoResponse as _, Response},
    routing::get,
};
use contracts::{
    canonical::Digest,
    problem::{Code, Problem},
    registry::routing::{ASSETS, PAGES},
};
use edge::http::{HttpRejection, fallback};
use flate2::{Compression, read::GzEncoder};
use host::mutex::lock;
use rust_embed::{Embed, EmbeddedFile};

use crate::{api::method_not_allowed, query_response::matches_etag};

const DOCUMENT: &str = "index.html";

/// The content security policy, which forbids external resources, inline scripts and framing.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
    font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

/// The headers sent with every file.
static SECURITY_HEADERS: [(HeaderName, HeaderValue); 5] = [
    (
        CONTENT_SECURITY_POLICY,
        HeaderValue::from_static(CONTENT_POLICY),
    ),
    (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    (REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
    (
        HeaderName::from_static("cross-origin-opener-policy"),
        HeaderValue::from_static("same-origin"),
    ),
    // Always revalidate, so that after an upgrade the new document is never used with cached old scripts.
    (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
];

/// Returns the routes for the pages and their assets. They require no credential.
pub fn routes<Files: Embed + 'static>() -> Router {
    let document = async |headers: HeaderMap| match Files::get(DOCUMENT) {
        Some(file) => Ok(serve_file(file, &headers)),
        None => Err(HttpRejection::from(Problem::new(
            Code::NotFound,
            "this projector was built without the console: build `services/adapters/console`, then rebuild the projector",
        ))),
    };
    let asset = async |name: Result<Path<String>, PathRejection>, uri: Uri, headers: HeaderMap| {
        let found = name.ok();
        let found = found.and_then(|Path(name)| Files::get(&format!("assets/{name}")));
        match found {
            Some(file) => Ok(serve_file(file, &headers)),
            None => Err(fallback(Method::GET, uri).await),
        }
    };
    PAGES
        .into_iter()
        .fold(Router::new(), |router, page| {
            router.route(page, get(document).fallback(method_not_allowed))
        })
        .route(ASSETS, get(asset).fallback(method_not_allowed))
}

/// Builds the response: the file, or a 304 if the browser's cached copy is current.
fn serve_file(file: EmbeddedFile, request_headers: &HeaderMap) -> Response {
    let digest = Digest::from_bytes(file.metadata.sha256_hash());
    let compressed = accepts_gzip(request_headers)
        .then(|| compress(digest, &file.data))
        .flatten();
    let tag = format!(
        "\"{digest}{}\"",
        if compressed.is_some() { "-gzip" } else { "" }
    );
    let mut response = if matches_etag(request_headers, &tag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        let kind = match file.metadata.mimetype() {
            text if text.starts_with("text/") => format!("{text}; charset=utf-8"),
            other => other.to_owned(),
        };
        let encoding = compressed.is_some().then_some([(CONTENT_ENCODING, "gzip")]);
        let body = compressed.unwrap_or_else(|| Bytes::from_owner(file.data));
        ([(CONTENT_TYPE, kind)], encoding, body).into_response()
    };
    let headers = response.headers_mut();
    headers.extend(SECURITY_HEADERS.iter().cloned());
    headers.insert(VARY, ACCEPT_ENCODING.into());
    if let Ok(tag) = HeaderValue::try_from(tag) {
        headers.insert(ETAG, tag);
    }
    response
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|it| it.to_str().ok());
    accepted.is_some_and(|it| it.split(',').any(|coding| coding.trim() == "gzip"))
}

/// Compresses each embedded file once.
fn compress(digest: Digest, data: &[u8]) -> Option<Bytes> {
    static CACHE: Mutex<BTreeMap<Digest, Option<Bytes>>> = Mutex::new(BTreeMap::new());
    let encode = || {
        let mut compressed = Vec::new();
        GzEncoder::new(data, Compression::default())
            .read_to_end(&mut compressed)
            .ok()?;
        (compressed.len() < data.len()).then(|| compressed.into())
    };
    lock(&CACHE).entry(digest).or_insert_with(encode).clone()
}
