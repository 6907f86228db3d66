//! Observability of an execution: a single trace, log lines in every service, and metrics.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    net::TcpListener,
    sync::Arc,
    time::Duration,
};

use axum::{Router, body::Bytes, extract::State, http::StatusCode, routing::post};
use contracts::{canonical::Digest, time::Timestamp};
use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest,
    common::v1::{KeyValue, any_value::Value as Attribute},
    trace::v1::{Span, Status},
};
use prost::Message as _;
use replay::export::Line;
use serde_json::Value;
use telemetry::metrics::{Metrics, registry::Description};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use crate::{
    cli::{HELLO, assert_contains},
    mock::listen,
    world::World,
};

const SERVICES: [&str; 5] = ["intake", "planner", "verifier", "executor", "projector"];

/// The maximum time to wait for spans. Services batch them for five seconds.
const PATIENCE: Duration = Duration::from_secs(30);

/// A service name and a span that the service exported.
type ServiceSpan = (String, Span);

/// A mock trace collector.
struct Collector {
    url: String,
    spans: watch::Receiver<Vec<ServiceSpan>>,
}

impl Collector {
    async fn start() -> Self {
        let (sender, spans) = watch::channel(Vec::new());
        let routes = Router::new()
            .route("/v1/traces", post(take))
            .with_state(Arc::new(sender));
        let url = format!("http://{}", listen(routes).await);
        Self { url, spans }
    }

    /// Returns the spans of a trace once the `wanted` spans and all their ancestors have arrived.
    async fn trace(&mut self, trace: &str, wanted: &BTreeSet<String>) -> Vec<ServiceSpan> {
        let of_trace = |spans: &[ServiceSpan]| -> Vec<ServiceSpan> {
            let mine = spans
                .iter()
                .filter(|(_, span)| hex(&span.trace_id) == trace);
            mine.cloned().collect()
        };
        let complete = |spans: &Vec<ServiceSpan>| {
            let mine = of_trace(spans);
            let ids: BTreeSet<String> = mine.iter().map(|(_, it)| hex(&it.span_id)).collect();
            let named = mine.iter().map(|(_, it)| hex(&it.parent_span_id));
            ids.is_superset(wanted)
                && named
                    .filter(|it| !it.is_empty())
                    .all(|it| ids.contains(&it))
        };
        let arrived = timeout(PATIENCE, self.spans.wait_for(complete))
            .await
            .is_ok();
        let spans = of_trace(&self.spans.borrow());
        let names: Vec<&str> = spans.iter().map(|(_, span)| span.name.as_str()).collect();
        assert!(arrived, "only these spans arrived: {names:?}");
        spans
    }
}

async fn take(
    State(sender): State<Arc<watch::Sender<Vec<ServiceSpan>>>>,
    body: Bytes,
) -> StatusCode {
    let Ok(request) = ExportTraceServiceRequest::decode(body) else {
        return StatusCode::BAD_REQUEST;
    };
    for of_process in request.resource_spans {
        let resource = of_process.resource.unwrap();
        let service = text(&resource.attributes, "service.name").unwrap();
        let received = of_process.scope_spans.into_iter().flat_map(|it| it.spans);
        sender.send_modify(|all| all.extend(received.map(|span| (service.clone(), span))));
    }
    StatusCode::OK
}

fn text(attributes: &[KeyValue], key: &str) -> Option<String> {
    let found = attributes.iter().find(|it| it.key == key)?;
    let value = found.value.as_ref()?.value.as_ref()?;
    let Attribute::StringValue(text) = value else {
        panic!("`{key}` is {value:?}");
    };
    Some(text.clone())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

/// The headers of a stored event.
type Headers = BTreeMap<String, String>;

/// Returns the events of an execution by span ID, which is the first 8 bytes of the event ID.
fn events(world: &World, id: &str) -> BTreeMap<String, Headers> {
    let file = world.path("log.jsonl");
    world
        .type_in(&["events", "export", "--output", file.to_str().unwrap()])
        .exits(0);
    let text = std::fs::read_to_string(file).unwrap();
    let lines = text.lines().skip(1);
    let lines = lines.map(|line| serde_json::from_str::<Line>(line).unwrap());
    let mine = lines.filter(|line| line.subject.contains(id));
    let mut by_span = BTreeMap::new();
    for line in mine {
        let headers: Headers = line.headers.into_iter().collect();
        let span = headers["ce-id"].replace('-', "")[..16].to_owned();
        assert_eq!(by_span.insert(span, headers), None);
    }
    by_span
}

#[tokio::test]
async fn an_execution_is_one_trace_and_appears_in_every_service_log() {
    let mut collector = Collector::start().await;
    let world = World::up_told(&[
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.url),
        ("CONTROL_PLANE_LOG", "debug"),
        ("CONTROL_PLANE_LOG_FORMAT", "json"),
    ])
    .await;
    let output = world.process().output().join("\n");
    assert_contains(&output, &format!("export to {}", collector.url));

    let id = world.run_hello();
    let trace = Digest::of(id.as_bytes()).to_string()[..32].to_owned();
    let events = events(&world, &id);
    assert!(events.len() >= 7, "{events:?}");
    for (span, event) in &events {
        assert_eq!(event["traceparent"], format!("00-{trace}-{span}-01"));
    }

    let wanted: BTreeSet<String> = events.keys().cloned().collect();
    let spans = collector.trace(&trace, &wanted).await;
    is_one_tree(&spans);
    names_its_events(&spans, &events, &id);
    is_found_in_every_log(&world, &id, &trace);
    counts(&world).await;

    world.stop().await;
}

fn is_one_tree(spans: &[ServiceSpan]) {
    let parents: BTreeMap<String, String> = spans
        .iter()
        .map(|(_, span)| (hex(&span.span_id), hex(&span.parent_span_id)))
        .collect();
    assert_eq!(parents.len(), spans.len(), "a span was exported twice");
    let roots = parents.values().filter(|parent| parent.is_empty());
    assert_eq!(roots.count(), 1, "{parents:?}");
    for span in parents.keys() {
        let mut at = span;
        for _ in 0..=parents.len() {
            if at.is_empty() {
                break;
            }
            at = parents
                .get(at)
                .unwrap_or_else(|| panic!("`{at}`, an ancestor of `{span}`, was not exported"));
        }
        assert!(at.is_empty(), "`{span}` is its own ancestor");
    }
}

/// Checks that each event is a span of the service that wrote it. The only other spans are the
/// request and the call.
fn names_its_events(spans: &[ServiceSpan], events: &BTreeMap<String, Headers>, id: &str) {
    let one = |name: &str| -> &Span {
        let mut found = spans.iter().filter(|(_, span)| span.name == name);
        let (_, span) = found
            .next()
            .unwrap_or_else(|| panic!("no span named `{name}`"));
        assert!(found.next().is_none(), "more than one span named `{name}`");
        span
    };
    for (service, span) in spans {
        assert!(
            span.start_time_unix_nano <= span.end_time_unix_nano,
            "{span:?}"
        );
        assert_eq!(span.status, Some(Status::default()), "{span:?}");
        let execution = text(&span.attributes, "control_plane.execution.id");
        assert_eq!(execution.as_deref(), Some(id), "{span:?}");
        let Some(event) = events.get(&hex(&span.span_id)) else {
            continue;
        };
        assert_eq!(event["ce-type"], format!("controlPlane.{}", span.name));
        let source = event["ce-source"].replace("/control-plane/", "control-plane-");
        assert_eq!(source, *service);
        let at: Timestamp = event["ce-time"].parse().unwrap();
        let at = u64::try_from(at.as_millis()).unwrap() * 1_000_000;
        assert_eq!(span.end_time_unix_nano, at);
    }
    let beside: Vec<&str> = spans
        .iter()
        .filter(|(_, span)| !events.contains_key(&hex(&span.span_id)))
        .map(|(_, span)| span.name.as_str())
        .collect();
    assert_eq!(
        BTreeSet::from_iter(beside.clone()),
        BTreeSet::from(["controlPlane.intent.submit", "call core.echo/echo"]),
        "{beside:?}"
    );
    // The spans form a chain from the request to the completion of the step.
    let chain = [
        "controlPlane.intent.submit",
        "intent.received",
        "plan.compiled",
        "plan.verified",
        "execution.step.started",
        "call core.echo/echo",
        "execution.step.completed",
    ];
    for pair in chain.windows(2) {
        let (above, below) = (one(pair[0]), one(pair[1]));
        assert_eq!(hex(&below.parent_span_id), hex(&above.span_id), "{pair:?}");
    }
    let started = one("execution.step.started");
    let skill = text(&started.attributes, "control_plane.skill").unwrap();
    assert!(skill.starts_with("core.echo@"), "{skill}");
    let verified = one("plan.verified");
    let verdict = text(&verified.attributes, "control_plane.verdict");
    assert_eq!(verdict.as_deref(), Some("autonomous"));
    assert_eq!((one(chain[0]).kind, one(chain[5]).kind), (2, 3));
}

fn is_found_in_every_log(world: &World, id: &str, trace: &str) {
    let token = world.file("credentials.json");
    let credentials: Value = serde_json::from_str(&token).unwrap();
    let secret = credentials["submitter"]["token"].as_str().unwrap();
    for service in SERVICES {
        let log = world.file(&format!("logs/{service}.log"));
        assert!(!log.contains(secret), "`{service}` logged a token");
        let lines = log.lines().map(|line| {
            serde_json::from_str::<Value>(line)
                .unwrap_or_else(|error| panic!("`{service}` logged invalid JSON {line:?}: {error}"))
        });
        let about: Vec<Value> = lines.filter(|line| line["execution"] == id).collect();
        assert!(
            !about.is_empty(),
            "`{service}` logged nothing about {id}:\n{log}"
        );
        let traced = about.iter().filter(|line| line["trace"] == trace);
        assert!(traced.count() > 0, "`{service}`: {about:#?}");
        let other = about
            .iter()
            .find(|line| line.get("trace").is_some_and(|it| it != trace));
        assert_eq!(other, None, "`{service}` logged a different trace ID");
    }
}

/// The alert `ControlPlaneWorkerAway` needs a counter that keeps growing while a step waits.
#[tokio::test]
async fn calls_without_a_worker_are_counted_while_the_step_waits() {
    let world = World::up().await;
    let mut manifest = crate::policies::policy_commands::sample();
    manifest["metadata"]["actions"]["add"]["effect"] = "read".into();
    world.install_skill(&manifest);
    let unserved = async || {
        let all = scraped(&world).await;
        let name = "control_plane_calls_without_worker_total";
        let line = all.lines().find(|line| line.starts_with(name)).unwrap();
        line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()
    };
    world.run_hello();
    assert_eq!(unserved().await, 0);

    let draft = HELLO.replace("core.echo/echo", "test.notes/add");
    world.submit(&["Add a note", "--draft", &draft]);
    let began = Instant::now();
    while unserved().await < 2 {
        assert!(began.elapsed() < PATIENCE, "the calls are not counted");
    }
}

/// Returns the metrics of all services.
async fn scraped(world: &World) -> String {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = client::api::client().unwrap();
    let groups: Value = serde_json::from_str(&world.file("run/prometheus.json")).unwrap();
    let mut all = String::new();
    for group in groups.as_array().unwrap() {
        let address = group["targets"][0].as_str().unwrap();
        let url = format!("http://{address}/metrics");
        let answer = client.get(url).send().await.unwrap();
        let kind = answer.headers()["content-type"].to_str().unwrap();
        assert!(kind.starts_with("application/openmetrics-text"), "{kind}");
        all.push_str(&answer.text().await.unwrap());
    }
    all
}

/// Checks the metrics after one execution, once its driver is idle.
async fn counts(world: &World) {
    let missing = |all: &str| {
        let wanted = AFTER_ONE.into_iter();
        let missing = wanted.filter(|wanted| !all.lines().any(|line| line == *wanted));
        missing.collect::<Vec<_>>()
    };
    let began = Instant::now();
    let mut all = scraped(world).await;
    while !missing(&all).is_empty() {
        assert!(began.elapsed() < PATIENCE, "{:#?}\n{all}", missing(&all));
        all = scraped(world).await;
    }
    let known: BTreeMap<String, Description> = Metrics::all_descriptions()
        .into_iter()
        .map(|it| (it.name.clone(), it))
        .collect();
    for line in all.lines().filter(|line| line.starts_with("# TYPE ")) {
        let mut words = line.split(' ').skip(2);
        let (name, kind) = (words.next().unwrap(), words.next().unwrap());
        let full = match kind {
            "counter" => format!("{name}_total"),
            "info" => format!("{name}_info"),
            _ => name.to_owned(),
        };
        assert_eq!(known[&full].kind, kind, "{line}");
    }
    for begins in [
        "control_plane_append_seconds_sum{service=\"executor\",outcome=\"stored\"} ",
        "control_plane_projection_position{service=\"projector\",stream=\"CONTROL_PLANE_00\"} ",
        "control_plane_projection_delay_seconds_count{service=\"projector\"} ",
        "control_plane_spans_exported_total{service=\"executor\"} ",
    ] {
        assert!(
            all.lines().any(|it| it.starts_with(begins)),
            "{begins}\n{all}"
        );
    }
}

/// The expected metrics of a control plane that has run one single-step execution and nothing else.
const AFTER_ONE: [&str; 17] = [
    "control_plane_events_total{service=\"intake\",event=\"intent.received\"} 1",
    "control_plane_events_total{service=\"planner\",event=\"plan.compiled\"} 1",
    "control_plane_events_total{service=\"verifier\",event=\"plan.verified\"} 1",
    "control_plane_events_total{service=\"executor\",event=\"execution.completed\"} 1",
    "control_plane_decisions_total{service=\"planner\",input=\"intent.received\",outcome=\"appended\"} 1",
    "control_plane_decisions_total{service=\"intake\",input=\"controlPlane.intent.submit\",outcome=\"appended\"} 1",
    "control_plane_deliveries_total{service=\"planner\",consumer=\"drive\"} 1",
    "control_plane_redeliveries_total{service=\"planner\",consumer=\"drive\"} 0",
    "control_plane_consumer_pending{service=\"planner\",consumer=\"drive\",stream=\"CONTROL_PLANE_00\"} 0",
    "control_plane_consumer_unanswered{service=\"executor\",consumer=\"drive\"} 0",
    "control_plane_drivers{service=\"executor\"} 0",
    "control_plane_call_seconds_count{service=\"executor\",outcome=\"completed\"} 1",
    "control_plane_request_seconds_count{service=\"intake\",operation=\"controlPlane.intent.submit\",interface=\"http\",status=\"201\"} 1",
    "control_plane_requests_in_flight{service=\"intake\",interface=\"http\"} 0",
    "control_plane_executions_waiting{service=\"projector\",reason=\"approval\"} 0",
    "control_plane_ready{service=\"projector\"} 1",
    "control_plane_broker_connected{service=\"verifier\"} 1",
];

/// Runs an execution with a collector that accepts nothing, stops all services, and counts the export warnings in
/// each service's log.
async fn without(endpoint: &str) -> BTreeMap<&'static str, usize> {
    let began = Instant::now();
    let world = World::up_told(&[("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)]).await;
    world.run_hello();

    let stopping = Instant::now();
    world.stop().await;
    // A service that does not stop within ten seconds is killed.
    assert!(stopping.elapsed() < Duration::from_secs(9));
    let minutes = usize::try_from(began.elapsed().as_secs() / 60).unwrap() + 1;
    let complaints = SERVICES.map(|service| {
        let log = world.file(&format!("logs/{service}.log"));
        assert!(!log.contains("panicked"), "{log}");
        let lines = log
            .lines()
            .filter(|line| line.contains("spans") || line.contains("collector"));
        let lines = lines.count();
        assert!(lines <= minutes + 1, "{log}");
        (service, lines)
    });
    complaints.into()
}

#[tokio::test]
async fn an_unreachable_collector_is_harmless_and_causes_few_warnings() {
    let free = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free.local_addr().unwrap();
    drop(free);
    let complaints = without(&format!("http://{address}")).await;
    for service in ["intake", "planner", "verifier", "executor"] {
        assert!(complaints[service] >= 1, "{complaints:?}");
    }
    assert_eq!(
        complaints["projector"], 0,
        "the projector has no spans to export"
    );
}

#[tokio::test]
async fn an_unresponsive_collector_blocks_nothing() {
    // Connections succeed, but nothing reads from them.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    without(&format!("http://{}", silent.local_addr().unwrap())).await;
}

#[tokio::test]
async fn invalid_otel_settings_are_reported_and_do_not_prevent_startup() {
    let mut collector = Collector::start().await;
    let world = World::up_told(&[
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.url),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "0"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "authorization"),
    ])
    .await;
    let id = world.run_hello();
    let trace = Digest::of(id.as_bytes()).to_string()[..32].to_owned();
    let wanted = events(&world, &id).into_keys().collect();
    collector.trace(&trace, &wanted).await;
    let output = world.process().output().join("\n");
    for service in SERVICES {
        let log = world.file(&format!("logs/{service}.log"));
        for name in ["OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_HEADERS"] {
            assert!(log.contains(name), "{service}: {log}");
            assert_contains(&output, name);
        }
    }
}
