//! Exporting spans to a collector: accepted, rejected and dropped spans.

use std::{collections::BTreeMap, net::TcpListener, sync::Arc, time::Duration};

use contracts::{event::Service, time::Timestamp};
use host::{clock::System, observe, process::Host};
use journal::{layout::StreamCount, memory::MemoryJournal};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use telemetry::{
    logging,
    trace::{
        KeyValue, SpanKind,
        export::Tracer,
        settings::{self, TraceSettings},
        span::{self, ParentSpan, Span},
    },
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::collector::{Answer, Collector};

pub const TRACE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

pub fn host(service: Service) -> Host {
    let journal = MemoryJournal::new(StreamCount::ONE, Timestamp::from_millis(0));
    Host::new(
        service,
        Arc::new(journal),
        Arc::new(System),
        Duration::from_secs(2),
        CancellationToken::new(),
    )
}

pub fn tracer(traces: &TraceSettings) -> Tracer {
    let host = host(Service::Planner);
    logging::tracer(&host.process(), traces, &host.metrics).unwrap()
}

/// A process that sends its spans to a collector.
struct Exporter {
    host: Host,
    tracer: Tracer,
}

impl Exporter {
    fn to(collector: settings::Collector) -> Self {
        let host = host(Service::Planner);
        let traces = TraceSettings {
            collector: Some(collector),
            ..TraceSettings::default()
        };
        let started = logging::tracer(&host.process(), &traces, &host.metrics);
        Self {
            host,
            tracer: started.unwrap(),
        }
    }

    fn record(&self, spans: usize) {
        let context = span::context(TRACE, None).unwrap();
        let began = Timestamp::from_millis(1_700_000_000_000);
        for number in 0..spans {
            self.tracer.record(Span {
                context: span::context_in_trace(&context, span::random_span_id([7; 32])),
                parent: Some(ParentSpan::remote(context.span_id())),
                name: "plan.compiled".into(),
                kind: SpanKind::Internal,
                started: began,
                ended: began.plus_ms(250),
                attributes: vec![KeyValue::new("number", i64::try_from(number).unwrap())],
                error: (number == 0).then(|| "TIMED_OUT".to_owned()),
            });
        }
    }

    /// Returns the nonzero counts of exported spans and of dropped spans by reason.
    fn counted(&self) -> BTreeMap<String, u64> {
        let journal = self.host.journal.as_ref();
        let text = self.host.metrics.render(true, observe::connection(journal));
        let of_spans = text.lines().filter_map(|line| {
            let line = line.strip_prefix("control_plane_spans_")?;
            let (name, count) = line.rsplit_once(' ')?;
            let labels = name.strip_suffix("\"}")?;
            let (_, word) = labels.rsplit_once('"')?;
            Some((word.replace("planner", "exported"), count.parse().unwrap()))
        });
        of_spans.filter(|(_, count)| *count > 0).collect()
    }
}

fn counts<const N: usize>(expected: [(&str, u64); N]) -> BTreeMap<String, u64> {
    let expected = expected.into_iter();
    expected
        .map(|(why, count)| (why.to_owned(), count))
        .collect()
}

#[tokio::test]
async fn a_span_is_exported_unchanged() {
    let collector = Collector::start([]).await;
    let exporter = Exporter::to(settings::Collector {
        resource: vec![
            ("service.namespace".to_owned(), "shop".to_owned()),
            ("service.name".to_owned(), "other".to_owned()),
            ("deployment.environment.name".to_owned(), "test".to_owned()),
        ],
        service_name: Some("orders".to_owned()),
        ..collector.settings()
    });
    exporter.record(1);
    exporter.tracer.finish().await;

    let [(headers, of_process)] = collector.requests().try_into().unwrap();
    assert_eq!(headers["content-type"], "application/x-protobuf");
    let mut attributes = BTreeMap::new();
    for attribute in of_process.resource.unwrap().attributes {
        let Some(Value::StringValue(value)) = attribute.value.unwrap().value else {
            panic!("`{}` is not a string", attribute.key)
        };
        let before = attributes.insert(attribute.key.clone(), value);
        assert_eq!(before, None, "`{}` appears twice", attribute.key);
    }
    assert_eq!(attributes["service.name"], "orders");
    assert_eq!(attributes["service.namespace"], "shop");
    assert_eq!(attributes["deployment.environment.name"], "test");
    assert_eq!(
        attributes["service.instance.id"],
        exporter.host.incarnation.to_string()
    );
    assert_eq!(attributes["telemetry.sdk.name"], "opentelemetry");

    let [span] = collector.spans().try_into().unwrap();
    let context = span::context(TRACE, None).unwrap();
    assert_eq!(span.trace_id, context.trace_id().to_bytes());
    assert_eq!(span.span_id, [7; 8]);
    assert_eq!(span.parent_span_id, context.span_id().to_bytes());
    assert_eq!((span.name.as_str(), span.kind), ("plan.compiled", 1));
    assert_eq!(span.start_time_unix_nano, 1_700_000_000_000_000_000);
    assert_eq!(span.end_time_unix_nano, 1_700_000_000_250_000_000);
    let status = span.status.unwrap();
    assert_eq!((status.code, status.message.as_str()), (2, "TIMED_OUT"));
    assert_eq!(exporter.counted(), counts([("exported", 1)]));
}

#[tokio::test]
async fn a_busy_collector_is_retried_after_the_delay_it_requests() {
    let collector = Collector::start([Answer::Status(502), Answer::After(429, 1)]).await;
    let exporter = Exporter::to(settings::Collector {
        delay: Duration::from_millis(1),
        ..collector.settings()
    });
    let began = Instant::now();
    exporter.record(3);
    while exporter.counted().is_empty() {
        assert!(began.elapsed() < Duration::from_secs(20));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(began.elapsed() >= Duration::from_secs(1));
    assert_eq!(exporter.counted(), counts([("exported", 3)]));
    assert_eq!(collector.requests().len(), 3);
}

#[tokio::test]
async fn rejected_spans_are_counted_and_not_retried() {
    let collector = Collector::start([Answer::Status(400), Answer::Without(2)]).await;
    let exporter = Exporter::to(collector.settings());
    exporter.record(3);
    exporter.tracer.finish().await;
    assert_eq!(exporter.counted(), counts([("refused", 3)]));
    assert_eq!(collector.requests().len(), 1);

    let exporter = Exporter::to(collector.settings());
    exporter.record(5);
    exporter.tracer.finish().await;
    assert_eq!(
        exporter.counted(),
        counts([("exported", 3), ("refused", 2)])
    );
    assert_eq!(collector.requests().len(), 2);
}

#[tokio::test]
async fn an_unresponsive_collector_blocks_nothing() {
    // The broken collector accepts connections and reads nothing from them.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}/v1/traces", silent.local_addr().unwrap());
    let exporter = Exporter::to(settings::Collector {
        queue_max: 100,
        timeout: None,
        ..settings::Collector::at(endpoint)
    });
    let began = Instant::now();
    // A batch is at most as large as the queue, and leaves the queue before it is sent.
    exporter.record(1000);
    let lost = exporter.counted()["queue_full"];
    assert!((800..=900).contains(&lost), "{lost}");
    exporter.tracer.finish().await;
    assert!(
        began.elapsed() < Duration::from_secs(3),
        "{:?}",
        began.elapsed()
    );
}

#[tokio::test]
async fn invalid_settings_are_not_fatal() {
    let traces = TraceSettings {
        collector: Some(settings::Collector {
            ca_file: Some("/nonexistent/ca.crt".into()),
            ..settings::Collector::at("https://localhost:4318/v1/traces".to_owned())
        }),
        ignored: vec!["`A` is `b`, which is ignored".to_owned()],
    };
    let host = host(Service::Planner);
    let started = logging::tracer(&host.process(), &traces, &host.metrics);
    assert!(started.is_none());
}
