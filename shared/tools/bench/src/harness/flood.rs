//! `bench flood`: measures the latency of a quiet workspace, alone and while another workspace floods the system.
//!
//! The flood is the worst kind of client. It does not wait for its executions, and it ignores `Retry-After`.

use std::{
    fmt::{self, Display, Formatter},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::Context as _;
use client::{
    api::{Api, ApiTransport},
    calls,
    context::Context,
    failure::Failure,
};
use contracts::{
    ids::{ExecutionId, WorkspaceId},
    operations::intent::SubmitOutput,
    registry::{OperationName, Role},
};
use serde::Serialize;
use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use super::{
    BenchEnvironment, SUBMITTER_ROLES,
    conditions::Conditions,
    direct_context,
    load::{Load, Pace},
    workspace,
};
use crate::{
    plan::{self, StepRunner},
    report::Percentiles,
    timings::Timings,
};

#[derive(Debug, Clone, clap::Args)]
#[command(
    mut_arg("executions", |arg| arg.default_value("900").help(
        "Number of the quiet workspace's executions to measure, both alone and during the flood"
    )),
    mut_arg("concurrency", |arg| arg.help("Number of concurrent requests from the flooding workspace")),
    mut_arg("rounds", |arg| arg.help("Number of floods; the samples of all rounds are combined")),
    mut_arg("warm_up", |arg| arg.default_value("100"))
)]
pub struct FloodArgs {
    #[command(flatten)]
    pub conditions: Conditions,
    /// Executions per second that the quiet workspace submits
    #[arg(long, value_name = "NUMBER", default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rate: u32,
    /// Seconds at the start of each flood that are reported separately
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = |text: &str| contracts::duration::parse_seconds(text, 0..=600))]
    onset: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FloodReport {
    build: &'static str,
    /// The quiet workspace's times from submission to completion.
    alone_ms: Option<Percentiles>,
    onset_ms: Option<Percentiles>,
    flooded_ms: Option<Percentiles>,
    /// The p99 latency during the flood, divided by the p99 latency alone.
    p99_ratio: Option<f64>,
    /// The quiet workspace's submissions that got 429, or no response, in any phase.
    quiet_refused: u64,
    quiet_unanswered: u64,
    /// The flood's executions, all of which completed, and its submissions that got 429.
    flood_executions: usize,
    flood_refused: u64,
    flood_seconds: f64,
}

/// The measurements of all rounds.
#[derive(Default)]
struct Samples {
    alone: Timings,
    onset: Timings,
    flooded: Timings,
    flood: Submissions,
    flood_time: Duration,
}

#[derive(Default)]
struct Submissions {
    accepted: Vec<ExecutionId>,
    refused: u64,
}

/// The clients of the flooding workspace.
struct Flood {
    clients: Vec<Api>,
    body: Arc<Value>,
    concurrency: usize,
}

impl BenchEnvironment {
    pub(super) async fn measure_flood(
        &mut self,
        args: &FloodArgs,
        transport: ApiTransport,
    ) -> Result<FloodReport, Failure> {
        let conditions = &args.conditions;
        let flooding: WorkspaceId = "flood".parse().map_err(anyhow::Error::new)?;
        let [quiet, flooders] = self.create_principals([
            (&workspace()?, SUBMITTER_ROLES),
            (&flooding, &[Role::Submitter, Role::Admin]),
        ])?;
        let (plane, load) = self.start_load(conditions, &quiet, transport).await?;
        let context = Context {
            workspace: flooding.clone(),
            ..direct_context(&plane)
        };
        let clients = flooders
            .iter()
            .map(|identity| Api::for_identity(&context, identity, transport));
        // The worker serves only the quiet workspace.
        let body = plan::body(
            &flooding,
            conditions.size,
            conditions.plan,
            StepRunner::Builtin,
        );
        let flood = Flood {
            clients: clients.collect::<Result<_, _>>()?,
            body: Arc::new(body),
            concurrency: conditions.concurrency as usize,
        };
        let reader = ops::log::reader_options(&plane.context)?;
        let catalogue = ops::log::catalogue(&reader).await?;
        let active = catalogue.active_policy(&plane.context.workspace);
        let bundle = active.map(|it| it.bundle.as_ref().clone());
        let admin = flood.clients.first().context("the flood has no client")?;
        calls::activate_policy(admin, bundle.context("no policy is active")?, None, None).await?;

        let mut samples = Samples::default();
        for number in 1..=conditions.rounds {
            let progress = format!("{number} of {}", conditions.rounds);
            self.screen.note("round", &progress);
            samples.add_round(args, &load, &flood).await?;
        }
        Ok(samples.report())
    }
}

impl Flood {
    /// Starts the clients, which submit until `stop` is set.
    fn start(&self, stop: &Arc<AtomicBool>) -> JoinSet<Result<Submissions, Failure>> {
        let mut tasks = JoinSet::new();
        for api in self.clients.iter().cycle().take(self.concurrency) {
            let api = api.clone();
            let body = Arc::clone(&self.body);
            let stop = Arc::clone(stop);
            tasks.spawn(async move {
                let mut sent = Submissions::default();
                loop {
                    let result =
                        api.call::<SubmitOutput>(OperationName::IntentSubmit, body.as_ref());
                    match result.await {
                        Ok(output) => sent.accepted.push(output.execution_id),
                        Err(failure) if failure.status() == Some(429) => sent.refused += 1,
                        Err(failure) => return Err(failure),
                    }
                    if stop.load(Ordering::Relaxed) {
                        return Ok(sent);
                    }
                }
            });
        }
        tasks
    }
}

impl Samples {
    async fn add_round(
        &mut self,
        args: &FloodArgs,
        load: &Load,
        flood: &Flood,
    ) -> Result<(), Failure> {
        let count = args.conditions.executions.div_ceil(args.conditions.rounds) as usize;
        let pace = Pace::PerSecond(args.rate);
        load.wait_for_read_model().await?;
        self.alone.extend(load.run(count, pace).await?);

        let stop = Arc::default();
        let started = Instant::now();
        let mut clients = flood.start(&stop);
        self.onset.extend(
            load.run(
                usize::try_from(args.onset * u64::from(args.rate)).unwrap_or(usize::MAX),
                pace,
            )
            .await?,
        );
        self.flooded.extend(load.run(count, pace).await?);
        stop.store(true, Ordering::Relaxed);
        self.flood_time += started.elapsed();

        while let Some(joined) = clients.join_next().await {
            let sent = joined.map_err(anyhow::Error::new)??;
            for id in &sent.accepted {
                load.wait_for(*id).await?;
            }
            self.flood.accepted.extend(sent.accepted);
            self.flood.refused += sent.refused;
        }
        Ok(())
    }

    fn report(&self) -> FloodReport {
        let phases = [&self.alone, &self.onset, &self.flooded];
        let [alone_ms, onset_ms, flooded_ms] =
            phases.map(|timings| Percentiles::compute(&timings.completion_times));
        FloodReport {
            build: super::BUILD,
            alone_ms,
            onset_ms,
            flooded_ms,
            p99_ratio: flooded_ms
                .zip(alone_ms)
                .map(|(flooded, alone)| flooded.p99 / alone.p99),
            quiet_refused: phases.iter().map(|timings| timings.rate_limited).sum(),
            quiet_unanswered: phases.iter().map(|timings| timings.timed_out).sum(),
            flood_executions: self.flood.accepted.len(),
            flood_refused: self.flood.refused,
            flood_seconds: self.flood_time.as_secs_f64(),
        }
    }
}

impl Display for FloodReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "Latency of the quiet workspace in ms ({} build)",
            self.build
        )?;
        writeln!(f, "{:<20}{:>10}{:>10}{:>10}", "", "p50", "p95", "p99")?;
        for (phase, latency) in [
            ("alone", self.alone_ms),
            ("start of the flood", self.onset_ms),
            ("during the flood", self.flooded_ms),
        ] {
            if let Some(Percentiles { p50, p95, p99 }) = latency {
                writeln!(f, "{phase:<20}{p50:>10.1}{p95:>10.1}{p99:>10.1}")?;
            }
        }
        writeln!(f)?;
        if let Some(ratio) = self.p99_ratio {
            writeln!(f, "p99 ratio:          {ratio:.2}")?;
        }
        writeln!(
            f,
            "Quiet workspace:    {} rate-limited (429), {} timed out",
            self.quiet_refused, self.quiet_unanswered
        )?;
        write!(
            f,
            "Flooding workspace: {} executions in {:.1} s, {} rate-limited (429)",
            self.flood_executions, self.flood_seconds, self.flood_refused
        )
    }
}
