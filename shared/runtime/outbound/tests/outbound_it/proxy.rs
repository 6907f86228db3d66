//! Proxy environment variables, and the private-address check with and without a proxy.

use outbound::{Options, SetupError, Tls, address::PrivateAddressError, cause, proxy::Proxies};
use reqwest::Url;
use serde_json::json;

use crate::server::Server;

fn options(proxy: &str, private: bool) -> Options {
    Options {
        allow_private: private,
        tls: Tls::default(),
        proxies: Proxies {
            https: Some(proxy.to_owned()),
            http: Some(proxy.to_owned()),
            no_proxy: None,
        },
        extra_ca_file: None,
        follows_redirects: false,
    }
}

#[test]
fn no_proxy_and_loopback_bypass_the_proxy() {
    for (no_proxy, url, is_proxied) in [
        ("", "https://api.example.com", true),
        ("", "http://localhost:8080", false),
        ("", "http://127.0.0.1:8080", false),
        ("", "http://[::1]:8080", false),
        ("*", "https://10.0.0.7", false),
        ("other.test, example.com", "https://api.example.com", false),
        (".example.com", "https://api.example.com", false),
        ("*.example.com", "https://api.example.com", false),
        ("example.com", "https://notexample.com", true),
        ("example.com:443", "https://example.com", false),
        ("example.com:8443", "https://example.com", true),
        ("10.0.0.0/8", "https://10.0.0.7", false),
        ("[fd00::1]:443", "https://[fd00::1]", false),
    ] {
        let proxies = Proxies {
            no_proxy: Some(no_proxy.to_owned()),
            ..options("proxy.test:3128", true).proxies
        };
        let proxy = proxies.for_url(&url.parse().unwrap()).unwrap();
        assert_eq!(proxy.is_some(), is_proxied, "{no_proxy}: {url}");
    }
}

#[test]
fn an_unsupported_proxy_is_reported_without_its_password() {
    let url = "https://api.example.com".parse().unwrap();
    let error = options("socks5://user:hunter2@proxy.test", true).client(&url);
    assert_eq!(
        error.unwrap_err().to_string(),
        "invalid proxy in `HTTPS_PROXY`: use `http://host:port` or `https://host:port`"
    );
}

#[tokio::test]
async fn a_request_goes_to_the_proxy_with_its_credentials() {
    let proxy = Server::start(|_, _| (200, json!({}))).await;
    let address = proxy.url.replace("//", "//user:p%40ss@");
    let url: Url = "http://api.invalid/orders".parse().unwrap();
    let client = options(&address, true).client(&url).unwrap();
    assert_eq!(client.get(url).send().await.unwrap().status(), 200);
    let request = &proxy.requests()[0];
    assert_eq!(request.uri, "http://api.invalid/orders");
    assert_eq!(request.headers["proxy-authorization"], "Basic dXNlcjpwQHNz");
    assert!(
        request.headers["user-agent"]
            .as_bytes()
            .starts_with(b"control-plane/")
    );
}

#[tokio::test]
async fn the_error_identifies_a_proxy_that_denies_the_tunnel() {
    let proxy = Server::start(|_, _| (407, json!({}))).await;
    let address = proxy.url.replace("//", "//user:hunter2@");
    let url: Url = "https://api.invalid/?key=hunter2".parse().unwrap();
    let client = options(&address, true).client(&url).unwrap();
    let error = client.get(url).send().await.unwrap_err();
    let cause = cause(&error);
    assert!(error.is_connect());
    assert!(
        cause.contains(&format!("through the proxy `{}`", proxy.url)),
        "{cause}"
    );
    assert!(
        cause.contains("authorization required") && !cause.contains("hunter2"),
        "{cause}"
    );
}

#[tokio::test]
async fn the_private_address_check_applies_when_a_proxy_is_set() {
    let server = Server::start(|_, _| (200, json!({}))).await;
    let guarded = options(&server.url, false);
    for url in [server.url.as_str(), "http://[::1]/", "http://2130706433/"] {
        let rejected = guarded.client(&url.parse().unwrap());
        assert!(matches!(rejected, Err(SetupError::Private(_))), "{url}");
    }
    let send = async |url: &str| {
        let client = guarded.client(&url.parse().unwrap()).unwrap();
        client.get(url).send().await.unwrap_err()
    };
    let by_name = send(&server.url.replace("127.0.0.1", "localhost")).await;
    assert!(
        PrivateAddressError::is_cause_of(&by_name),
        "{}",
        cause(&by_name)
    );
    // A label of more than 63 bytes is invalid, so the resolver fails without a DNS query.
    let unresolved = cause(&send(&format!("http://{}.invalid/", "a".repeat(70))).await);
    assert!(
        unresolved.contains("set `private` to skip the check"),
        "{unresolved}"
    );
    assert_eq!(server.requests().len(), 0);
}
