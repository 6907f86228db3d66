//! The routing of requests to services.

use std::{collections::BTreeSet, fs, path::PathBuf};

use contracts::registry::{Kind, OperationName, RESOURCES, routing};

/// An ingress that serves both services at one address must know which operations are queries.
#[test]
fn the_ingress_examples_list_every_query() {
    let queries: BTreeSet<String> = OperationName::ALL
        .into_iter()
        .filter(|operation| operation.entry().kind == Kind::Query)
        .flat_map(|operation| {
            let short = operation.short_name();
            [format!("/v1/{short}"), format!("/v1/controlPlane.{short}")]
        })
        .collect();
    for example in ["nginx.conf", "http-route.yaml"] {
        let file = PathBuf::from("../../../deploy/ingress").join(example);
        let text = fs::read_to_string(file).unwrap();
        let named: BTreeSet<String> = text
            .split_whitespace()
            .filter(|word| word.starts_with("/v1/") && word.contains('.'))
            .map(str::to_owned)
            .collect();
        assert_eq!(named, queries, "deploy/ingress/{example}");
        for path in routing::API_DOCUMENT_PATHS {
            assert!(
                text.split_whitespace().any(|word| word == path),
                "deploy/ingress/{example}: {path}"
            );
        }
        // Web console paths are routed by their first segment.
        let words: BTreeSet<&str> = text
            .split(|of: char| !of.is_ascii_lowercase() && of != '-')
            .collect();
        for path in routing::PAGES
            .iter()
            .chain([&routing::ASSETS, &routing::SESSION])
        {
            let first = path.split('/').nth(1).unwrap();
            assert!(words.contains(first), "deploy/ingress/{example}: {path}");
        }
    }
}

#[test]
fn console_paths_do_not_overlap_with_api_paths() {
    for path in [
        "/",
        "/executions/7",
        "/sign-in",
        "/assets/app.js",
        "/session",
    ] {
        assert!(routing::is_console_path(path), "{path}");
        assert_eq!(routing::request_kind("GET", path), None, "{path}");
    }
    for path in [
        "/v1/executions",
        "/metrics",
        "/readyz",
        "/openapi.json",
        "/assets/a/b",
        "",
    ] {
        assert!(!routing::is_console_path(path), "{path}");
    }
}

#[test]
fn a_request_is_routed_by_its_operation_and_then_by_its_method() {
    let by = routing::request_kind;
    assert_eq!(by("POST", "/v1/intent.submit"), Some(Kind::Command));
    assert_eq!(by("POST", "/v1/execution.list"), Some(Kind::Query));
    assert_eq!(by("POST", "/v1/executions/7/approve"), Some(Kind::Command));
    assert_eq!(by("GET", "/v1/executions/7/approve"), Some(Kind::Query));
    for path in routing::API_DOCUMENT_PATHS {
        assert_eq!(by("GET", path), Some(Kind::Query), "{path}");
    }
    for path in ["/", "/v1", "/readyz", "/metrics", "/v10/intents"] {
        assert_eq!(by("GET", path), None, "{path}");
    }
    for resource in RESOURCES.iter() {
        let path = resource.path.replace("{executionId}", "7");
        let found = routing::resource(&path).unwrap();
        assert_eq!(found.path, resource.path);
        let kind = resource.operation.entry().kind;
        assert_eq!(by(resource.method(), &path), Some(kind), "{path}");
    }
}
