//! Browser sessions: what the cookie contains, and which requests it can authenticate.

use auth::{
    cookie,
    seal::{Purpose, Seal},
    secret::Secret,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method};
use edge::session::csrf;

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

fn headers(given: &[(&str, &str)]) -> HeaderMap {
    let header = |(name, value): &(&str, &str)| {
        let name: HeaderName = name.parse().unwrap();
        (name, HeaderValue::from_str(value).unwrap())
    };
    given.iter().map(header).collect()
}

/// Returns the headers with which a browser sends the cookie back.
fn kept(cookie: &HeaderValue) -> HeaderMap {
    let (pair, _) = cookie.to_str().unwrap().split_once(';').unwrap();
    headers(&[("cookie", &format!("theme=dark; {pair}"))])
}

#[test]
fn a_token_round_trips_through_the_cookie() {
    for is_encrypted in [true, false] {
        for token in [TOKEN, "with;all,that=a \"cookie\" cannot%20hold"] {
            let cookie = cookie::session_header(token, is_encrypted).unwrap();
            assert_eq!(cookie::token(&kept(&cookie)).unwrap(), token);
        }
    }
}

#[test]
fn a_bound_cookie_opens_only_with_its_key() {
    let key = |digit: &str| headers(&[("x-control-plane-cookie-key", &digit.repeat(64))]);
    let long = format!("{}.{TOKEN}", "x".repeat(3900));
    for token in [TOKEN, &long, &format!("{}{TOKEN}", "€".repeat(40))] {
        let bound = cookie::binding::bind(token, &key("1"), [7; 32]).unwrap();
        assert!(!bound.contains(TOKEN));
        assert_eq!(cookie::binding::bind(&bound, &key("2"), [8; 32]), None);
        let open = |mut request: HeaderMap| {
            request.extend(kept(&cookie::session_header(&bound, false).unwrap()));
            cookie::token(&request)
        };
        assert_eq!(open(key("1")).unwrap(), token);
        assert_eq!(open(key("2")), None);
        assert_eq!(open(HeaderMap::new()), None);
    }
}

#[test]
fn a_cookie_is_host_only_and_hidden_from_scripts() {
    let plain = cookie::session_header(TOKEN, false).unwrap();
    let wanted = format!("control-plane={TOKEN}; HttpOnly; SameSite=Strict; Path=/");
    assert_eq!(plain, wanted.as_str());
    let encrypted = cookie::session_header(TOKEN, true).unwrap();
    let wanted = format!("__Host-control-plane={TOKEN}; HttpOnly; SameSite=Strict; Secure; Path=/");
    assert_eq!(encrypted, wanted.as_str());
    assert!(cookie::session_header(&"x".repeat(4100), true).is_err());
}

#[test]
fn the_host_only_cookie_takes_precedence_over_one_that_another_host_could_set() {
    let both = headers(&[("cookie", "control-plane=theirs; __Host-control-plane=own")]);
    assert_eq!(cookie::token(&both).unwrap(), "own");
    assert_eq!(cookie::token(&headers(&[("cookie", "theme=dark")])), None);
    assert_eq!(cookie::token(&HeaderMap::new()), None);
}

#[test]
fn a_request_that_selects_a_workspace_never_uses_another_session() {
    let cookies = "control-plane=latest; control-plane.finance=f; control-plane.hr=theirs; __Host-control-plane.hr=h";
    let selecting = |workspace| {
        headers(&[
            ("cookie", cookies),
            ("x-control-plane-workspace", workspace),
        ])
    };
    assert_eq!(cookie::token(&selecting("finance")).unwrap(), "f");
    assert_eq!(cookie::token(&selecting("hr")).unwrap(), "h");
    for workspace in ["demo", "", "Not a workspace"] {
        assert_eq!(cookie::token(&selecting(workspace)), None, "{workspace}");
    }
    assert_eq!(cookie::workspaces(&selecting("hr")).len(), 2);
}

#[test]
fn a_workspace_session_needs_csrf_protection() {
    let headers = headers(&[("cookie", "control-plane.finance=token")]);
    assert!(csrf::check(&Method::DELETE, &headers).is_err());
}

#[test]
fn a_sealed_value_opens_only_with_its_key_and_for_its_purpose() {
    let key = |text: &str| Seal::parse(&Secret::new(text));
    let (old, new) = (
        "0123456789abcdef0123456789abcdef",
        "fedcba9876543210fedcba9876543210",
    );
    let sealed = key(old).unwrap().seal(Purpose::Session, &"maria", [7; 32]);
    let sealed = sealed.unwrap();
    let opened =
        |text: &str, purpose, sealed: &str| key(text).unwrap().open::<String>(purpose, sealed);
    let both = format!("{new}\n{old}\n");
    for keys in [old, &both] {
        let maria = opened(keys, Purpose::Session, &sealed);
        assert_eq!(maria.as_deref(), Some("maria"));
    }
    assert_eq!(opened(new, Purpose::Session, &sealed), None);
    assert_eq!(opened(old, Purpose::SignIn, &sealed), None);
    for at in 0..sealed.len() {
        let mut changed = sealed.clone();
        let other = if sealed[at..].starts_with('A') {
            "B"
        } else {
            "A"
        };
        changed.replace_range(at..=at, other);
        // The last character has unused bits, and changing them also invalidates the string.
        assert_eq!(opened(old, Purpose::Session, &changed), None, "{at}");
    }
    for short in [
        "",
        "\n",
        "0123456789",
        "0123456789abcdef0123456789abcdef\nshort",
    ] {
        assert!(key(short).is_err(), "{short:?}");
    }
}

/// Checks whether a request with a session cookie and these headers is allowed.
#[track_caller]
fn check(method: &Method, given: &[(&str, &str)], expected: bool) {
    let mut headers = headers(given);
    headers.insert("host", HeaderValue::from_static("cp.example.com"));
    headers.insert("cookie", HeaderValue::from_static("control-plane=token"));
    let checked = csrf::check(method, &headers);
    assert_eq!(checked.is_ok(), expected, "{method} {given:?}: {checked:?}");
    if let Err(problem) = checked {
        assert_eq!(
            (problem.status, problem.code.as_str()),
            (403, "FORGED_REQUEST")
        );
    }
}

#[track_caller]
fn check_post(given: &[(&str, &str)], expected: bool) {
    check(&Method::POST, given, expected);
}

const CONSOLE: (&str, &str) = ("x-control-plane-console", "1");

#[test]
fn reads_need_no_csrf_protection() {
    check(&Method::GET, &[], true);
    check(&Method::HEAD, &[("sec-fetch-site", "none")], true);
}

#[test]
fn writes_from_the_console_are_allowed() {
    check_post(&[CONSOLE], true);
    check_post(&[CONSOLE, ("sec-fetch-site", "same-origin")], true);
    check_post(&[CONSOLE, ("origin", "https://cp.example.com")], true);
    check_post(&[CONSOLE, ("origin", "https://cp.example.com:443")], true);
    // Browser requests also work behind a proxy that does not forward the host.
    let behind = ("origin", "https://public.example.com");
    check_post(&[CONSOLE, behind, ("sec-fetch-site", "same-origin")], true);
}

#[test]
fn writes_from_other_sites_are_rejected() {
    check_post(&[], false);
    check(&Method::DELETE, &[], false);
    check_post(&[("x-control-plane-console", "0")], false);
    check_post(&[("sec-fetch-site", "same-origin")], false);
    for site in ["cross-site", "same-site", "none", ""] {
        check_post(&[CONSOLE, ("sec-fetch-site", site)], false);
    }
    for origin in [
        "https://example.com",
        "https://cp.example.com:8443",
        "https://cp.example.com.evil.example",
        "null",
        "",
    ] {
        check_post(&[CONSOLE, ("origin", origin)], false);
    }
}

#[test]
fn a_bearer_token_needs_no_csrf_protection() {
    let token = ("authorization", "Bearer token");
    check_post(&[token, ("sec-fetch-site", "cross-site")], true);
}
