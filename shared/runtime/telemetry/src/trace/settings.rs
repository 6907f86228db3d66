//! Trace export settings, read from the standard OpenTelemetry environment variables. Nothing is exported unless
//! they configure a collector.
//!
//! As the specification requires, invalid values are reported and ignored, and never stop a service. The SDK itself
//! reads `OTEL_EXPORTER_OTLP_HEADERS`, `OTEL_EXPORTER_OTLP_COMPRESSION` (`gzip`) and
//! `OTEL_BSP_MAX_EXPORT_BATCH_SIZE`.

use std::{path::PathBuf, time::Duration};

use contracts::envelope::percent_decode;
use opentelemetry_sdk::trace::Sampler;

/// The trace export settings.
#[derive(Debug, Clone, Default)]
pub struct TraceSettings {
    pub collector: Option<Collector>,
    /// A warning for each ignored value, including the reason.
    pub ignored: Vec<String>,
}

/// An OTLP/HTTP collector and the export options.
#[derive(Debug, Clone)]
pub struct Collector {
    /// The full URL that spans are posted to, including the path.
    pub endpoint: String,
    /// The timeout for one batch, including retries. `None` disables the timeout.
    pub timeout: Option<Duration>,
    /// The sampler that selects which traces to record, whether they start here or in a caller.
    pub sampler: Sampler,
    /// The maximum number of queued spans.
    pub queue_max: usize,
    /// How long spans are buffered before they are sent as a batch.
    pub delay: Duration,
    /// CA certificates (PEM) used to verify the collector, instead of the system's trusted CAs.
    pub ca_file: Option<PathBuf>,
    /// A client certificate (PEM) for the collector, and its private key.
    pub client: Option<(PathBuf, PathBuf)>,
    /// Additional attributes that describe this process.
    pub resource: Vec<(String, String)>,
    /// A service name that overrides `control-plane-<service>`.
    pub service_name: Option<String>,
}

/// The environment variable names. A trace-specific variable takes precedence over the general one.
pub mod names {
    pub const DISABLED: &str = "OTEL_SDK_DISABLED";
    /// `otlp` or `none`. With `otlp`, spans are exported even if no endpoint is set.
    pub const EXPORTER: &str = "OTEL_TRACES_EXPORTER";
    /// The exact URL that spans are posted to.
    pub const TRACES_ENDPOINT: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
    /// The base URL of a collector, to which `/v1/traces` is appended.
    pub const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
    /// The protocol. Only `http/protobuf` is supported.
    pub const PROTOCOL: [&str; 2] = [
        "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL",
        "OTEL_EXPORTER_OTLP_PROTOCOL",
    ];
    /// The timeout in milliseconds. 0 disables the timeout.
    pub const TIMEOUT: [&str; 2] = [
        "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT",
        "OTEL_EXPORTER_OTLP_TIMEOUT",
    ];
    pub const HEADERS: [&str; 2] = [
        "OTEL_EXPORTER_OTLP_TRACES_HEADERS",
        "OTEL_EXPORTER_OTLP_HEADERS",
    ];
    pub const COMPRESSION: [&str; 2] = [
        "OTEL_EXPORTER_OTLP_TRACES_COMPRESSION",
        "OTEL_EXPORTER_OTLP_COMPRESSION",
    ];
    pub const CERTIFICATE: [&str; 2] = [
        "OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE",
        "OTEL_EXPORTER_OTLP_CERTIFICATE",
    ];
    pub const CLIENT_CERTIFICATE: [&str; 2] = [
        "OTEL_EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE",
        "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE",
    ];
    pub const CLIENT_KEY: [&str; 2] = [
        "OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY",
        "OTEL_EXPORTER_OTLP_CLIENT_KEY",
    ];
    /// The propagators. Only `tracecontext` is propagated.
    pub const PROPAGATORS: &str = "OTEL_PROPAGATORS";
    pub const SAMPLER: &str = "OTEL_TRACES_SAMPLER";
    /// The fraction of traces to record, from 0 to 1, for trace ID ratio samplers.
    pub const SAMPLER_ARG: &str = "OTEL_TRACES_SAMPLER_ARG";
    pub const QUEUE_MAX: &str = "OTEL_BSP_MAX_QUEUE_SIZE";
    /// The delay in milliseconds.
    pub const DELAY: &str = "OTEL_BSP_SCHEDULE_DELAY";
    pub const RESOURCE_ATTRIBUTES: &str = "OTEL_RESOURCE_ATTRIBUTES";
    pub const SERVICE_NAME: &str = "OTEL_SERVICE_NAME";
}

/// The default endpoint. All defaults here come from the specification.
const ENDPOINT: &str = "http://localhost:4318/v1/traces";
const TIMEOUT: Duration = Duration::from_secs(10);
const QUEUE_MAX: usize = 2048;
const DELAY: Duration = Duration::from_secs(5);

/// The maximum accepted queue size. It is ample for any process, and a much larger queue would only waste memory.
const QUEUE_SIZE_LIMIT: usize = 1 << 20;

impl TraceSettings {
    /// Reads the settings, using `var` to look up environment variables.
    pub fn read(var: &dyn Fn(&str) -> Option<String>) -> Self {
        let mut reader = EnvReader {
            var,
            ignored: Vec::new(),
        };
        let to = reader.collector();
        Self {
            collector: to,
            ignored: reader.ignored,
        }
    }
}

impl Collector {
    /// Creates a collector with default options.
    pub fn at(endpoint: String) -> Self {
        Self {
            endpoint,
            timeout: Some(TIMEOUT),
            sampler: Sampler::ParentBased(Box::new(Sampler::AlwaysOn)),
            queue_max: QUEUE_MAX,
            delay: DELAY,
            ca_file: None,
            client: None,
            resource: Vec::new(),
            service_name: None,
        }
    }

    /// Returns the collector's URL without its path or credentials, which is safe to display.
    pub fn origin(&self) -> String {
        reqwest::Url::parse(&self.endpoint)
            .map(|url| url.origin().ascii_serialization())
            .unwrap_or_default()
    }
}

struct EnvReader<'a> {
    var: &'a dyn Fn(&str) -> Option<String>,
    ignored: Vec<String>,
}

impl EnvReader<'_> {
    fn collector(&mut self) -> Option<Collector> {
        let is_disabled = self.first(&[names::DISABLED], "use `true` or `false`", parse_flag);
        let otlp_requested = self.first(&[names::EXPORTER], "use `otlp` or `none`", parse_exporter);
        if is_disabled == Some(true) || otlp_requested == Some(false) {
            return None;
        }
        let collector = Collector::at(self.endpoint(otlp_requested.is_some())?);
        let protocol_hint = "spans are always sent as `http/protobuf`, usually to port 4318";
        let _ = self.first(&names::PROTOCOL, protocol_hint, |text| {
            (text == "http/protobuf").then_some(())
        });
        let _ = self.first(&names::COMPRESSION, "use `gzip` or `none`", |text| {
            ["gzip", "none"]
                .iter()
                .any(|known| text.eq_ignore_ascii_case(known))
                .then_some(())
        });
        let _ = self.secret(&names::HEADERS, PAIRS_HINT, parse_pairs);
        let propagator_hint = "only `tracecontext` is propagated";
        let _ = self.first(&[names::PROPAGATORS], propagator_hint, |text| {
            let names: Vec<&str> = text.split(',').map(str::trim).collect();
            let is_known = |name: &&str| ["tracecontext", "baggage"].contains(name);
            (names.contains(&"tracecontext") && names.iter().all(is_known)).then_some(())
        });
        let client = (
            self.file(&names::CLIENT_CERTIFICATE),
            self.file(&names::CLIENT_KEY),
        );
        if client.0.is_some() != client.1.is_some() {
            let [_, certificate] = names::CLIENT_CERTIFICATE;
            let [_, key] = names::CLIENT_KEY;
            self.ignored.push(format!(
                "ignoring the client certificate because only one of `{certificate}` and `{key}` is set: set both"
            ));
        }
        let milliseconds = "use a number of milliseconds";
        Some(Collector {
            timeout: match self.first(&names::TIMEOUT, milliseconds, |text| text.parse().ok()) {
                Some(0) => None,
                Some(ms) => Some(Duration::from_millis(ms)),
                None => collector.timeout,
            },
            sampler: self.sampler().unwrap_or(collector.sampler),
            queue_max: self
                .first(
                    &[names::QUEUE_MAX],
                    "use a number from 1 to 1048576",
                    |text| {
                        let spans = text.parse().ok()?;
                        (1..=QUEUE_SIZE_LIMIT).contains(&spans).then_some(spans)
                    },
                )
                .unwrap_or(collector.queue_max),
            delay: self
                .first(&[names::DELAY], milliseconds, |text| {
                    // Use at least 1 ms. With a zero delay, the SDK would busy-poll an empty queue.
                    text.parse::<u64>().ok().map(|ms| ms.max(1))
                })
                .map_or(collector.delay, Duration::from_millis),
            ca_file: self.file(&names::CERTIFICATE),
            client: client.0.zip(client.1),
            resource: self
                .secret(&[names::RESOURCE_ATTRIBUTES], PAIRS_HINT, parse_pairs)
                .unwrap_or_default(),
            service_name: (self.var)(names::SERVICE_NAME),
            ..collector
        })
    }

    fn endpoint(&mut self, is_requested: bool) -> Option<String> {
        const EXPECTED: &str = "use `http://<host>:<port>` or `https://…`";
        let exact = |text: &str| is_http(text).then(|| text.to_owned());
        self.secret(&[names::TRACES_ENDPOINT], EXPECTED, exact)
            .or_else(|| {
                self.secret(&[names::ENDPOINT], EXPECTED, |text| {
                    exact(&format!("{}/v1/traces", text.trim_end_matches('/')))
                })
            })
            .or_else(|| is_requested.then(|| ENDPOINT.to_owned()))
    }

    fn sampler(&mut self) -> Option<Sampler> {
        const KNOWN: &str = "use `always_on`, `always_off` or `traceidratio`, optionally prefixed with `parentbased_`";
        let parsed = self.first(&[names::SAMPLER], KNOWN, |text| {
            let root = text.strip_prefix("parentbased_").unwrap_or(text);
            let sampler = match root {
                "always_on" => Sampler::AlwaysOn,
                "always_off" => Sampler::AlwaysOff,
                "traceidratio" => Sampler::TraceIdRatioBased(1.0),
                _ => return None,
            };
            Some((sampler, root.len() < text.len()))
        });
        let (mut sampler, is_parent_based) = parsed?;
        if let Sampler::TraceIdRatioBased(ratio) = &mut sampler {
            let configured =
                self.first(&[names::SAMPLER_ARG], "use a number from 0 to 1", |text| {
                    let ratio = text.parse().ok()?;
                    (0.0..=1.0).contains(&ratio).then_some(ratio)
                });
            *ratio = configured.unwrap_or(*ratio);
        }
        Some(if is_parent_based {
            Sampler::ParentBased(Box::new(sampler))
        } else {
            sampler
        })
    }

    fn file(&self, names: &[&'static str]) -> Option<PathBuf> {
        let mut set = names.iter().filter_map(|name| (self.var)(name));
        set.next().map(PathBuf::from)
    }

    /// Reads the first variable that is set and valid.
    fn first<T>(
        &mut self,
        names: &[&'static str],
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        self.read(names, expected, parse, |value| format!("`{value}`"))
    }

    /// Like [`Self::first`], but never displays the value, which may contain a password.
    fn secret<T>(
        &mut self,
        names: &[&'static str],
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        self.read(names, expected, parse, |_| "(redacted)".to_owned())
    }

    fn read<T>(
        &mut self,
        names: &[&'static str],
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
        shown: impl Fn(&str) -> String,
    ) -> Option<T> {
        for name in names {
            let Some(value) = (self.var)(name) else {
                continue;
            };
            let parsed = parse(value.trim());
            if parsed.is_some() {
                return parsed;
            }
            let shown = shown(&value);
            let line = format!("ignoring the value {shown} of `{name}`: {expected}");
            self.ignored.push(line);
        }
        None
    }
}

fn parse_flag(text: &str) -> Option<bool> {
    let is = |word: &str| text.eq_ignore_ascii_case(word);
    (is("true") || is("false")).then(|| is("true"))
}

/// Returns `Some(true)` if the exporters include OTLP, and `Some(false)` for `none`.
fn parse_exporter(text: &str) -> Option<bool> {
    let names = || text.split(',').map(str::trim);
    if names().any(|name| name == "otlp") {
        return Some(true);
    }
    names().all(|name| name == "none").then_some(false)
}

fn is_http(endpoint: &str) -> bool {
    reqwest::Url::parse(endpoint)
        .is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
}

const PAIRS_HINT: &str = "use `key=value,key=value` with percent-encoded values";

fn parse_pairs(text: &str) -> Option<Vec<(String, String)>> {
    let parts = text.split(',').filter(|part| !part.trim().is_empty());
    parts
        .map(|part| {
            let (key, value) = part.split_once('=')?;
            let key = key.trim();
            let value = percent_decode(value.trim())?;
            (!key.is_empty()).then(|| (key.to_owned(), value))
        })
        .collect()
}
