//! The command-line options that define the benchmark conditions.

use std::path::PathBuf;

use journal::layout::StreamCount;
use ops::install::{DurabilityLevel, parse_stream_count};

use super::cluster::ServerCount;
use crate::plan::{Size, StepLayout, StepRunner};

#[derive(Debug, Clone, clap::Args)]
pub struct Conditions {
    /// Total number of executions to measure across all rounds
    #[arg(short = 'n', long, default_value_t = 3000, value_parser = clap::value_parser!(u32).range(1..))]
    pub executions: u32,
    /// Number of concurrent executions
    #[arg(short = 'c', long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub concurrency: u32,
    /// Number of rounds; the services and the baseline alternate, and the median of each figure is reported
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=99))]
    pub rounds: u32,
    /// Number of unmeasured executions to run first
    #[arg(long, default_value_t = 300)]
    pub warm_up: u32,
    #[command(flatten)]
    pub size: Size,
    /// Whether the steps run sequentially or in parallel
    #[arg(long, value_enum, default_value_t = StepLayout::Sequence)]
    pub plan: StepLayout,
    /// Whether the steps run in the executor or in a worker process
    #[arg(long, value_enum, default_value_t = StepRunner::Builtin)]
    pub through: StepRunner,
    /// Which kind of failure an acknowledged event must survive
    #[arg(long, value_enum, default_value_t = DurabilityLevel::Process)]
    pub durability: DurabilityLevel,
    /// NATS cluster size, for both the services and the baseline
    #[arg(long, value_enum, value_name = "NUMBER", default_value = "1")]
    pub servers: ServerCount,
    /// Number of streams to partition executions across
    #[arg(long, default_value = "1", value_parser = parse_stream_count)]
    pub streams: StreamCount,
    /// Number of instances of each service; the baseline always has one
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=8))]
    pub instances: u8,
    /// Directory on the disk to measure; data is stored in a temporary subdirectory [default: the system's
    /// temporary directory]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Path to nats-server [default: version 2.12 or newer from PATH, otherwise a downloaded copy]
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_NATS_SERVER",
        hide_env_values = true
    )]
    pub nats_server: Option<PathBuf>,
}
