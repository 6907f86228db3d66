//! Checks the clocks of the services and the broker against the local clock. Votes and tokens expire by the
//! services' clocks, and timers fire by the broker's.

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

pub fn collect_readings(answers: &[Probe], broker: &Broker) -> Vec<ClockReading> {
    let of_services = answers.iter().filter_map(|it| {
        Some(ClockReading {
            source: it.name.clone(),
            clock: it.clock?,
            resolution_ms: HTTP_RESOLUTION_MS,
        })
    });
    let of_broker = broker.info().and_then(|seen| {
        Some(ClockReading {
            source: "the broker".to_owned(),
            clock: seen.clock?,
            resolution_ms: 1,
        })
    });
    of_services.chain(of_broker).collect()
}

/// Returns the minimum number of milliseconds by which a clock is ahead of the local clock (negative if it is
/// behind).
fn ahead_ms(read: &ClockReading) -> i64 {
    let ClockSample {
        server_time: theirs,
        sent_at: asked,
        received_at: answered,
    } = read.clock;
    // The remote clock was read between the request and the response, and rounded down to its resolution.
    let too_late = theirs.since_ms(answered);
    let too_early = asked.since_ms(theirs).saturating_sub(read.resolution_ms);
    i64::try_from(too_late).unwrap_or(i64::MAX) - i64::try_from(too_early).unwrap_or(i64::MAX)
}

pub fn evaluate(clocks: &[ClockReading]) -> Vec<Finding> {
    let apart: Vec<Finding> = clocks
        .iter()
        .map(|read| (&read.source, ahead_ms(read)))
        .filter(|(_, ahead)| ahead.unsigned_abs() > SKEW_MS_MAX)
        .map(|(whose, ahead)| {
            let side = if ahead > 0 { "ahead of" } else { "behind" };
            let seconds = ahead.unsigned_abs() / 1000;
            Finding::problem(
                format!("the clock of {whose} is {seconds} s {side} this machine's"),
                "synchronize both machines with NTP, for example using chrony",
            )
        })
        .collect();
    match (clocks.is_empty(), apart.is_empty()) {
        (true, _) => vec![Finding::unknown("no server reported its time")],
        (false, true) => vec![Finding::ok("all clocks agree with this machine's")],
        (false, false) => apart,
    }
}
