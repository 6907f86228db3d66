//! Checks the clocks of the services and the broker against the local clock. Skew matters because the services'
//! clocks determine when votes and tokens expire, and the broker's clock determines when timers fire.

use super::{
    addresses::{ClockSample, Probe},
    broker::Broker,
    finding::Finding,
};

/// The maximum tolerated clock skew. Synchronized clocks differ by milliseconds.
const SKEW_MS_MAX: u64 = 2_000;

/// The HTTP `Date` header has a resolution of one second.
const HTTP_RESOLUTION_MS: u64 = 1_000;

/// A remote clock reading to compare with the local clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClockReading {
    pub source: String,
    pub clock: ClockSample,
    /// The resolution of the reading.
    pub resolution_ms: u64,
}

pub fn collect_readings(probes: &[Probe], broker: &Broker) -> Vec<ClockReading> {
    let of_services = probes.iter().filter_map(|it| {
        Some(ClockReading {
            source: it.name.clone(),
            clock: it.clock?,
            resolution_ms: HTTP_RESOLUTION_MS,
        })
    });
    let of_broker = broker.info().and_then(|info| {
        Some(ClockReading {
            source: "the broker".to_owned(),
            clock: info.clock?,
            resolution_ms: 1,
        })
    });
    of_services.chain(of_broker).collect()
}

/// Returns the minimum number of milliseconds by which a clock is ahead of the local clock (negative if it is
/// behind).
fn ahead_ms(reading: &ClockReading) -> i64 {
    let ClockSample {
        server_time: remote_time,
        sent_at: sent,
        received_at: received,
    } = reading.clock;
    // The remote clock was read between the request and the response, and rounded down to its resolution.
    let too_late = remote_time.since_ms(received);
    let too_early = sent
        .since_ms(remote_time)
        .saturating_sub(reading.resolution_ms);
    i64::try_from(too_late).unwrap_or(i64::MAX) - i64::try_from(too_early).unwrap_or(i64::MAX)
}

pub fn evaluate(clocks: &[ClockReading]) -> Vec<Finding> {
    let problems: Vec<Finding> = clocks
        .iter()
        .map(|reading| (&reading.source, ahead_ms(reading)))
        .filter(|(_, ahead)| ahead.unsigned_abs() > SKEW_MS_MAX)
        .map(|(clock_name, ahead)| {
            let side = if ahead > 0 { "ahead of" } else { "behind" };
            let seconds = ahead.unsigned_abs() / 1000;
            Finding::problem(
                format!("the clock of {clock_name} is {seconds} s {side} this machine's"),
                "synchronize both machines with NTP, for example using chrony",
            )
        })
        .collect();
    match (clocks.is_empty(), problems.is_empty()) {
        (true, _) => vec![Finding::unknown("no server reported its time")],
        (false, true) => vec![Finding::ok("all clocks agree with this machine's")],
        (false, false) => problems,
    }
}
