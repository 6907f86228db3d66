//! The conditions of a measurement, as they are typed.

use std::path::PathBuf;

use bench::plan::{Size, Through, Width};
use journal::layout::StreamCount;

use super::cluster::Servers;
use crate::install::{Survives, stream_count};

#[derive(Debug, Clone, clap::Args)]
pub struct Conditions {
    /// Executions that are measured, all rounds together
    #[arg(short = 'n', long, default_value_t = 3000, value_parser = clap::value_parser!(u32).range(1..))]
    pub executions: u32,
    /// Executions at once
    #[arg(short = 'c', long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub concurrency: u32,
    /// Into how many rounds they are parted: the services and the bare traffic take turns, and the
    /// middle one of each figure counts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=99))]
    pub rounds: u32,
    /// Executions before that, which are not measured
    #[arg(long, default_value_t = 300)]
    pub warm_up: u32,
    #[command(flatten)]
    pub size: Size,
    /// Whether the steps run one after the other or at once
    #[arg(long, value_enum, default_value_t = Width::Sequence)]
    pub plan: Width,
    /// What runs the steps: the executor itself, or a worker process
    #[arg(long, value_enum, default_value_t = Through::Builtin)]
    pub through: Through,
    /// What an acknowledged event survives
    #[arg(long, value_enum, default_value_t = Survives::Process)]
    pub durability: Survives,
    /// Of how many nats-servers each broker is: that of the services, and that of the bare traffic
    #[arg(long, value_enum, value_name = "NUMBER", default_value = "1")]
    pub servers: Servers,
    /// Into how many streams executions are spread
    #[arg(long, default_value = "1", value_parser = stream_count)]
    pub streams: StreamCount,
    /// A directory on the disk that is to be measured: everything is kept in a new one below it until
    /// the end [default: that of temporary files]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// The nats-server to start; else the one on PATH if it is 2.12 or newer, else it is obtained
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_NATS_SERVER",
        hide_env_values = true
    )]
    pub nats_server: Option<PathBuf>,
}
