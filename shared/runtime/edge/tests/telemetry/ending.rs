//! How a process exits after a fatal error, and how it handles arguments.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    body::Body,
    extract::Request,
    http::StatusCode,
    middleware,
    response::{IntoResponse as _, Response},
    routing::get,
};
use contracts::{event::Service, time::Timestamp};
use edge::serve::{
    shutdown::{ShutdownState, shutdown_middleware},
    usage,
};
use host::{clock::System, process::Host};
use journal::{layout::StreamCount, memory::MemoryJournal};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::metrics::repository;

fn served() -> (Arc<Host>, Arc<ShutdownState>, Router) {
    let journal = MemoryJournal::new(StreamCount::ONE, Timestamp::from_millis(0));
    let shutdown = CancellationToken::new();
    let wait = Duration::from_secs(20);
    let host = Host::new(
        Service::Verifier,
        Arc::new(journal),
        Arc::new(System),
        wait,
        shutdown,
    );
    let host = Arc::new(host);
    let ending = Arc::new(ShutdownState::new(Arc::clone(&host)));
    let fine = || async { "fine".into_response() };
    let routes = Router::new()
        .route("/metrics", get(fine))
        .route("/v1/skills", get(fine))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&ending),
            shutdown_middleware,
        ));
    (host, ending, routes)
}

async fn ask(routes: &Router, path: &str) -> Response {
    let request = Request::get(path).body(Body::empty()).unwrap();
    routes.clone().oneshot(request).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_failing_process_waits_for_its_metrics_to_be_scraped() {
    let (host, ending, routes) = served();
    assert_eq!(ask(&routes, "/metrics").await.status(), StatusCode::OK);
    assert_eq!(ask(&routes, "/v1/skills").await.status(), StatusCode::OK);
    host.fail("the log was put back".to_owned());
    let mut last_words = Box::pin(ending.wait_for_final_scrape());
    let wait = timeout(Duration::from_secs(15), &mut last_words);
    assert!(
        wait.await.is_err(),
        "the metrics have not been scraped again yet"
    );
    assert_eq!(host.health.current_reasons().len(), 1);
    let refused = ask(&routes, "/v1/skills").await;
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(refused.headers()["connection"], "close");
    assert_eq!(ask(&routes, "/metrics").await.status(), StatusCode::OK);
    let read = Instant::now();
    last_words.await;
    assert_eq!(read.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_failing_process_does_not_wait_if_nothing_scrapes_its_metrics() {
    let (host, ending, routes) = served();
    let begun = Instant::now();
    ending.wait_for_final_scrape().await;
    host.fail("the log was put back".to_owned());
    ending.wait_for_final_scrape().await;
    assert_eq!(begun.elapsed(), Duration::ZERO);

    let (host, ending, _) = served();
    drop(ask(&routes, "/metrics").await);
    host.fail("the log was put back".to_owned());
    ending.wait_for_final_scrape().await;
    assert!(begun.elapsed() <= Duration::from_mins(1));
}

/// Returns the names of the settings in a source file.
fn names_in(path: &str) -> Vec<String> {
    let text = std::fs::read_to_string(repository().join(path)).unwrap();
    text.split('"')
        .filter(|it| it.starts_with("CONTROL_PLANE_"))
        .map(str::to_owned)
        .collect()
}

#[test]
fn help_lists_every_setting() {
    let all: Vec<String> = Service::ALL.into_iter().map(usage::help).collect();
    let names = names_in("shared/runtime/edge/src/config.rs");
    assert!(names.len() > 20, "{names:?}");
    for name in names {
        let line = format!("  {name}\n");
        assert!(all.iter().any(|help| help.contains(&line)), "{name}");
    }
    let [intake, planner] = [Service::Intake, Service::Planner].map(usage::help);
    assert!(intake.contains("PRINCIPALS_FILE") && !planner.contains("PRINCIPALS_FILE"));
}
