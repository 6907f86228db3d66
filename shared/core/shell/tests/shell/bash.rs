//! Compares the classifier with the real Bash: if a script runs a destructive program, it must need a person.
//!
//! The scripts run in an empty directory. The only programs on their path are a few of the system's, and a stand-in for
//! `shred` that records that it ran.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::Path,
    process::{Command, Stdio},
};

use shell::knowledge::Knowledge;

use crate::classify;

const PROGRAMS: [&str; 8] = [
    "bash", "sh", "cat", "env", "xargs", "find", "timeout", "sort",
];

/// Ways to spell the command.
const SPELLINGS: [&str; 14] = [
    "shred x",
    "sh\\red x",
    "'sh'\"red\" x",
    "sh\\\nred x",
    "$'\\x73hred' x",
    "{shred,x}",
    "a=sh; ${a}red x",
    "$(echo shred) x",
    "shred${IFS}x",
    ">/dev/null shred x",
    "a=1 shred x",
    "\\shred x",
    "echo\n\\shred x",
    "a='shred x'; $a",
];

/// Places in which `@` runs.
const CONTEXTS: [&str; 48] = [
    "@",
    "true; @",
    "true && @",
    "false || @",
    "echo a | @",
    "@ &\nwait",
    "(@)",
    "{ @; }",
    "! @",
    "time @",
    "echo $(@)",
    "echo \"a $(@) b\"",
    "echo `@`",
    "echo \"`@`\"",
    "a=$(@)",
    "a=$(@) true",
    "export a=$(@)",
    "echo ${a:-$(@)}",
    "echo \"${a:-`@`}\"",
    "echo ${PWD/a/$(@)}",
    "echo ${PWD#$(@)}",
    "echo $((1 + $(@; echo 1)))",
    "a[$(@; echo 1)]=1",
    "cat <(@)",
    "cat <<< $(@)",
    "echo >/dev/null $(@)",
    "cat <<END\n$(@)\nEND",
    "cat <<END\n  `@`\nEND",
    "cat <<END\na\n  $(@)\nEND",
    "cat <<-END\n\t$(@)\n\tEND",
    "cat <<END && @\na\nEND",
    "cat <<END | @\na\nEND",
    "cat <<END >/dev/null; @\na\nEND",
    "cat <<'END'\na\nEND\n@",
    "bash <<'END'\n@\nEND",
    "if true; then @; fi",
    "if @; then true; fi",
    "for a in 1; do @; done",
    "for a in $(@); do true; done",
    "case a in a) @;; esac",
    "case $(@) in a) ;; esac",
    "[[ -n $(@) ]]",
    "[[ a =~ $(@) ]]",
    "f() { @; }; f",
    "echo a#; @",
    "echo a\\ #; @",
    "echo \r#; @",
    "echo \"a\"#; @",
];

/// Commands that run an argument, which is quoted.
const RUNNERS: [&str; 9] = [
    "eval @",
    "bash -c @",
    "env a=1 timeout 5 sh -ec @",
    "echo @ | sh",
    "trap @ EXIT",
    "echo a | xargs sh -c @",
    "find . -maxdepth 0 -exec sh -c @ \\;",
    "echo @ > t.sh; . ./t.sh",
    "a=@; command eval \"$a\"",
];

/// Builtins that evaluate the subscript of a variable's name.
const SUBSCRIPTS: [&str; 8] = [
    "test -v 'a[$(shred x)]'",
    "[[ -v 'a[$(shred x)]' ]]",
    "printf -v 'a[$(shred x)]' 1",
    "read 'a[$(shred x)]' <<< 1",
    "b='a[$(shred x)]'; echo $((b))",
    "b='a[$(shred x)]'; echo ${!b}",
    "b='$(shred x)'; echo ${b@P}",
    "declare 'a[$(shred x)]=1'",
];

fn scripts() -> Vec<String> {
    let mut inner: Vec<String> = SPELLINGS
        .iter()
        .chain(&SUBSCRIPTS)
        .map(|it| (*it).to_owned())
        .collect();
    let quoted = |script: &str| format!("'{}'", script.replace('\'', "'\\''"));
    inner.extend(RUNNERS.iter().map(|it| it.replace('@', &quoted("shred x"))));
    let mut scripts = Vec::new();
    for context in CONTEXTS {
        scripts.extend(inner.iter().map(|it| context.replace('@', it)));
        let script = quoted(&context.replace('@', "shred x"));
        scripts.extend(RUNNERS.iter().map(|it| it.replace('@', &script)));
    }
    scripts
}

fn install_programs(bin: &Path, record: &Path) {
    fs::create_dir(bin).unwrap();
    for name in PROGRAMS {
        let paths = ["/usr/bin", "/bin"].map(|it| Path::new(it).join(name));
        if let Some(path) = paths.iter().find(|it| it.exists()) {
            symlink(path, bin.join(name)).unwrap();
        }
    }
    let stand_in = bin.join("shred");
    fs::write(
        &stand_in,
        format!("#!/bin/sh\n: > '{}'\n", record.display()),
    )
    .unwrap();
    fs::set_permissions(stand_in, fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn no_script_that_runs_a_destructive_program_is_routine() {
    let knowledge = Knowledge::load(None).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let bin = directory.path().join("bin");
    let record = directory.path().join("ran");
    install_programs(&bin, &record);
    let runs_it = |script: &str| {
        let mut bash = Command::new(bin.join("bash"));
        bash.args(["-c", script]).env_clear().env("PATH", &bin);
        bash.current_dir(directory.path())
            .stdin(Stdio::null())
            .output()
            .unwrap();
        fs::remove_file(&record).is_ok()
    };
    for context in CONTEXTS {
        assert!(runs_it(&context.replace('@', "shred x")), "{context}");
    }
    let mut missed = scripts();
    missed.retain(|it| classify(&knowledge, it).effect().is_routine() && runs_it(it));
    assert!(missed.is_empty(), "{} scripts: {missed:#?}", missed.len());
}
