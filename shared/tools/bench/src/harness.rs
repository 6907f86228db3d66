//! `bench`: measures the cost of an execution on this machine. The same run also measures a baseline (the floor):
//! the same broker messages without any service logic. Every figure can therefore be read as a ratio.
//!
//! The regular services run on a dedicated broker. The only difference from normal operation is that submissions go
//! directly to intake. They bypass the gateway of `up`, which is only a stand-in for a cluster's ingress.
//!
//! The rest of this crate implements the baseline and the statistics. This module starts the processes under test.
//!
//! * [`conditions`]: the command-line options of a benchmark
//! * [`load`]: submits executions at a fixed concurrency or rate and tracks each to completion
//! * [`baseline`], [`worker`]: the baseline processes and the worker
//! * [`flood`]: the latency of one workspace while another floods the system
//! * [`cluster`]: a three-server broker

mod baseline;
mod cluster;
mod conditions;
mod flood;
mod load;
mod worker;

use std::{
    collections::BTreeSet,
    fmt::Display,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use auth::principals::{Credential, Document, token_hash};
use client::{
    api::{Api, ApiTransport},
    context::{Context, Identity},
    failure::Failure,
    secrets::{random_secret, write_private_json},
};
use contracts::{
    event::Service,
    facts::ActorType,
    ids::{PrincipalId, WorkspaceId},
    registry::Role,
};
use journal::{jetstream::JetStreamJournal, permissions::caller_name};
use local::up::{
    self, LocalControlPlane, child::Children, directory::Directory, setup::LocalSetup,
};
use ops::{
    install::DurabilityLevel,
    users::{Passwords, WORKER},
};
use terminal::{screen::Screen, session::GlobalArgs, stop::Stop};

use self::{
    cluster::ServerCount,
    conditions::Conditions,
    flood::FloodArgs,
    load::{Load, Pace},
};
use crate::{
    compare,
    pattern::{ConsumerState, Pattern, PatternEvent},
    plan::{self, StepRunner},
    process::{self, RoleArgs},
    report::{self, Measurement, Report, Round},
    timings::LogSize,
    usage::Usage,
    worker::{self as worker_process, WorkerArgs},
};

const BUILD: &str = if cfg!(debug_assertions) {
    "debug"
} else {
    "release"
};

const SUBMITTER_ROLES: &[Role] = &[Role::Submitter];

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: Run,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Measure only the baseline: the same broker traffic without the services
    Floor(Box<FloorArgs>),
    /// Measure the latency of a quiet workspace while another workspace floods the system
    Flood(Box<FloodArgs>),
    /// Compare two reports written by `bench --json`
    Compare { before: PathBuf, after: PathBuf },
    /// Run one of the baseline processes; the benchmark starts these itself
    Part(RoleArgs),
    /// Run the worker that serves the benchmark skill; the benchmark starts it itself
    Worker(WorkerArgs),
}

#[derive(Debug, Clone, clap::Args)]
struct Run {
    #[command(flatten)]
    conditions: Conditions,
    /// Submit this many executions per second, regardless of latency, instead of using a fixed concurrency
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: Option<u32>,
    /// Run executions until the log contains this many events before measuring
    #[arg(long, value_name = "EVENTS", default_value_t = 0)]
    prefill: u64,
    /// Skip the baseline measurement
    #[arg(long)]
    no_floor: bool,
    /// Set only by `bench floor`. Otherwise consumer state is on disk, as it is for the services.
    #[arg(skip)]
    consumer_state: Option<ConsumerState>,
}

impl Run {
    /// Returns the traffic pattern with which the baseline imitates an execution that consists of `events`.
    fn pattern(&self, events: Vec<PatternEvent>) -> Pattern {
        let conditions = &self.conditions;
        Pattern {
            streams: conditions.streams.get(),
            calls: conditions.through == StepRunner::Nats,
            grouped: matches!(conditions.durability, DurabilityLevel::Disk),
            state_in_memory: matches!(self.consumer_state, Some(ConsumerState::Memory)),
            events,
        }
    }

    /// Returns the conditions in the form used by the report.
    fn report_conditions(
        &self,
        transport: ApiTransport,
        initial_size: LogSize,
    ) -> report::Conditions {
        let conditions = &self.conditions;
        let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
        report::Conditions {
            executions: conditions.executions,
            concurrency: self.rate.is_none().then_some(conditions.concurrency),
            rate: self.rate,
            plan: conditions.plan,
            size: conditions.size,
            through: conditions.through,
            over: match transport {
                ApiTransport::Http => "http".to_owned(),
                ApiTransport::Nats => "nats".to_owned(),
            },
            durability: conditions.durability.as_str().to_owned(),
            servers: conditions.servers.number(),
            streams: conditions.streams.get(),
            instances: Some(conditions.instances).filter(|it| *it > 1),
            consumer_state: self.consumer_state,
            events_before: initial_size.events,
            cores: std::thread::available_parallelism().map_or(0, usize::from),
            machine_load: load.split(' ').next().unwrap_or_default().to_owned(),
            build: BUILD.to_owned(),
        }
    }
}

#[derive(Debug, Clone, clap::Args)]
struct FloorArgs {
    #[command(flatten)]
    conditions: Conditions,
    /// Where the broker stores consumer acknowledgments
    #[arg(long, value_enum, default_value_t = ConsumerState::File)]
    consumer_state: ConsumerState,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let (run, only_floor) = match args.command {
        None => (args.run, false),
        Some(Command::Floor(only)) => (
            Run {
                conditions: only.conditions,
                rate: None,
                prefill: 0,
                no_floor: false,
                consumer_state: Some(only.consumer_state),
            },
            true,
        ),
        Some(Command::Flood(flood)) => {
            return run_in_environment(&flood.conditions, global, async |environment| {
                Box::pin(environment.measure_flood(&flood, global.transport())).await
            })
            .await;
        }
        Some(Command::Compare { before, after }) => {
            return compare::run(&before, &after, global.screen());
        }
        Some(Command::Part(args)) => return Ok(process::run(args).await?),
        Some(Command::Worker(args)) => return Ok(worker_process::run(args, WORKER).await?),
    };
    run_in_environment(&run.conditions, global, async |environment| {
        Box::pin(environment.measure(&run, only_floor, global.transport())).await
    })
    .await
}

/// Runs a measurement, stops its processes and prints its report.
async fn run_in_environment<R: serde::Serialize + Display>(
    conditions: &Conditions,
    global: &GlobalArgs,
    measure: impl AsyncFnOnce(&mut BenchEnvironment) -> Result<R, Failure>,
) -> Result<(), Failure> {
    let stop = Stop::on_signals()?;
    // Always use a new temporary directory, so that the benchmark never touches the data of an existing control
    // plane.
    let mut temporary = tempfile::Builder::new();
    let temporary = temporary.prefix("control-plane-bench-");
    let temporary = match &conditions.data {
        Some(data) => fs::create_dir_all(data).and_then(|()| temporary.tempdir_in(data)),
        None => temporary.tempdir(),
    };
    let temporary = temporary.context("cannot create a temporary directory")?;
    let directory = Directory::open(&temporary.path().join("data"))?;
    let screen = global.screen().with_notes_to_stderr();
    let mut environment = BenchEnvironment {
        screen,
        directory,
        services: Children::new(screen, stop.force_token()),
        baseline: Children::new(screen, stop.force_token()),
    };
    let measuring = measure(&mut environment);
    let measured = stop.run_until_stopped(Box::pin(measuring)).await;
    environment.finish().await;
    let report = measured?;
    global.screen().print_result(&report, || report.to_string());
    Ok(())
}

/// The directory and child processes of a benchmark run.
struct BenchEnvironment {
    screen: Screen,
    directory: Directory,
    services: Children,
    baseline: Children,
}

impl BenchEnvironment {
    async fn measure(
        &mut self,
        run: &Run,
        only_floor: bool,
        transport: ApiTransport,
    ) -> Result<Report, Failure> {
        let conditions = &run.conditions;
        let screen = self.screen;
        let [submitters] = self.create_principals([(&workspace()?, SUBMITTER_ROLES)])?;
        let (_plane, load) = self.start_load(conditions, &submitters, transport).await?;
        let concurrent = Pace::Concurrent(conditions.concurrency as usize);
        self.prefill(&load, run.prefill).await?;
        let stored = load.log_size().await?;
        let mut report = Report::new(run.report_conditions(transport, stored), stored);
        let mut generator = None;
        if !run.no_floor {
            let pattern = run.pattern(load.pattern().await?);
            let started =
                baseline::start(&self.directory, conditions, &pattern, &mut self.baseline);
            let generator = generator.insert(started.await?);
            let warm_up = conditions.warm_up.max(1) as usize;
            generator.generate(warm_up, conditions.concurrency).await?;
            report.raw_appends_per_second = Some(generator.measure_append_rate().await?);
        }
        let per_round = conditions.executions.div_ceil(conditions.rounds) as usize;
        let pace = run.rate.map_or(concurrent, Pace::PerSecond);
        for number in 1..=conditions.rounds {
            screen.note("round", &format!("{number} of {}", conditions.rounds));
            let mut round = Round::default();
            if !only_floor {
                let before = Usage::now()?;
                let timings = load.run(per_round, pace).await?;
                load.wait_for_read_model().await?;
                round.services = Some(Measurement::compute(&timings, &before, &Usage::now()?));
            }
            if let Some(generator) = &mut generator {
                let before = Usage::now()?;
                let timings = generator
                    .generate(per_round, conditions.concurrency)
                    .await?;
                round.floor = Some(Measurement::compute(&timings, &before, &Usage::now()?));
            }
            report.rounds.push(round);
        }
        report.finalize(load.log_size().await?, &Usage::now()?);
        Ok(report)
    }

    /// Starts the control plane and a load generator for it, and warms them up.
    async fn start_load(
        &mut self,
        conditions: &Conditions,
        submitters: &[Identity],
        transport: ApiTransport,
    ) -> Result<(LocalControlPlane, Load), Failure> {
        let plane = Box::pin(self.start_control_plane(conditions)).await?;
        if conditions.through == StepRunner::Nats {
            worker::start(&self.directory, &plane, &mut self.services).await?;
        }
        let context = direct_context(&plane);
        let load = Load::new(
            submitters
                .iter()
                .zip(plane.intakes.iter().cycle())
                .map(|(identity, intake)| {
                    let mut context = context.clone();
                    context.url = format!("http://{intake}");
                    Api::for_identity(&context, identity, transport)
                })
                .collect::<Result<_, _>>()?,
            JetStreamJournal::connect(&ops::log::reader_options(&plane.context)?)
                .await
                .map_err(ops::log::connection_error)?,
            plan::body(
                &context.workspace,
                conditions.size,
                conditions.plan,
                conditions.through,
            ),
        )
        .await?;
        let concurrent = Pace::Concurrent(conditions.concurrency as usize);
        self.screen
            .note("warm-up", &format!("{} executions", conditions.warm_up));
        load.run(conditions.warm_up.max(1) as usize, concurrent)
            .await?;
        Ok((plane, load))
    }

    async fn start_control_plane(
        &mut self,
        conditions: &Conditions,
    ) -> Result<LocalControlPlane, Failure> {
        let screen = self.screen;
        let args = up_args(conditions, self.directory.root())?;
        match conditions.servers {
            ServerCount::One => up::start(&self.directory, &args, screen, &mut self.services).await,
            ServerCount::Three => {
                let setup = LocalSetup::resolve(&self.directory, &args, screen).await?;
                let broker = cluster::start(&setup, &mut self.services).await?;
                Box::pin(up::start_on(setup, broker, &mut self.services)).await
            }
        }
    }

    /// Fills the log by running executions, which is the only way to get a consistent log.
    async fn prefill(&self, load: &Load, events: u64) -> Result<(), Failure> {
        const CONCURRENCY: usize = 64;
        const SLICE: u64 = 30_000;
        let screen = self.screen;
        loop {
            let stored = load.log_size().await?;
            if stored.events >= events {
                break;
            }
            let per_execution = load.events_per_execution().await?;
            let missing = (events - stored.events).min(SLICE).div_ceil(per_execution);
            let number = usize::try_from(missing).unwrap_or(usize::MAX);
            load.run(number, Pace::Concurrent(CONCURRENCY)).await?;
            screen.note("prefill", &format!("{} of {events} events", stored.events));
        }
        load.wait_for_read_model().await
    }

    /// Writes the principals file. Each workspace gets several principals with the given roles, because requests are
    /// rate-limited per principal.
    fn create_principals<const N: usize>(
        &self,
        workspaces: [(&WorkspaceId, &[Role]); N],
    ) -> Result<[Vec<Identity>; N], Failure> {
        const PER_WORKSPACE: usize = 8;
        let passwords = Passwords(self.directory.secrets());
        let mut document = Document::default();
        let mut identities = [const { Vec::new() }; N];
        for ((workspace, roles), identities) in workspaces.into_iter().zip(&mut identities) {
            for number in 1..=PER_WORKSPACE {
                let id: PrincipalId = format!("{workspace}-{number}")
                    .parse()
                    .map_err(anyhow::Error::new)?;
                let token = random_secret();
                document.principals.push(Credential {
                    id: id.clone(),
                    kind: ActorType::Service,
                    workspace: workspace.clone(),
                    roles: roles.iter().copied().collect(),
                    grants: BTreeSet::new(),
                    token_hash: token_hash(&token),
                    added_at: None,
                    not_after: None,
                });
                identities.push(Identity {
                    broker: Some(up::broker_user(&caller_name(workspace, &id), &passwords)),
                    id,
                    token,
                });
            }
        }
        write_private_json(&self.directory.principals(), &document)
            .context("cannot write the principals file")?;
        Ok(identities)
    }

    async fn finish(self) {
        self.baseline.stop().await;
        up::shut_down(&self.directory, self.screen, self.services).await;
    }
}

fn workspace() -> Result<WorkspaceId, Failure> {
    Ok("bench".parse().map_err(anyhow::Error::new)?)
}

fn up_args(conditions: &Conditions, data: &Path) -> Result<up::Args, Failure> {
    Ok(up::Args {
        data: data.to_owned(),
        nats_server: conditions.nats_server.clone(),
        streams: Some(conditions.streams),
        durability: Some(conditions.durability),
        listen: Some(up::ANY_ADDRESS),
        workspace: Some(workspace()?),
        serves: vec![plan::ENTRY_POINT.to_owned()],
        extra_instances: conditions.instances - 1,
        ..up::Args::default()
    })
}

/// Returns a context that addresses the services directly. This bypasses the gateway, which shares this process
/// with the load generator.
fn direct_context(plane: &LocalControlPlane) -> Context {
    let at = |service: Service| {
        let metrics = plane.metrics.get(&service)?;
        Some(metrics.trim_end_matches("/metrics").to_owned())
    };
    let mut context = plane.context.clone();
    if let Some(intake) = at(Service::Intake) {
        context.url = intake;
    }
    context.queries_url = at(Service::Projector);
    context
}
