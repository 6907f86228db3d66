//! `cluster init|join|install|restore`: sets up and maintains production hosts.

use client::failure::Failure;
use ops::{
    cluster::{
        directory::{CONTEXT, Directory},
        init, install,
        join::{self, State},
    },
    install::describe_changes,
};
use serde_json::json;
use terminal::screen::{Screen, shell_quote};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Write secrets and bundles
    Init(Box<init::Args>),
    /// Install this host's bundle
    Join(join::Args),
    /// Create the log
    Install(Directory),
    /// Restore the log
    Restore(Restore),
}

#[derive(Debug, clap::Args)]
pub struct Restore {
    /// Full backup [default: the storage]
    backup: Option<String>,
    #[command(flatten)]
    directory: Directory,
    /// Options for `restore`
    #[arg(last = true)]
    options: Vec<String>,
}

impl Restore {
    /// Parses the equivalent arguments of `restore`. Exits on a usage error.
    pub fn expand<T: clap::Args>(self) -> Result<T, Failure> {
        let is_drill = self.options.iter().any(|it| it == "--drill");
        let mut arguments = install::restore_arguments(&self.directory, self.backup, is_drill)?;
        arguments.extend(self.options);
        let command =
            T::augment_args(clap::Command::new("controlplane restore")).no_binary_name(true);
        T::from_arg_matches(&command.get_matches_from(arguments))
            .map_err(|error| Failure::Usage(error.to_string()))
    }
}

pub fn init(args: &init::Args, screen: Screen) -> Result<(), Failure> {
    let report = init::run(args)?;
    warn(screen, report.warning);
    screen.print_result(&report, || {
        let mut lines: Vec<_> = report.bundles.iter().map(|it| format!("wrote {}", it.display())).collect();
        lines.push(format!("keep a copy of `{}` away from the hosts and the storage: a restore needs its keys", args.directory.root.display()));
        lines.push("run `controlplane cluster join BUNDLE` on each host, and then `controlplane cluster install` here, or `cluster restore` if the log is lost".to_owned());
        lines.join("\n")
    });
    Ok(())
}

pub async fn join(args: &join::Args, screen: Screen) -> Result<(), Failure> {
    let report = join::run(args).await?;
    warn(screen, report.warning);
    let state = match report.state {
        State::NotStarted => "nothing was started: repeat this command where systemd runs",
        State::BrokerRunning => "the broker is running",
        State::AwaitingInstall => "the services are waiting for `controlplane cluster install`",
        State::AwaitingRestore => {
            "the services were not started, because the storage has a backup and the log is unavailable: \
            join the other hosts, run `controlplane cluster restore` if the log is lost, and repeat this command"
        }
        State::Running => "the broker and the services are running",
    };
    screen.print_result(&report, || {
        format!("installed the files of `{}`; {state}", report.host)
    });
    Ok(())
}

pub async fn install(directory: &Directory, screen: Screen) -> Result<(), Failure> {
    let definition = directory.definition()?;
    let installed =
        install::create_log(directory, &definition, &directory.broker(&definition)?).await?;
    if let Some(settings) = directory.storage(&definition) {
        warn(
            screen,
            ops::storage::feature_warning(&settings).await.as_deref(),
        );
    }
    install::await_services(directory, &definition).await?;
    let context = directory.path(CONTEXT);
    let report = json!({ "made": installed.created, "changed": installed.changed, "storage": definition.storage, "context": context });
    screen.print_result(&report, || {
        format!(
            "{}\nthe cluster is ready; to administer it, run `export CONTROL_PLANE_CONTEXT={}`",
            describe_changes(&installed),
            shell_quote(&context.to_string_lossy())
        )
    });
    Ok(())
}

fn warn(screen: Screen, warning: Option<&str>) {
    if let Some(warning) = warning {
        screen.with_notes_to_stderr().note("warning", warning);
    }
}
