//! The output of `--help` and `completion`. The help text is committed; set `UPDATE_EXPECT=1` to regenerate it.

use std::fmt::Write as _;

use expect_test::expect_file;

use crate::world::type_in;

#[test]
fn help_matches_the_committed_text() {
    let mut text = String::new();
    let mut pages: Vec<Vec<String>> = vec![vec![]];
    while let Some(page) = pages.pop() {
        let mut words: Vec<&str> = page.iter().map(String::as_str).collect();
        words.push("--help");
        let answer = type_in(&words);
        assert_eq!(answer.code, 0, "{words:?}");
        let words = words.join(" ");
        writeln!(text, "$ controlplane {words}\n{}", answer.out).unwrap();
        // The subcommands of `service` print the help of the services' own binaries.
        if words == "service --help" {
            continue;
        }
        let mut below: Vec<Vec<String>> = subcommands(&answer.out)
            .into_iter()
            .map(|name| page.iter().cloned().chain([name]).collect())
            .collect();
        below.reverse();
        pages.extend(below);
    }
    expect_file!["./help.txt"].assert_eq(&text);
}

#[test]
fn completions_are_generated_for_every_shell() {
    for shell in ["bash", "zsh", "fish"] {
        let answer = type_in(&["completion", shell]);
        assert_eq!(answer.code, 0);
        assert!(answer.out.contains("broker-config"), "{shell}");
    }
}

fn subcommands(help: &str) -> Vec<String> {
    let list = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let rows = list.take_while(|line| !line.is_empty());
    rows.filter_map(|row| row.split_whitespace().next())
        .map(str::to_owned)
        .collect()
}
