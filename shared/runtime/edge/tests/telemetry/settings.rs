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
            "ignoring the value `no` of `OTEL_SDK_DISABLED`: use `true` or `false`",
            "ignoring the value `zipkin` of `OTEL_TRACES_EXPORTER`: use `otlp` or `none`",
            "ignoring the value (redacted) of `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT`: use `http://<host>:<port>` or `https://…`",
            "ignoring the value `grpc` of `OTEL_EXPORTER_OTLP_PROTOCOL`: spans are always sent as `http/protobuf`, usually to port 4318",
            "ignoring the value `brotli` of `OTEL_EXPORTER_OTLP_COMPRESSION`: use `gzip` or `none`",
            "ignoring the value (redacted) of `OTEL_EXPORTER_OTLP_HEADERS`: use `key=value,key=value` with percent-encoded values",
            "ignoring the value `tracecontext,b3` of `OTEL_PROPAGATORS`: only `tracecontext` is propagated",
            "ignoring the client certificate because only one of `OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE` and `OTEL_EXPORTER_OTLP_CLIENT_KEY` is set: set both",
            "ignoring the value `-1` of `OTEL_EXPORTER_OTLP_TIMEOUT`: use a number of milliseconds",
            "ignoring the value `2` of `OTEL_TRACES_SAMPLER_ARG`: use a number from 0 to 1",
            "ignoring the value `0` of `OTEL_BSP_MAX_QUEUE_SIZE`: use a number from 1 to 1048576",
            "ignoring the value `soon` of `OTEL_BSP_SCHEDULE_DELAY`: use a number of milliseconds",
            "ignoring the value (redacted) of `OTEL_RESOURCE_ATTRIBUTES`: use `key=value,key=value` with percent-encoded values",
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
    let expected = [("team", "a b"), ("zone", "eu")];
    assert_eq!(
        to.resource,
        expected.map(|(key, value)| (key.to_owned(), value.to_owned()))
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
    let cases = [(&wanted, true), (&unwanted, true), (&wanted, false)];
    let found =
        cases.map(|(context, is_callers)| started.sampled(context, is_callers).is_sampled());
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
