//! `bench`: runs the benchmark, if this build includes it.

#[cfg(feature = "bench")]
pub use bench::harness::{Args, run};

#[cfg(not(feature = "bench"))]
pub use self::absent::{Args, run};

#[cfg(not(feature = "bench"))]
mod absent {
    use client::failure::Failure;
    use terminal::session::Global;

    #[derive(Debug, clap::Args)]
    pub struct Args {
        /// Ignored.
        #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
        _words: Vec<String>,
    }

    #[expect(clippy::unused_async, reason = "matches the benchmark's signature")]
    pub async fn run(_: Args, _: &Global) -> Result<(), Failure> {
        Err(Failure::Usage(
            "this binary was built without the benchmark: rebuild it with `--features bench`"
                .to_owned(),
        ))
    }
}
