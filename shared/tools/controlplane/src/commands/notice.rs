//! `notice set|list|test`: manages notifications about pending work and failures.

use std::{
    fs::File,
    io::Write as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{api::Api, failure::Failure};
use contracts::{
    canonical::Digest,
    ids::DestinationName,
    notice::{Destination, DestinationState, NoticeRule},
    operations::notice::{ListInput, ListOutput, SetOutput, TestInput, TestOutput},
    problem::Code,
    registry::OperationName,
};
use ops::doctor::notices::{CONFIGURE, is_notifier_missing};
use serde_json::json;
use terminal::{
    screen::{Screen, sanitize_text},
    session::GlobalArgs,
};

use crate::base_version;

const NO_RULES: &str = "no notification rules: add some with `notice set`";
const NO_NOTIFIER: &str = "no notifier responded: notifications are not sent until you start one, for example with `up --notices FILE`";

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Replace the rules that route events to notification destinations
    Set {
        /// Rules file, such as `{"rules": [{"on": ["approval.waits"], "to": ["approvers"]}]}`
        file: PathBuf,
        /// Fail unless the rules have this version [default: their version at `notice list --write`]
        #[arg(long, value_name = "VERSION")]
        based_on: Option<Digest>,
    },
    /// List the notification rules and the status of their destinations
    List {
        /// Write the rules to this file, for `notice set`
        #[arg(long, value_name = "FILE")]
        write: Option<PathBuf>,
    },
    /// Send a test notification to a destination
    Test {
        /// Destination name, as configured by the operator
        destination: DestinationName,
    },
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let api = &session.api;
    let screen = session.screen;
    match command {
        Command::Set { file, based_on } => {
            let output = set(api, screen, &file, based_on).await?;
            screen.print_result(&output, || {
                if output.rules.is_empty() {
                    return NO_RULES.to_owned();
                }
                let status_table = output.destinations.as_ref().map_or_else(
                    || screen.waiting(&format!("the rules were saved, but {NO_NOTIFIER}")),
                    |destinations| render_destinations(screen, destinations),
                );
                format!("{}\n\n{status_table}", render_rules(screen, &output.rules))
            });
            Ok(())
        }
        Command::List { write: Some(file) } => export(api, screen, &file).await,
        Command::List { write: None } => {
            let output = list(api).await?;
            let is_missing = is_notifier_missing(api).await;
            screen.print_result(&output, || {
                if output.rules.is_empty() {
                    return NO_RULES.to_owned();
                }
                let status_table = if is_missing || output.destinations.is_empty() {
                    screen.waiting(NO_NOTIFIER)
                } else {
                    render_destinations(screen, &output.destinations)
                };
                format!("{}\n\n{status_table}", render_rules(screen, &output.rules))
            });
            Ok(())
        }
        Command::Test { destination } => {
            let input = TestInput { destination };
            let sent: Result<TestOutput, _> = api.call(OperationName::NoticeTest, &input).await;
            if let Err(Failure::Rejected(rejection)) = &sent
                && rejection.code == Code::OutcomePending.as_str()
            {
                return Err(Failure::Unsuccessful(NO_NOTIFIER.to_owned()));
            }
            let output = sent?;
            let Destination {
                name, state, error, ..
            } = &output.destination;
            screen.print_result(&output, || match state {
                DestinationState::Ready => {
                    format!(
                        "{}  {name} accepted the notification",
                        screen.success("sent")
                    )
                }
                DestinationState::Failing | DestinationState::Unknown => {
                    let cause = error.as_deref().unwrap_or_default();
                    format!(
                        "{}  {name}: {}",
                        screen.alert("failed"),
                        sanitize_text(cause)
                    )
                }
            });
            match state {
                DestinationState::Ready => Ok(()),
                DestinationState::Failing | DestinationState::Unknown => {
                    Err(Failure::Unsuccessful(
                        "the test notification was not delivered to every recipient".to_owned(),
                    ))
                }
            }
        }
    }
}

async fn list(api: &Api) -> Result<ListOutput, Failure> {
    api.call(OperationName::NoticeList, &ListInput {}).await
}

/// Sends the rules without validating them. The server reports all validation errors.
async fn set(
    api: &Api,
    screen: Screen,
    file: &Path,
    based_on: Option<Digest>,
) -> Result<SetOutput, Failure> {
    let mut input = client::input::InputText::read_file(file)?.value()?;
    // Setting rules needs neither the projector nor the grant to read them.
    let current = list(api).await.ok();
    if let Some(fields) = input.as_object_mut() {
        if let Some(version) = based_on {
            fields.insert("basedOn".to_owned(), json!(version));
        } else if let Some(version) =
            base_version::read(file)?.or(current.as_ref().and_then(|it| it.version))
        {
            fields.entry("basedOn").or_insert(json!(version));
        }
    }
    let output: SetOutput = api
        .call(OperationName::NoticeSet, &input)
        .await
        .map_err(|failure| base_version::explain_conflict(failure, "notice list --write FILE"))?;
    if let Some(version) = output.version {
        base_version::advance(screen, file, version);
    }
    let mut removed = current.map(|it| it.rules).unwrap_or_default();
    removed.retain(|rule| !output.rules.contains(rule));
    if !removed.is_empty() {
        let note = format!("these rules were replaced: {}", json!(removed));
        screen.with_notes_to_stderr().note("note", &note);
    }
    Ok(output)
}

async fn export(api: &Api, screen: Screen, file: &Path) -> Result<(), Failure> {
    let output = list(api).await?;
    let text = format!("{:#}\n", json!({ "rules": output.rules }));
    File::create_new(file)
        .and_then(|mut created| created.write_all(text.as_bytes()))
        .with_context(|| format!("cannot create `{}`", file.display()))?;
    base_version::write(file, output.version)?;
    screen.print_result(&output, || {
        format!(
            "wrote the rules to {}: edit them, then run `notice set`",
            file.display()
        )
    });
    Ok(())
}

fn render_rules(screen: Screen, rules: &[NoticeRule]) -> String {
    let rows: Vec<_> = rules
        .iter()
        .map(|rule| {
            let on: Vec<_> = rule.on.iter().map(|it| it.as_str()).collect();
            let to: Vec<_> = rule.to.iter().map(DestinationName::as_str).collect();
            vec![on.join(", "), to.join(", ")]
        })
        .collect();
    screen.table(&["ON", "TO"], &rows)
}

fn render_destinations(screen: Screen, destinations: &[Destination]) -> String {
    let rows: Vec<_> = destinations
        .iter()
        .map(|it| {
            vec![
                it.name.to_string(),
                it.kind.map_or("", |kind| kind.as_str()).to_owned(),
                it.state.as_str().to_owned(),
                it.since.to_string(),
                it.error.as_deref().map(sanitize_text).unwrap_or_default(),
            ]
        })
        .collect();
    let table = screen.table(&["DESTINATION", "KIND", "STATE", "SINCE", "ERROR"], &rows);
    let unknown = destinations
        .iter()
        .filter(|it| it.state == DestinationState::Unknown);
    unknown.fold(table, |text, Destination { name, .. }| {
        let warning =
            format!("destination `{name}` is not configured, so it receives nothing: {CONFIGURE}");
        format!("{text}\n{}", screen.waiting(&warning))
    })
}
