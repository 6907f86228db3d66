//! `events export`: writes the log as JSON lines, exactly as stored.

use std::{
    os::fd::AsFd as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use audit::remote::{ApiLog, Filter, is_api_only};
use client::failure::Failure;
use replay::{
    export::{self, ExportSummary, Item, erasure_watch::ErasureWatch, writer::ExportWriter},
    remote::RemoteLog as _,
};
use terminal::{screen::count, session::GlobalArgs};
use tokio::{fs::File, io::AsyncWriteExt as _};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// File to write to; defaults to standard output
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let output = args.output.as_deref();
    let mut watch = ErasureWatch::default();
    let exported = loop {
        match write(global, output, &mut watch).await {
            // Lines in a pipe cannot be withdrawn.
            Err(_) if output.is_some_and(Path::is_file) && watch.restart() => {}
            result => break result?,
        }
    };
    if let Some(path) = output {
        global.screen().print_result(&exported, || {
            let omitted = exported.omitted.map(|omitted| {
                format!(
                    ", with only the hashes of {} of other workspaces",
                    count(omitted, "event")
                )
            });
            format!(
                "wrote {} to {}{}\nsha256 {}",
                count(exported.messages, "message"),
                path.display(),
                omitted.unwrap_or_default(),
                exported.sha256
            )
        });
    }
    Ok(())
}

async fn write(
    global: &GlobalArgs,
    output: Option<&Path>,
    watch: &mut ErasureWatch,
) -> Result<ExportSummary, Failure> {
    let context = global.context()?;
    let mut file;
    let exported = if is_api_only(&context) {
        let log = ApiLog::open(global, None, Filter::whole_log()).await?;
        file = create(output).await?;
        export_workspace(log, &mut file, watch).await
    } else {
        let journal = ops::log::open_for_export(&context, "events export").await?;
        file = create(output).await?;
        let exported = export::run(journal.as_ref(), &mut file, watch).await;
        journal.close().await;
        exported.map_err(|error| anyhow::Error::new(error).into())
    };
    // A failed export can have a write in flight, which would corrupt the next attempt's file.
    let _ = file.flush().await;
    exported
}

async fn export_workspace(
    mut log: ApiLog,
    output: &mut File,
    watch: &mut ErasureWatch,
) -> Result<ExportSummary, Failure> {
    let writer = ExportWriter::start(output, log.header()).await;
    let mut writer = writer.map_err(anyhow::Error::new)?;
    while let Some(item) = log.next_item().await? {
        if let Item::Message(message) = &item {
            watch.observe(&message.entry).map_err(anyhow::Error::new)?;
        }
        writer.write_item(item).await.map_err(anyhow::Error::new)?;
    }
    watch.require_records().map_err(anyhow::Error::new)?;
    Ok(writer.finish().await.map_err(anyhow::Error::new)?)
}

async fn create(output: Option<&Path>) -> anyhow::Result<File> {
    let Some(path) = output else {
        let stdout = std::io::stdout().as_fd().try_clone_to_owned();
        let stdout = stdout.context("cannot write to standard output")?;
        return Ok(File::from_std(stdout.into()));
    };
    let file = File::create(path).await;
    file.with_context(|| format!("cannot write `{}`", path.display()))
}
