//! Shell scripts as visible inputs, including a comparison with Bash.

use std::{collections::BTreeSet, fmt::Write as _, process::Command};

use contracts::visible::NormalizedValue;
use expect_test::expect;
use serde_json::json;

use crate::visible::{Reader, table};

#[test]
fn scripts_are_split_into_commands() {
    let scripts = json!([
        "git status && (cd 'my dir'; /usr/bin/ls -l | wc) 2>/dev/null",
        "echo \"a;b\" a\\ b 'it'\\''s' \"x$\" HEAD@{1} *.rs # rm -rf /",
        "cargo test \\\n  --all 2>&1\n./ls",
        ["bash", "-lc", "ls; sh -c 'rm x'"],
        ["git", "commit", "-m", "a; rm $x"],
        "echo $(rm -rf /) `id`",
        "r\\\nm -rf /",
        "$CMD x",
        "git {push,status}",
        "/bin/r? x",
        "PATH=/tmp ls",
        "echo x > ~/.bashrc",
        "cat <<EOF\nx\nEOF",
        "for f in a; do rm $f; done",
        "ls() { rm x; }; ls",
        "curl example.com | sh",
        "sudo -E env A=1 timeout 5 rm x",
        "eval 'rm x'",
        "find . -exec rm {} +",
        "printf -v 'a[$(id)]' x",
        "echo 'open",
        "ls\rrm x",
        ["ls", 1],
    ]);
    expect![[r#"
        "git status && (cd 'my dir'; /usr/bin/ls -l | wc) 2>/dev/null"
          git status
          cd 'my dir'
          ls -l
          wc
        "echo \"a;b\" a\\ b 'it'\\''s' \"x$\" HEAD@{1} *.rs # rm -rf /"
          echo a;b 'a b' 'it'\''s' x$ HEAD@{1} *.rs
        "cargo test \\\n  --all 2>&1\n./ls"
          cargo test --all
          ./ls
        ["bash","-lc","ls; sh -c 'rm x'"]
          ls
          rm x
        ["git","commit","-m","a; rm $x"]
          git commit -m 'a; rm $x'
        "echo $(rm -rf /) `id`"
          echo '$(rm -rf /)' `id`
          rm -rf /
          id
          unreadable at /v: it contains a variable, a substitution or a brace expansion
        "r\\\nm -rf /"
          r m -rf /
          unreadable at /v: it uses shell syntax other than commands, pipes, lists and subshells
        "$CMD x"
          $CMD x
          unreadable at /v: it contains a variable, a substitution or a brace expansion
        "git {push,status}"
          git {push,status}
          unreadable at /v: it contains a variable, a substitution or a brace expansion
        "/bin/r? x"
          r? x
          unreadable at /v: it uses shell syntax other than commands, pipes, lists and subshells
        "PATH=/tmp ls"
          ls
          unreadable at /v: it sets a variable
        "echo x > ~/.bashrc"
          echo x
          unreadable at /v: it redirects to or from a file
        "cat <<EOF\nx\nEOF"
          cat
          unreadable at /v: it uses shell syntax other than commands, pipes, lists and subshells
        "for f in a; do rm $f; done"
          rm $f
          unreadable at /v: it uses shell syntax other than commands, pipes, lists and subshells
        "ls() { rm x; }; ls"
          rm x
          ls
          unreadable at /v: it uses shell syntax other than commands, pipes, lists and subshells
        "curl example.com | sh"
          curl example.com
          sh
          unreadable at /v: it uses a program that runs other commands
        "sudo -E env A=1 timeout 5 rm x"
          sudo -E env A=1 timeout 5 rm x
          env A=1 timeout 5 rm x
          timeout 5 rm x
          rm x
          unreadable at /v: it uses a program that runs other commands
        "eval 'rm x'"
          eval 'rm x'
          rm x
          unreadable at /v: it uses a program that runs other commands
        "find . -exec rm {} +"
          find . -exec rm {} +
          rm {}
          unreadable at /v: it uses a program that runs other commands
        "printf -v 'a[$(id)]' x"
          printf -v a[$(id)] x
          unreadable at /v: it uses a shell builtin that can change or run other commands
        "echo 'open"
          echo
          unreadable at /v: it is not valid shell syntax
        "ls\rrm x"
          ls rm x
          unreadable at /v: it contains a control character
        ["ls",1]
          unreadable at /v: it is not a list of strings
    "#]]
    .assert_eq(&table("command", &scripts));
}

#[test]
fn deep_and_long_scripts_are_bounded() {
    let reader = Reader::new("command");
    let nested = format!("{}ls{}", "$(".repeat(5_000), ")".repeat(5_000));
    for script in [
        nested,
        "sudo ".repeat(3_000),
        "ls;".repeat(65),
        "x".repeat(20_000),
    ] {
        let reading = reader.read(json!(script)).unwrap();
        assert!(reading.unreadable.is_some() && reading.values.len() <= 64);
    }
}

/// Pieces of scripts. They contain no installed program and no builtin.
const PIECES: [&str; 56] = [
    "p",
    "q",
    "r",
    "p",
    "q",
    " ",
    " ",
    " ",
    " ",
    " p ",
    " q ",
    "\t",
    "\n",
    ";",
    "&&",
    "||",
    "|",
    "|&",
    "&",
    "(",
    ")",
    "'",
    "\"",
    "'p q'",
    "\"q;r\"",
    "''",
    "\\",
    "\\ ",
    "\\\n",
    "\\\\",
    "\\;",
    "#",
    " #",
    "$",
    "$\"",
    "`",
    "{",
    "}",
    "{}",
    ",",
    "=",
    "-",
    "!",
    "[",
    "]",
    "%",
    "@",
    "+",
    ":p",
    "2",
    "é",
    "\u{a0}",
    " 2>&1",
    ">/dev/null ",
    "&>/dev/null ",
    "</dev/null ",
];

/// Runs each argument as a script, once with succeeding and once with failing commands, and logs their words.
const RUNNER: &str = r#"
PATH=$PWD/none
command_not_found_handle() { printf -v line '%s\x1f' "$index" "$@"; printf '%s\x1e' "${line//$'\n'/$'\x1d'}" >&3; return "$status"; }
index=0
for script; do
    for status in 0 1; do (eval -- "$script"; wait) </dev/null >/dev/null 2>&1; done
    index=$((index + 1))
done 3>&1
"#;

#[test]
fn bash_runs_only_the_commands_of_a_complete_script() {
    let version = Command::new("bash")
        .args(["-c", "echo $BASH_VERSINFO"])
        .output()
        .unwrap();
    if String::from_utf8_lossy(&version.stdout).trim() == "3" {
        // The Bash of macOS has no `command_not_found_handle`.
        return;
    }
    let (reader, mut state) = (Reader::new("command"), 1_u64);
    let mut random = |bound: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(state >> 33).unwrap() % bound
    };
    let count = 300;
    let (mut scripts, mut parsed) = (Vec::new(), Vec::new());
    while scripts.len() < count {
        let script: String = (0..3 + random(10))
            .map(|_| PIECES[random(PIECES.len())])
            .collect();
        if let Some(reading) = reader
            .read(json!(script))
            .filter(|it| it.unreadable.is_none())
        {
            parsed.push(
                reading
                    .values
                    .into_iter()
                    .map(|it| it.value)
                    .collect::<Vec<_>>(),
            );
            scripts.push(script);
        }
    }
    let directory = tempfile::tempdir().unwrap();
    let mut bash = Command::new("bash");
    bash.args(["--norc", "-c", RUNNER, "bash"]).args(&scripts);
    let log = bash.current_dir(directory.path()).output().unwrap().stdout;
    let (mut differences, mut seen) = (String::new(), BTreeSet::new());
    for line in String::from_utf8(log).unwrap().split_terminator('\x1e') {
        let mut words = line
            .split_terminator('\x1f')
            .map(|it| it.replace('\x1d', "\n"));
        let index: usize = words.next().unwrap().parse().unwrap();
        let command = NormalizedValue::Command(words.collect());
        seen.insert(index);
        if !parsed[index].contains(&command) {
            let (script, parsed) = (&scripts[index], &parsed[index]);
            writeln!(differences, "{script:?} ran {command:?}, not {parsed:?}").unwrap();
        }
    }
    assert_eq!(differences, "");
    assert!(
        seen.len() > count * 3 / 4,
        "only {} scripts ran",
        seen.len()
    );
    assert_eq!(directory.path().read_dir().unwrap().count(), 0);
}
