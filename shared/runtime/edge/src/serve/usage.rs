//! Command-line argument handling. A service reads its settings from the environment and starts only if there are
//! no arguments.

use std::{fmt::Write as _, process::ExitCode};

use contracts::event::Service;

use crate::config::settings;

/// The exit code for a usage error, the same as in the `controlplane` CLI.
const USAGE_EXIT_CODE: u8 = 2;

/// Handles the process arguments and returns the exit code. Returns `None` if there are no arguments and the
/// service should run.
pub fn handle_arguments(
    service: Service,
    arguments: impl IntoIterator<Item = String>,
) -> Option<ExitCode> {
    let first = arguments.into_iter().next()?;
    Some(match first.as_str() {
        "--help" | "-h" | "help" => print_text(&help(service)),
        "--version" | "-V" => print_text(&format!("{service} {}\n", apidocs::build::describe())),
        _ => {
            let text = format!(
                "error: unexpected argument `{first}`: `{service}` takes no arguments\n\nIt is configured \
                 with environment variables. Run `{service} --help` to list them.\n"
            );
            let _ = std::io::Write::write_all(&mut std::io::stderr(), text.as_bytes());
            ExitCode::from(USAGE_EXIT_CODE)
        }
    })
}

fn print_text(text: &str) -> ExitCode {
    // A reader that closes the pipe early, as `head` does, is not an error.
    let _ = std::io::Write::write_all(&mut std::io::stdout(), text.as_bytes());
    ExitCode::SUCCESS
}

fn about(service: Service) -> &'static str {
    match service {
        Service::Intake => "Accept and store intents, votes and execution control commands",
        Service::Planner => "Compile intents into plans",
        Service::Verifier => "Evaluate plans against policy and verify skills",
        Service::Executor => "Run plan steps on workers",
        Service::Notifier => "Send notifications about pending actions and failures",
        Service::Projector => "Serve queries and feeds, and archive the log",
    }
}

pub fn help(service: Service) -> String {
    let mut text = format!(
        "{}\n\nUsage: {service} [--help | --version]\n\nRuns until SIGTERM or Ctrl-C. Configure it with \
         these environment variables [defaults in brackets]:\n\n",
        about(service)
    );
    for setting in settings::ALL.iter().filter(|it| it.applies_to(service)) {
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "  {}\n          {}",
            setting.name, setting.description
        );
    }
    text.push_str("\nTo configure and start all services on one machine, run `controlplane up`.\n");
    text
}
