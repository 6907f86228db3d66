//! The standard OpenTelemetry variables, and how invalid values are handled.

use std::{collections::BTreeMap, time::Duration};

use telemetry::trace::{settings::TraceSettings, span};

fn read<const N: usize>(variables: [(&str, &str); N]) -> TraceSettings {
    let variables = BTreeMap::from(variables);
    let set = |name: &str| variables.get(name).filter(|value| !value.is_empty());
    TraceSettings::read(&|name| set(name).map(|value| (*value).to_owned()))
}

const ENDPOINT: (&str, &str) = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318/");

#[track_caller]
fn endpoint<const N: usize>(variables: [(&str, &str); N], expected: Option<&str>) {
    let traces = read(variables);
    assert_eq!(traces.ignored, [""; 0]);
    assert_eq!(traces.collector.map(|to| to.endpoint).as_deref(), expected);
}

#[test]
fn the_variables_select_the_endpoint() {
    let exact = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://other/spans");
    endpoint([], None);
    endpoint([ENDPOINT], Some("http://collector:4318/v1/traces"));
    endpoint([ENDPOINT, exact], Some("https://other/spans"));
    endpoint([ENDPOINT, ("OTEL_SDK_DISABLED", "True")], None);
    endpoint([ENDPOINT, ("OTEL_TRACES_EXPORTER", "none")], None);
    let usual = Some("http://localhost:4318/v1/traces");
    endpoint([("OTEL_TRACES_EXPORTER", "otlp")], usual);
}

#[test]
fn invalid_values_are_reported_and_ignored() {
    let traces = read([
        ENDPOINT,
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "collector:s3cr3t"),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "-1"),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "brotli"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "s3cr3t"),
        ("OTEL_EXPORTER_OTLP_CLIENT_KEY", "key.pem"),
        ("OTEL_PROPAGATORS", "tracecontext,b3"),
        ("OTEL_TRACES_SAMPLER", "traceidratio"),
        ("OTEL_TRACES_SAMPLER_ARG", "2"),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "0"),
        ("OTEL_BSP_SCHEDULE_DELAY", "soon"),
        ("OTEL_RESOURCE_ATTRIBUTES", "a=%zz"),
        ("OTEL_SDK_DISABLED", "no"),
        ("OTEL_TRACES_EXPORTER", "zipkin"),
    ]);
    expect_test::expect![[r#"
        [
            "`OTEL_SDK_DISABLED` is `no`, which is ignored: use `true` or `false`",
            "`OTEL_TRACES_EXPORTER` is `zipkin`, which is ignored: use `otlp` or `none`",
            "`OTEL_EXPORTER_OTLP_TRACES_ENDPOINT` is (not shown), which is ignored: use `http://<host>:<port>` or `https://…`",
            "`OTEL_EXPORTER_OTLP_PROTOCOL` is `grpc`, which is ignored: spans are sent as `http/protobuf`, usually to port 4318",
            "`OTEL_EXPORTER_OTLP_COMPRESSION` is `brotli`, which is ignored: use `gzip` or `none`",
            "`OTEL_EXPORTER_OTLP_HEADERS` is (not shown), which is ignored: use `key=value,key=value`, values percent-encoded",
            "`OTEL_PROPAGATORS` is `tracecontext,b3`, which is ignored: `tracecontext` is passed on, and nothing else",
            "only one of `OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE` and `OTEL_EXPORTER_OTLP_CLIENT_KEY` is set, which is ignored: set both",
            "`OTEL_EXPORTER_OTLP_TIMEOUT` is `-1`, which is ignored: use milliseconds",
            "`OTEL_TRACES_SAMPLER_ARG` is `2`, which is ignored: use a number from 0 to 1",
            "`OTEL_BSP_MAX_QUEUE_SIZE` is `0`, which is ignored: use a number from 1 on",
            "`OTEL_BSP_SCHEDULE_DELAY` is `soon`, which is ignored: use milliseconds",
            "`OTEL_RESOURCE_ATTRIBUTES` is (not shown), which is ignored: use `key=value,key=value`, values percent-encoded",
        ]
    "#]]
    .assert_debug_eq(&traces.ignored);
    let to = traces.collector.unwrap();
    assert_eq!(to.endpoint, "http://collector:4318/v1/traces");
    assert_eq!(to.timeout, Some(Duration::from_secs(10)));
}

#[test]
fn the_more_specific_variable_wins_and_a_zero_timeout_means_no_limit() {
    let traces = read([
        ENDPOINT,
        ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "0"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "7"),
        ("OTEL_RESOURCE_ATTRIBUTES", "team=a%20b, zone = eu"),
    ]);
    assert_eq!(traces.ignored, [""; 0]);
    let to = traces.collector.unwrap();
    assert_eq!(to.timeout, None);
    let said = [("team", "a b"), ("zone", "eu")];
    assert_eq!(
        to.resource,
        said.map(|(key, value)| (key.to_owned(), value.to_owned()))
    );
}

/// Checks the sampling of three traces: one that the caller sampled, one that the caller did not sample, and one
/// that starts here.
#[track_caller]
fn recorded(sampler: &str, share: &str, expected: [bool; 3]) {
    let traces = read([
        ENDPOINT,
        ("OTEL_TRACES_SAMPLER", sampler),
        ("OTEL_TRACES_SAMPLER_ARG", share),
    ]);
    assert_eq!(traces.ignored, [""; 0]);
    let started = crate::exporting::tracer(&traces);
    let wanted = span::context(crate::exporting::TRACE, None).unwrap();
    let unwanted = span::context(&crate::exporting::TRACE.replace("-01", "-00"), None).unwrap();
    let asked = [(&wanted, true), (&unwanted, true), (&wanted, false)];
    let found =
        asked.map(|(context, is_callers)| started.sampled(context, is_callers).is_sampled());
    assert_eq!(found, expected, "{sampler} {share}");
}

#[tokio::test]
async fn traces_are_recorded_according_to_the_sampler() {
    recorded("parentbased_always_on", "", [true, false, true]);
    recorded("always_on", "", [true, true, true]);
    recorded("always_off", "", [false, false, false]);
    recorded("parentbased_traceidratio", "0", [true, false, false]);
    recorded("parentbased_traceidratio", "1.0", [true, false, true]);
    recorded("traceidratio", "0", [false, false, false]);
}
