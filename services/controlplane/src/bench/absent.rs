//! A stub of `bench` for builds without the `bench` feature.

use crate::{failure::Failure, session::Global};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The arguments after `bench`, which are ignored.
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    _words: Vec<String>,
}

/// Returns an error that explains how to build the benchmark.
#[expect(
    clippy::unused_async,
    reason = "matches the signature of the real `bench::run`"
)]
pub async fn run(_: Args, _: &Global) -> Result<(), Failure> {
    Err(Failure::Usage(
        "this build does not include the benchmark: build it with `cargo build --release --package \
         controlplane --features bench`"
            .to_owned(),
    ))
}
