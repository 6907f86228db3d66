//! A denial covers what it appears to, or gets a warning.

use project::restrictions;

use crate::office::Office;

#[test]
fn a_denied_folder_does_not_move_with_its_parent() {
    let allow = "{ allow: office/move }";
    let rules =
        format!("[{{ deny: office, when: {{ path: {{ under: ./hr/payroll }} }} }}, {allow}]");
    let office = Office::new().applied(&format!("[{allow}]"));
    let mut compiled = office.compile(&rules);
    let denied = [
        (
            "move source=ROOT/HR destination=ROOT/b",
            "deny rule_denies 1",
        ),
        (
            "move source=ROOT/b destination=ROOT/hr",
            "deny rule_denies 1",
        ),
    ];
    compiled.expect(&denied);
    compiled.expect(&[
        (
            "move source=ROOT/hr/a destination=ROOT/b",
            "allow rule_allows 2",
        ),
        ("read path=ROOT/hr", "allow"),
    ]);
    compiled.plan.bundle = restrictions::bundle(&compiled.project, &office.workspace).unwrap();
    compiled.expect(&denied);
}

#[test]
fn a_denied_folder_is_also_denied_in_an_agents_worktree() {
    let rules = "[{ deny: office, when: { path: { under: ./hr/payroll } } }]";
    Office::new().compile(rules).expect(&[
        (
            "read path=ROOT/.claude/worktrees/w/hr/payroll/a",
            "deny rule_denies 1",
        ),
        (
            "read path=ROOT/.claude/worktrees/w/.cursor/worktrees/x/hr/payroll",
            "deny rule_denies 1",
        ),
        ("read path=ROOT/.claude/worktrees/w/hr/a", "allow"),
        ("read path=ROOT/docs/worktrees/w/hr/payroll/a", "allow"),
    ]);
}

#[test]
fn a_denial_of_sql_writes_covers_each_statement_argument() {
    for rule in [
        "deny: '*', when: { sql: Writes }",
        "deny: [office/query, office/run], when: { query: write }",
    ] {
        Office::new().compile(&format!("[{{ {rule} }}]")).expect(&[
            ("query 'sql=DROP TABLE t'", "deny rule_denies 1"),
            ("run 'query=DROP TABLE t'", "deny rule_denies 1"),
            ("query 'sql=SELECT 1'", "ask"),
            ("run 'query=SELECT 1'", "ask"),
        ]);
    }
}

#[test]
fn a_rule_that_protects_less_than_it_appears_to_gets_a_warning() {
    for (rules, warning) in [
        (
            "[{ deny: office/query, when: { sql: [delete, drop] } }]",
            "this compares text",
        ),
        (
            "[{ allow: office/run, when: { query: { startsWith: SELECT } } }]",
            "this compares text",
        ),
        (
            "[{ deny: office, only: reads }]",
            "does not deny office/query, office/run, because",
        ),
        (
            "[{ allow: office, only: reads }, { deny: '*', when: { path: { under: /a } } }]",
            "does not deny office/read, because an earlier `allow`",
        ),
        (
            "[{ deny: office/read, user: temp }]\nteams: { temps: [gus] }",
            "makes `gus` an approver",
        ),
        (
            "[]\npeople: { gus: agent }\nteams: { temps: [gus] }",
            "makes `gus` an approver",
        ),
    ] {
        let warnings = Office::new().compile(rules).plan.warnings.concat();
        assert!(warnings.contains(warning), "{rules}: {warnings}");
    }
}
