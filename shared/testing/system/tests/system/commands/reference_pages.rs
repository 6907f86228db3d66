//! The generated pages of the manual, shell completion and `--version`. `UPDATE_EXPECT=1` rewrites the pages.

use std::{fmt::Write as _, process::Command};

use contracts::{event::Service, problem::Code};
use edge::config::settings;
use expect_test::expect_file;

use crate::world::type_in;

#[test]
fn help_matches_the_committed_text() {
    let mut text = page(
        "CLI",
        "This page contains the `--help` output of every command. Add `--json` to a command for output that scripts can\n\
         rely on; the text for people may change between releases.\n\n\
         A duration combines the units `w`, `d`, `h`, `m` and `s`, as in `1h30m`. Options in seconds or minutes also accept one.\n\
         A point in time is a date (`2030-01-31`, which starts at midnight UTC unless the option states otherwise), a timestamp\n\
         (`2030-01-31T09:00:00+01:00`), or a duration. That duration counts back from now for `--since` and `--until`, which\n\
         also accept `today` and `yesterday`, and forward for deadlines, lifetimes and expiries. The start of an execution ID\n\
         can replace it.",
    );
    let list = type_in(&["execution", "list", "--help"]).out;
    let filters = execution_filters(&list).unwrap();
    let mut pages: Vec<Vec<String>> = vec![vec![]];
    while let Some(path) = pages.pop() {
        let mut words: Vec<&str> = path.iter().map(String::as_str).collect();
        words.push("--help");
        let answer = type_in(&words);
        assert_eq!(answer.code, 0, "{words:?}");
        let words = words.join(" ");
        let level = if path.len() < 2 { "##" } else { "###" };
        let title = format!("controlplane {}", path.join(" "));
        // The common options are listed once, under the first heading.
        let help = if path.is_empty() {
            answer.out.clone()
        } else {
            without_common_options(&answer.out)
        };
        let help = match execution_filters(&help) {
            Some(own) if path != ["execution", "list"] && has_same_words(own, filters) => {
                help.replace(own, "      (the filters of `execution list`)")
            }
            Some(_) | None => help,
        };
        writeln!(
            text,
            "\n{level} {}\n\n```text\n{}\n```",
            title.trim_end(),
            help.trim_end()
        )
        .unwrap();
        // The subcommands of `service` print the help of the services' own binaries.
        if words == "service --help" {
            continue;
        }
        let mut below: Vec<Vec<String>> = subcommands(&answer.out)
            .into_iter()
            .map(|name| path.iter().cloned().chain([name]).collect())
            .collect();
        below.reverse();
        pages.extend(below);
    }
    expect_file!["../../../../../docs/reference/cli.md"].assert_eq(&text);
}

#[test]
fn the_error_reference_lists_every_code() {
    let mut text = page(
        "Errors",
        "The API returns errors as [problem details](api.md). Match on `code`, which is stable; titles and details may\n\
         change between releases.",
    );
    text.push_str("\n| Code | HTTP status | Meaning | Remedy |\n| --- | --- | --- | --- |\n");
    for code in Code::ALL {
        let (status, title, advice) = (code.http(), cell(code.title()), cell(code.advice()));
        writeln!(text, "| `{code}` | {status} | {title} | {advice} |").unwrap();
    }
    expect_file!["../../../../../docs/reference/errors.md"].assert_eq(&text);
}

#[test]
fn the_settings_reference_lists_every_variable() {
    let mut text = page(
        "Settings",
        "The services are configured with environment variables. Defaults are in brackets. `controlplane up` sets these\n\
         variables itself; for its options, see the [CLI reference](cli.md#controlplane-up).",
    );
    text.push_str("\n| Variable | Services | Description |\n| --- | --- | --- |\n");
    for setting in settings::ALL {
        let readers = Service::ALL
            .into_iter()
            .filter(|it| setting.applies_to(*it));
        let readers: Vec<&str> = readers.map(Service::as_str).collect();
        let readers = if readers.len() == Service::ALL.len() {
            "all".to_owned()
        } else {
            readers.join(", ")
        };
        writeln!(
            text,
            "| `{}` | {readers} | {} |",
            setting.name,
            cell(setting.description)
        )
        .unwrap();
    }
    expect_file!["../../../../../docs/reference/settings.md"].assert_eq(&text);
}

#[test]
fn the_version_and_the_capabilities_report_the_same_build() {
    let document = type_in(&["contracts", "capabilities"]).out;
    let document: serde_json::Value = serde_json::from_str(&document).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(document["build"]["version"], version);
    // HEAD may have moved since the build. There is no commit if the source is not a Git checkout.
    let reported = document["build"]["commit"].as_str();
    let head = Command::new("git")
        .args(["rev-parse", "--short=12", reported.unwrap_or("HEAD")])
        .output();
    let head = head
        .map(|it| String::from_utf8(it.stdout).unwrap())
        .unwrap_or_default();
    let commit = Some(head.trim()).filter(|commit| !commit.is_empty());
    assert_eq!(reported, commit);
    let suffix = commit
        .map(|commit| format!(" ({commit})"))
        .unwrap_or_default();
    assert_eq!(
        type_in(&["--version"]).out,
        format!("controlplane {version}{suffix}\n")
    );
}

#[test]
fn completions_are_generated_for_every_shell() {
    for shell in ["bash", "zsh", "fish"] {
        let answer = type_in(&["completion", shell]);
        answer.exits(0);
        assert!(answer.out.contains("broker-config"), "{shell}");
    }
}

fn subcommands(help: &str) -> Vec<String> {
    let list = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let rows = list.take_while(|line| !line.is_empty());
    // The heading of a group is indented less.
    rows.filter(|row| row.starts_with("  "))
        .filter_map(|row| row.split_whitespace().next())
        .map(str::to_owned)
        .collect()
}

fn page(title: &str, introduction: &str) -> String {
    format!("# {title}\n\n<!-- Generated by `just generate`. Do not edit. -->\n\n{introduction}\n")
}

/// Formats text as a sentence in a Markdown table.
fn cell(text: &str) -> String {
    let mut text = text.replace('|', "\\|");
    text.get_mut(..1).map(str::make_ascii_uppercase);
    text
}

/// Returns the lines from `--status` to `--until`.
fn execution_filters(help: &str) -> Option<&str> {
    let rest = &help[help.find("      --status ")?..];
    let last = rest.find("      --until ")?;
    Some(&rest[..last + rest[last..].find('\n')?])
}

fn has_same_words(one: &str, other: &str) -> bool {
    one.split_whitespace().eq(other.split_whitespace())
}

fn without_common_options(help: &str) -> String {
    let mut is_common = false;
    let lines = help.lines().filter(|line| {
        if !line.is_empty() && !line.starts_with(' ') {
            is_common = *line == "Common options:";
        }
        !is_common
    });
    lines.collect::<Vec<_>>().join("\n")
}
