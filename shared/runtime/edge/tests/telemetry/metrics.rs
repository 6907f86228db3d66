//! Every metric is documented, and every metric in the table, the dashboard or an alert exists.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use axum::http::StatusCode;
use contracts::{
    event::Service,
    operations::execution::WaitingFor,
    position::{Position, Positions, StreamId},
    registry::OperationName,
    time::Timestamp,
};
use expect_test::expect_file;
use host::{observe, processing_error::ProcessingError};
use journal::{
    append::AppendError,
    delivery::Purpose,
    jetstream::{CommitOutcome, Server},
    layout::StreamCount,
    memory::MemoryJournal,
};
use telemetry::metrics::{
    Metrics,
    decisions::Outcome,
    executor::SkillCallOutcome,
    notices,
    registry::{Description, render_table},
    requests::{Interface, RejectionReason, RequestTarget},
    spans::DropReason,
};

const START: i64 = 1_700_000_000_000;

fn text(service: Service, used: impl FnOnce(&Metrics)) -> String {
    let start = Timestamp::from_millis(START);
    let metrics = Metrics::new(service, start);
    used(&metrics);
    let journal = MemoryJournal::new(StreamCount::ONE, start);
    metrics.render(true, observe::connection(&journal))
}

/// Records every metric once.
fn everything(metrics: &Metrics) {
    let took = Duration::from_millis(7);
    let subject = "controlPlane.demo".to_owned();
    let conflict = AppendError::Conflict { subject };
    metrics
        .log
        .record_failure(observe::failure_outcome(&conflict), took);
    metrics
        .log
        .record_group(20, observe::group_outcome(CommitOutcome::Rejected));
    metrics.log.record_incident("POISON_MESSAGE");
    metrics.decisions.record("plan.verified", Outcome::Appended);
    metrics
        .consumption
        .consumer(Purpose::Drive.as_str(), Box::new(|| 3));
    metrics
        .consumption
        .record_error(ProcessingError::Transient(String::new()).kind());
    let target = RequestTarget::Operation(OperationName::ExecutionList);
    metrics
        .requests
        .record_response(target, Interface::Nats, StatusCode::OK, took);
    drop(metrics.requests.track_request(Interface::Http));
    metrics
        .requests
        .record_rejection(Interface::Http, RejectionReason::Unauthenticated);
    metrics
        .executor
        .record_call(SkillCallOutcome::Completed, took);
    let position = Position {
        stream: StreamId::Catalogue,
        sequence: 9,
    };
    metrics
        .read_model
        .record_batch(4, &Positions::from(position), Some(12));
    metrics
        .read_model
        .set_waiting(WaitingFor::ALL.map(|kind| (kind, 2)));
    metrics.archiving.set_progress(StreamId::Log(0), 17, 40, 2);
    let server = Server {
        can_store: true,
        bytes: 7,
        bytes_max: 100,
    };
    metrics
        .archiving
        .set_servers([("n1".to_owned(), observe::server_usage(&server))].into());
    metrics
        .notices
        .record("approvers", notices::NoticeOutcome::Sent);
    metrics.spans.record_exported(5);
    metrics.spans.record_dropped(DropReason::QueueFull, 1);
}

/// Returns the series in a metrics response, each with its label names.
fn series(text: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut all = BTreeMap::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (series, _) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.split_once('{').map_or((series, ""), |(name, rest)| {
            (name, rest.trim_end_matches('}'))
        });
        let parts = labels.split("\",").filter(|part| !part.is_empty());
        let labels = parts.map(|part| part.split('=').next().unwrap().to_owned());
        all.entry(name.to_owned())
            .or_insert_with(BTreeSet::new)
            .extend(labels);
    }
    all
}

fn described(name: &str) -> Option<Description> {
    let all = Metrics::all_descriptions();
    let of_histogram = ["_bucket", "_sum", "_count"]
        .into_iter()
        .find_map(|end| name.strip_suffix(end));
    let exact = all.iter().find(|it| it.name == name);
    let part = || {
        all.iter()
            .find(|it| it.kind == "histogram" && Some(it.name.as_str()) == of_histogram)
    };
    exact.or_else(part).cloned()
}

pub fn repository() -> PathBuf {
    std::path::absolute("../../..").unwrap()
}

#[test]
fn the_table_lists_every_metric() {
    let file = repository().join("schemas/metrics.md");
    expect_file![file].assert_eq(&render_table(&Metrics::all_descriptions()));
}

#[test]
fn every_metric_has_a_unique_name_and_a_description() {
    let all = Metrics::all_descriptions();
    let names: BTreeSet<&str> = all.iter().map(|it| it.name.as_str()).collect();
    assert_eq!(names.len(), all.len());
    for Description {
        name,
        kind,
        help: meaning,
        ..
    } in &all
    {
        assert!(meaning.len() > 20, "{name}: {meaning}");
        assert_eq!(*kind == "counter", name.ends_with("_total"), "{name}");
        // Histograms measure either a duration or a number of events.
        let unit = ["_seconds", "_events"].iter().any(|it| name.ends_with(it));
        assert_eq!(*kind == "histogram", unit && *kind != "gauge", "{name}");
    }
}

#[test]
fn the_served_metrics_match_the_documented_ones() {
    let mut seen = BTreeSet::new();
    for service in Service::ALL {
        let text = text(service, everything);
        assert!(text.ends_with("# EOF\n"), "{text}");
        for (name, labels) in series(&text) {
            let known = described(&name).unwrap_or_else(|| panic!("`{name}` is not described"));
            let mut wanted: BTreeSet<String> =
                known.labels.iter().map(|it| (*it).to_owned()).collect();
            wanted.insert("service".to_owned());
            if name.ends_with("_bucket") {
                wanted.insert("le".to_owned());
            }
            assert_eq!(labels, wanted, "{name}");
            seen.insert(known.name);
        }
    }
    // Only deliveries from a real broker report how many messages are pending.
    seen.insert("control_plane_consumer_pending".to_owned());
    let all: BTreeSet<String> = Metrics::all_descriptions()
        .into_iter()
        .map(|it| it.name)
        .collect();
    assert_eq!(all, seen);
}

#[test]
fn a_service_exposes_only_the_metrics_that_apply_to_it() {
    let planner = series(&text(Service::Planner, everything));
    assert!(planner.contains_key("control_plane_deliveries_total"));
    for other in [
        "control_plane_drivers",
        "control_plane_request_seconds_count",
        "control_plane_projection_position",
    ] {
        assert!(!planner.contains_key(other), "{other}");
    }
}

#[test]
fn series_are_exposed_before_their_first_event() {
    let text = text(Service::Executor, |_| {});
    for line in [
        "control_plane_incidents_raised_total{service=\"executor\",code=\"LOG_FORKED\"} 0",
        "control_plane_events_total{service=\"executor\",event=\"execution.failed\"} 0",
        "control_plane_append_seconds_count{service=\"executor\",outcome=\"unknown\"} 0",
        "control_plane_spans_dropped_total{service=\"executor\",reason=\"queue_full\"} 0",
        concat!(
            "control_plane_build_info{service=\"executor\",version=\"",
            env!("CARGO_PKG_VERSION"),
            "\"} 1"
        ),
        "control_plane_ready{service=\"executor\"} 1",
        "process_start_time_seconds{service=\"executor\"} 1700000000.0",
    ] {
        assert!(text.lines().any(|it| it == line), "{line}\n{text}");
    }
    // An executor never writes this event.
    assert!(!text.contains("plan.compiled"));
}

/// Returns the names of the control plane metrics in a string.
fn names_in(text: &str) -> BTreeSet<String> {
    let word = |c: char| !(c.is_ascii_alphanumeric() || c == '_');
    text.split(word)
        .filter(|it| it.starts_with("control_plane_"))
        .map(str::to_owned)
        .collect()
}

#[test]
fn the_dashboard_and_the_alerts_query_only_existing_metrics() {
    let read = |path: &str| std::fs::read_to_string(repository().join(path)).unwrap();
    let board = read("deploy/grafana/control-plane.json");
    let _: serde_json::Value = serde_json::from_str(&board).unwrap();
    let rules = read("deploy/prometheus/alerts.yaml");
    for (of, text) in [("the dashboard", &board), ("an alert", &rules)] {
        let names = names_in(text);
        assert!(names.len() > 3, "{names:?}");
        for name in names {
            assert!(
                described(&name).is_some(),
                "{of} queries the unknown metric `{name}`"
            );
        }
    }
    // Every metric must be on the dashboard, where operators can find it.
    let shown: BTreeSet<String> = names_in(&board)
        .iter()
        .map(|name| described(name).unwrap().name)
        .collect();
    let ours = Metrics::all_descriptions().into_iter().map(|it| it.name);
    let missing: Vec<String> = ours
        .filter(|name| name.starts_with("control_plane_") && !shown.contains(name))
        .collect();
    assert_eq!(missing, Vec::<String>::new());
}
