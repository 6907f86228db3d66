//! The routing of requests to services.

use contracts::registry::{Kind, RESOURCES, routing};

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
