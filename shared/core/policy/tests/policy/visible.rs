//! Inputs and labels that a bundle adds to those of the manifests.

use std::fmt::Write as _;

use contracts::{
    bundle::Bundle,
    facts::StepFacts,
    plan::{Plan, Verdict},
    visible::InputReading,
};
use expect_test::{Expect, expect};
use policy::{
    engine::Engine,
    evaluation::{PlanEvaluation, evaluate_plan, evaluate_step},
    overlay::Overlay,
};
use serde_json::{Value, json};

use crate::{
    fixtures::{bind, engine, facts, plan, planned_facts, resolved_facts, shipped, shipped_bundle},
    verdicts::lines,
};

/// Returns the default bundle with further settings and policies.
fn bundle(settings: Value, policies: &str) -> Bundle {
    let settings: Bundle = serde_json::from_value(settings).unwrap();
    let mut bundle = Bundle {
        visible: settings.visible,
        labels: settings.labels,
        inputs: settings.inputs,
        ..shipped_bundle()
    };
    bundle
        .policies
        .insert("own.cedar".to_owned(), policies.to_owned());
    bundle
}

fn evaluate(engine: &Engine, plan: &Plan) -> PlanEvaluation {
    let facts = engine.overlay().apply_to_plan(facts("do it", plan), plan);
    evaluate_plan(Some(engine), &facts, plan)
}

/// Checks the verdict on a call of `uses` with each of the inputs.
#[track_caller]
fn check(engine: &Engine, uses: &str, inputs: Value, expected: Expect) {
    let mut text = String::new();
    for with in inputs.as_array().unwrap() {
        let verdict = lines(&evaluate(engine, &plan(&[("s", uses, with.clone())])));
        let (_, verdict) = verdict.split_once("  s: ").unwrap();
        write!(text, "{with}\n  {verdict}").unwrap();
    }
    expected.assert_eq(&text);
}

/// Reads the input `/v`, or the inputs at other pointers.
pub struct Reader {
    overlay: Overlay,
    step: StepFacts,
    planned: (Plan, contracts::facts::Facts),
}

impl Reader {
    pub fn new(kind: &str) -> Self {
        Self::with_pointers(kind, json!(["/v"]))
    }

    fn with_pointers(kind: &str, pointers: Value) -> Self {
        let base = (kind == "path").then_some("/srv");
        let input = json!({ "type": kind, "from": { "notes": pointers }, "base": base });
        let plan = plan(&[("s", "notes/add", json!({}))]);
        let facts = facts("do it", &plan);
        Self {
            overlay: Overlay::of(&bundle(json!({ "visible": { "v": input } }), "")).unwrap(),
            step: planned_facts("notes/add", json!({})),
            planned: (plan, facts),
        }
    }

    pub fn read(&self, value: Value) -> Option<InputReading> {
        self.read_inputs(&json!({ "v": value }))
    }

    fn read_inputs(&self, inputs: &Value) -> Option<InputReading> {
        let planned = (&self.planned.0, &self.planned.1);
        let mut step = self
            .overlay
            .apply_to_step(self.step.clone(), inputs, planned);
        step.bundle_inputs.remove("v")
    }
}

fn describe(input: &Value, reading: Option<InputReading>) -> String {
    let reading = reading.unwrap_or_default();
    let mut lines = vec![input.to_string()];
    lines.extend(
        reading
            .values
            .iter()
            .map(|it| format!("  {}", it.value.text())),
    );
    lines.extend(
        reading
            .unreadable
            .map(|it| format!("  unreadable at {}: {}", it.at, it.cause)),
    );
    lines.join("\n") + "\n"
}

/// Lists what is read from each of the values.
pub fn table(kind: &str, values: &Value) -> String {
    let reader = Reader::new(kind);
    let values = values.as_array().unwrap().iter();
    values
        .map(|it| describe(it, reader.read(it.clone())))
        .collect()
}

#[test]
#[expect(clippy::unicode_not_nfc, reason = "the test checks normalization")]
fn paths_are_normalized_or_unreadable() {
    let paths = json!([
        "/srv/a/../../etc//./passwd/",
        "/../x",
        "notes.txt",
        "../x",
        "",
        "/cafe\u{301}",
        "~/.ssh/id",
        "$HOME/x",
        "/srv/${HOME}",
        "/srv/..$HOME",
        "-rf",
        "file:///etc/passwd",
        "C:/x",
        "..\\x",
        " /etc/passwd",
        "'/etc/passwd'",
        "[\"/etc/passwd\"]",
        "/srv/%2E%2e/x",
        "/srv/a\u{0}b",
        7,
    ]);
    expect![[r#"
        "/srv/a/../../etc//./passwd/"
          /etc/passwd
        "/../x"
          /x
        "notes.txt"
          /srv/notes.txt
        "../x"
          /x
        ""
          /srv
        "/café"
          /café
        "~/.ssh/id"
          unreadable at /v: the start of the relative path is ambiguous; start it with `./` or `/`
        "$HOME/x"
          unreadable at /v: the path contains a variable
        "/srv/${HOME}"
          unreadable at /v: the path contains a variable
        "/srv/..$HOME"
          unreadable at /v: the path contains a variable
        "-rf"
          unreadable at /v: the start of the relative path is ambiguous; start it with `./` or `/`
        "file:///etc/passwd"
          unreadable at /v: the start of the relative path is ambiguous; start it with `./` or `/`
        "C:/x"
          unreadable at /v: the start of the relative path is ambiguous; start it with `./` or `/`
        "..\\x"
          unreadable at /v: the path contains a backslash or a control character
        " /etc/passwd"
          unreadable at /v: the path starts or ends with a space or a quote
        "'/etc/passwd'"
          unreadable at /v: the path starts or ends with a space or a quote
        "[\"/etc/passwd\"]"
          unreadable at /v: the start of the relative path is ambiguous; start it with `./` or `/`
        "/srv/%2E%2e/x"
          unreadable at /v: the path is percent-encoded
        "/srv/a\u0000b"
          unreadable at /v: the path contains a backslash or a control character
        7
          unreadable at /v: it is not a string
    "#]]
    .assert_eq(&table("path", &paths));
}

#[test]
fn urls_are_normalized_or_unreadable() {
    let urls = json!([
        "HTTPS://Docs.Example.COM.:443/a/../%61dmin//x/?q=1#top",
        "https://bücher.example",
        "http://[::ffff:7f00:1]:8080",
        "http://[0:0:0:0:0:0:0:1]/",
        "S3://Bucket/key",
        "https://example.com/a b/100%25",
        "https://example.com@evil.test/",
        "https://example.com\\.evil.test/",
        "https://exa%6dple.com/",
        "http://0177.0.0.1/",
        "http://2130706433/",
        "redis://0x7f.1/",
        "https://example.com/a/..%2fb",
        "https://example.com/a/..;/b",
        "https:///example.com",
        "https:example.com/?u=https://a.test",
        "example.com/x",
        "file:///etc/passwd",
        "https://exam\nple.com",
    ]);
    expect![[r#"
        "HTTPS://Docs.Example.COM.:443/a/../%61dmin//x/?q=1#top"
          https://docs.example.com/admin/x/?q=1
        "https://bücher.example"
          https://xn--bcher-kva.example/
        "http://[::ffff:7f00:1]:8080"
          http://127.0.0.1:8080/
        "http://[0:0:0:0:0:0:0:1]/"
          http://[::1]/
        "S3://Bucket/key"
          s3://bucket/key
        "https://example.com/a b/100%25"
          https://example.com/a%20b/100%25
        "https://example.com@evil.test/"
          unreadable at /v: the URL contains a user name or a password
        "https://example.com\\.evil.test/"
          unreadable at /v: the URL contains a backslash, a control character or a surrounding space
        "https://exa%6dple.com/"
          unreadable at /v: the host name is invalid
        "http://0177.0.0.1/"
          unreadable at /v: the IP address is not written as four decimal numbers
        "http://2130706433/"
          unreadable at /v: the IP address is not written as four decimal numbers
        "redis://0x7f.1/"
          unreadable at /v: the IP address is not written as four decimal numbers
        "https://example.com/a/..%2fb"
          unreadable at /v: the path of the URL contains an encoded `..`, backslash or control character
        "https://example.com/a/..;/b"
          unreadable at /v: the path of the URL contains an encoded `..`, backslash or control character
        "https:///example.com"
          unreadable at /v: it is not an absolute URL, such as `https://example.com/`
        "https:example.com/?u=https://a.test"
          unreadable at /v: it is not an absolute URL, such as `https://example.com/`
        "example.com/x"
          unreadable at /v: it is not an absolute URL, such as `https://example.com/`
        "file:///etc/passwd"
          unreadable at /v: it is not an absolute URL, such as `https://example.com/`
        "https://exam\nple.com"
          unreadable at /v: the URL contains a backslash, a control character or a surrounding space
    "#]].assert_eq(&table("url", &urls));
}

#[test]
fn email_addresses_are_normalized_or_unreadable() {
    let lists = json!([
        "Ann+x@Example.COM.",
        "\"Doe, Jo\" <jo@example.com>; bo@bücher.example,",
        "",
        "ann@example.com, x",
        "ann@example.com <x@evil.test>",
        "ann@example.com x@evil.test",
        "x%evil.test@example.com",
        "\"x@evil.test\"@example.com",
        "ann@example.com\nBcc: x@evil.test",
        "x@evil.test(@example.com)",
        "\"Jo <jo@example.com>",
        "x@127.0.0.1",
    ]);
    expect![[r#"
        "Ann+x@Example.COM."
          ann+x@example.com
        "\"Doe, Jo\" <jo@example.com>; bo@bücher.example,"
          jo@example.com
          bo@xn--bcher-kva.example
        ""
        "ann@example.com, x"
          ann@example.com
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "ann@example.com <x@evil.test>"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "ann@example.com x@evil.test"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "x%evil.test@example.com"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "\"x@evil.test\"@example.com"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "ann@example.com\nBcc: x@evil.test"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "x@evil.test(@example.com)"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "\"Jo <jo@example.com>"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
        "x@127.0.0.1"
          unreadable at /v: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
    "#]].assert_eq(&table("email", &lists));
}

#[test]
fn pointers_collect_lists_and_report_what_they_cannot_follow() {
    let reader = Reader::with_pointers(
        "string",
        json!(["/file_name", "/fileName", "/edits/*/to", "/all"]),
    );
    let inputs = json!([
        { "file_name": "a", "fileName": "b", "edits": [{ "to": "c" }, {}, { "to": ["d"] }], "all": null },
        { "all": [], "other": 1 },
        { "All": "x" },
        { "all": "a", "ALL": "x" },
        { "edits": "[{\"to\": \"x\"}]" },
        { "edits": { "to": "x" } },
        { "edits": [{ "$secret": "x" }] },
        { "all": ["a", { "$secret": "x" }] },
    ]);
    let inputs = inputs.as_array().unwrap().iter();
    let text: String = inputs
        .map(|it| describe(it, reader.read_inputs(it)))
        .collect();
    expect![[r#"
        {"file_name":"a","fileName":"b","edits":[{"to":"c"},{},{"to":["d"]}],"all":null}
          c
          d
          b
          a
        {"all":[],"other":1}
        {"All":"x"}
          unreadable at /all: another field has almost the same name
        {"all":"a","ALL":"x"}
          a
          unreadable at /all: another field has almost the same name
        {"edits":"[{\"to\": \"x\"}]"}
          unreadable at /edits: it does not have the structure that the policy expects
        {"edits":{"to":"x"}}
          unreadable at /edits: it does not have the structure that the policy expects
        {"edits":[{"$secret":"x"}]}
          unreadable at /edits/0: it does not have the structure that the policy expects
        {"all":["a",{"$secret":"x"}]}
          a
          unreadable at /all/1: it is not a string
    "#]]
    .assert_eq(&text);
    let many = |count: usize| {
        reader
            .read_inputs(&json!({ "all": vec!["a"; count] }))
            .unwrap()
    };
    assert!(many(64).unreadable.is_none() && many(65).unreadable.is_some());
}

/// Returns the default bundle with one example of `guides/input-rules.md`, applied to test skills.
fn documented(heading: &str, replacements: &[(&str, &str)]) -> Engine {
    let page = include_str!("../../../../docs/guides/input-rules.md");
    let (_, section) = page.split_once(&format!("## {heading}\n")).unwrap();
    let section = section.split("\n## ").next().unwrap().to_owned();
    let section = replacements
        .iter()
        .fold(section, |text, (from, to)| text.replace(from, to));
    let blocks = |language: &str| -> String {
        let fence = format!("```{language}\n");
        section
            .split(&fence)
            .skip(1)
            .map(|it| it.split("```").next().unwrap())
            .collect()
    };
    engine(&bundle(
        serde_json::from_str(&blocks("json")).unwrap(),
        &blocks("cedar"),
    ))
}

fn file_rules() -> Engine {
    documented(
        "Restrict paths",
        &[
            ("files/write_file", "notes/merge"),
            ("\"files\"", "\"notes\""),
        ],
    )
}

#[test]
fn every_path_must_pass() {
    let inputs = json!([
        { "path": "a/b.txt" },
        { "path": "/srv/work" },
        { "path": "/srv/workshop/x" },
        { "paths": ["a", "../x", "b"] },
        { "source": "a", "destination": "x/.SSH/../.Ssh/id" },
        { "path": "~/x" },
        {},
    ]);
    check(
        &file_rules(),
        "notes/merge",
        inputs,
        expect![[r#"
            {"path":"a/b.txt"}
              autonomous medium by other-writes-need-a-human, write-in-the-work-directory
                writes in /srv/work run automatically
            {"path":"/srv/work"}
              autonomous medium by other-writes-need-a-human, write-in-the-work-directory
                writes in /srv/work run automatically
            {"path":"/srv/workshop/x"}
              assist medium [1 of grant:execution.approve in 24 h] by other-writes-need-a-human
                medium-risk and high-risk writes require approval
            {"paths":["a","../x","b"]}
              assist medium [1 of grant:execution.approve in 24 h] by other-writes-need-a-human, write-in-the-work-directory
                medium-risk and high-risk writes require approval
                the verdict is caused by the input `/paths/1`
            {"source":"a","destination":"x/.SSH/../.Ssh/id"}
              blocked medium by no-credentials, other-writes-need-a-human, write-in-the-work-directory
                credential files are off limits
                the verdict is caused by the input `/destination`
            {"path":"~/x"}
              blocked medium by no-credentials, other-writes-need-a-human, write-in-the-work-directory
                policy `no-credentials` cannot check the input `/path`: the start of the relative path is ambiguous; start it with `./` or `/`
            {}
              assist medium [1 of grant:execution.approve in 24 h] by other-writes-need-a-human
                medium-risk and high-risk writes require approval
        "#]],
    );
}

#[test]
fn every_recipient_must_pass() {
    let engine = documented("Restrict email recipients", &[]);
    let inputs = json!([
        { "to": "Ann <ann@example.com>", "cc": ["bo@example.com"] },
        { "to": "ann@example.com", "bcc": "bo@example.com, x@example.com.evil.test" },
        { "to": ["ann@example.com", "x"] },
    ]);
    check(
        &engine,
        "mail/send",
        inputs,
        expect![[r#"
        {"to":"Ann <ann@example.com>","cc":["bo@example.com"]}
          autonomous medium by internal-mail, outside-effects-need-a-human
            mail to colleagues is sent automatically
        {"to":"ann@example.com","bcc":"bo@example.com, x@example.com.evil.test"}
          assist medium [1 of grant:execution.approve in 24 h] by internal-mail, outside-effects-need-a-human
            external actions require approval
            the verdict is caused by item 2 of 2 in the input `/bcc`
        {"to":["ann@example.com","x"]}
          assist medium [1 of grant:execution.approve in 24 h] by internal-mail, outside-effects-need-a-human
            external actions require approval
            policy cannot fully check the input `/to/1`: it is not a list of plain email addresses, such as `Ann <ann@example.com>`
    "#]],
    );
}

#[test]
fn hosts_match_by_whole_labels() {
    let engine = documented("Restrict URLs", &[]);
    let urls = [
        "https://docs.example.com/x",
        "https://badexample.com",
        "http://example.com",
        "example.com",
    ];
    check(
        &engine,
        "web/fetch",
        urls.map(|url| json!({ "url": url })).into(),
        expect![[r#"
            {"url":"https://docs.example.com/x"}
              autonomous low by reads-run-by-themselves
                read-only actions run automatically
            {"url":"https://badexample.com"}
              assist low [1 of grant:execution.approve in 24 h] by known-sites, reads-run-by-themselves
                other sites require approval
            {"url":"http://example.com"}
              assist low [1 of grant:execution.approve in 24 h] by known-sites, reads-run-by-themselves
                other sites require approval
            {"url":"example.com"}
              assist low [1 of grant:execution.approve in 24 h] by known-sites, reads-run-by-themselves
                other sites require approval
                policy cannot fully check the input `/url`: it is not an absolute URL, such as `https://example.com/`
        "#]],
    );
}

#[test]
fn every_command_must_pass_and_incomplete_scripts_require_approval() {
    let engine = documented("Restrict shell commands", &[("shell/run", "notes/merge")]);
    let scripts = [
        "git status | wc -l",
        "git status; git push",
        "ls $DIR",
        "/bin/rm -fr x",
        "ls $(sudo id)",
        "ls '",
    ];
    check(
        &engine,
        "notes/merge",
        scripts.map(|it| json!({ "command": it })).into(),
        expect![[r#"
            {"command":"git status | wc -l"}
              autonomous medium by harmless-commands, other-writes-need-a-human
                read-only commands run automatically
            {"command":"git status; git push"}
              assist medium [1 of grant:execution.approve in 24 h] by harmless-commands, other-writes-need-a-human
                medium-risk and high-risk writes require approval
                the verdict is caused by item 2 of 2 in the input `/command`
            {"command":"ls $DIR"}
              assist medium [2 of grant:execution.approve in 24 h] by harmless-commands, no-sudo, other-writes-need-a-human, recursive-removal
                medium-risk and high-risk writes require approval
                policy cannot fully check the input `/command`: it contains a variable, a substitution or a brace expansion
            {"command":"/bin/rm -fr x"}
              assist medium [2 of grant:execution.approve in 24 h] by other-writes-need-a-human, recursive-removal
                recursive removal requires two approvers
                medium-risk and high-risk writes require approval
            {"command":"ls $(sudo id)"}
              blocked medium by harmless-commands, no-sudo, other-writes-need-a-human, recursive-removal
                agents cannot use sudo
                policy cannot fully check the input `/command`: it contains a variable, a substitution or a brace expansion
                the verdict is caused by item 2 of 3 in the input `/command`
            {"command":"ls '"}
              assist medium [2 of grant:execution.approve in 24 h] by harmless-commands, no-sudo, other-writes-need-a-human, recursive-removal
                medium-risk and high-risk writes require approval
                policy cannot fully check the input `/command`: it is not valid shell syntax
        "#]],
    );
}

#[test]
fn annotations_of_all_values_apply_but_never_relax_the_rule() {
    let settings =
        json!({ "visible": { "file": { "type": "path", "from": { "notes/merge": ["/paths"] } } } });
    let policies = r#"
        @id("drafts") @editAndApprove("true") permit (principal, action == Action::"runAssisted", resource)
        when { context has inputs.file && context.inputs.file.extension == "md" };
        @id("production") @quorum("2") permit (principal, action == Action::"runAssisted", resource)
        when { context has inputs.file && context.inputs.file.within.contains("/prod") };"#;
    let engine = engine(&bundle(settings, policies));
    let rule = |paths: Value| {
        let evaluation = evaluate(
            &engine,
            &plan(&[("s", "notes/merge", json!({ "paths": paths }))]),
        );
        let rule = evaluation
            .steps
            .into_values()
            .next()
            .unwrap()
            .approval
            .unwrap();
        (rule.quorum, rule.edit_and_approve)
    };
    assert_eq!(rule(json!(["/a.md", "/b.MD"])), (1, true));
    assert_eq!(rule(json!(["/a.md", "/b.txt"])), (1, false));
    assert_eq!(rule(json!(["/a.txt", "/prod/b"])), (2, false));
    assert_eq!(rule(json!(["/a.md", "relative"])), (2, false));
}

#[test]
fn policies_see_every_combination_of_two_inputs() {
    let input = |pointer: &str| json!({ "type": "integer", "from": { "notes": [pointer] } });
    let settings = json!({ "visible": { "a": input("/a"), "b": input("/b") } });
    let policy = r#"@id("equal") forbid (principal, action == Action::"runAutonomous", resource)
        when { context has inputs.a && context has inputs.b && context.inputs.a == context.inputs.b };"#;
    let engine = engine(&bundle(settings, policy));
    let verdict = |a: Vec<u8>, b: Vec<u8>| {
        evaluate(
            &engine,
            &plan(&[("s", "notes/add", json!({ "a": a, "b": b }))]),
        )
        .verdict
    };
    assert_eq!(verdict(vec![1, 2], vec![3, 4]), Verdict::Autonomous);
    assert_eq!(verdict(vec![1, 2], vec![2, 3]), Verdict::Assist);
    assert_eq!(verdict(vec![1; 8], vec![2; 8]), Verdict::Autonomous);
    assert_eq!(verdict(vec![1; 8], vec![2; 9]), Verdict::Assist);
}

#[test]
fn a_bound_value_is_evaluated_when_it_is_known() {
    let engine = file_rules();
    let with = json!({ "paths": ["a", { "$from": "/steps/find/output/path" }] });
    let plan = plan(&[("find", "web/fetch", json!({})), ("s", "notes/merge", with)]);
    let planned = engine.overlay().apply_to_plan(facts("do it", &plan), &plan);
    let id = "s".parse().unwrap();
    let first = &evaluate_plan(Some(&engine), &planned, &plan).steps[&id];
    assert!(first.dynamic && first.verdict == Verdict::Assist);
    for (path, expected) in [
        ("b", Verdict::Autonomous),
        ("/b", Verdict::Assist),
        (".env", Verdict::Blocked),
    ] {
        let inputs = json!({ "paths": ["a", path] });
        let step = resolved_facts(&plan, "s", &inputs).unwrap();
        let step = engine
            .overlay()
            .apply_to_step(step, &inputs, (&plan, &planned));
        assert_eq!(
            evaluate_step(Some(&engine), &planned, &id, &step, first).verdict,
            expected
        );
    }
}

#[test]
fn labels_change_the_data_flow_even_of_a_verified_plan() {
    let labels = json!({ "labels": { "notes": ["personal"], "web/fetch": ["open-world"] } });
    let (with_labels, unlabeled) = (engine(&bundle(labels, "")), shipped());
    let plan = plan(&[
        ("note", "notes/add", json!({})),
        ("s", "web/fetch", bind("url", "/steps/note/output/url")),
    ]);
    let (id, inputs) = ("s".parse().unwrap(), json!({ "url": "x" }));
    let verdict = |verified_by: &Engine, active: &Engine| {
        let planned = verified_by
            .overlay()
            .apply_to_plan(facts("do it", &plan), &plan);
        let first = &evaluate_plan(Some(verified_by), &planned, &plan).steps[&id];
        let step = resolved_facts(&plan, "s", &inputs).unwrap();
        let step = active
            .overlay()
            .apply_to_step(step, &inputs, (&plan, &planned));
        [
            first.verdict,
            evaluate_step(Some(active), &planned, &id, &step, first).verdict,
        ]
    };
    assert_eq!(verdict(&with_labels, &with_labels), [Verdict::Assist; 2]);
    assert_eq!(
        verdict(&unlabeled, &with_labels),
        [Verdict::Autonomous, Verdict::Assist]
    );
    assert_eq!(
        verdict(&with_labels, &unlabeled),
        [Verdict::Assist, Verdict::Autonomous]
    );

    // Another bundle removes only the labels that the first one added.
    let recorded = with_labels
        .overlay()
        .apply_to_plan(facts("do it", &plan), &plan);
    assert_eq!(
        unlabeled.overlay().apply_to_plan(recorded, &plan),
        facts("do it", &plan)
    );
}

#[test]
fn invalid_settings_are_reported() {
    let from = json!({ "notes": ["/a"] });
    let settings = json!({
        "inputs": { "twice": "string" },
        "labels": { "notes/a/b": ["x"], "notes": ["two words"] },
        "visible": {
            "twice": { "type": "url", "from": from },
            "a-b": { "type": "url", "from": from },
            "empty": { "type": "url", "from": {} },
            "based": { "type": "url", "from": from, "base": "/x" },
            "relative": { "type": "path", "from": from, "base": "x" },
            "pointer": { "type": "path", "from": { "notes/add": ["path"] } },
        },
    });
    let findings = Engine::load(&bundle(settings, "")).unwrap_err();
    let lines: Vec<_> = findings
        .iter()
        .map(|it| format!("{}: {}\n", it.path, it.message))
        .collect();
    expect![[r#"
        /labels/notes: invalid label: use 1 to 200 characters without spaces
        /labels/notes~1a~1b: `notes/a/b` is not a valid skill or action; use the form `acme.payments` or `acme.payments/refund`
        /visible/a-b: invalid input name `a-b`: use 1 to 64 letters, digits and `_`; it must not start with a digit or be a Cedar keyword, `actor`, `skill` or `currency`
        /visible/based: invalid visible input: `base` applies only to the type `path`
        /visible/empty: invalid visible input: `from` is empty: add an entry such as `"files/write_file": ["/path"]`
        /visible/pointer/from/notes~1add: invalid JSON pointer `path`: use a form such as `/path` or `/edits/*/path`
        /visible/relative: invalid visible input: `base` must be an absolute path, such as `/srv/work`
        /visible/twice: invalid visible input: the name is also declared in `inputs`: remove it there
    "#]].assert_eq(&lines.concat());
}

#[test]
fn a_literal_that_is_not_normalized_gets_a_warning() {
    let input = |kind: &str| json!({ "type": kind, "from": { "notes": ["/v"] } });
    let visible = json!({ "p": input("path"), "u": input("url"), "e": input("email"), "c": input("command") });
    let advice = |test: &str| {
        let policy = format!(
            "@id(\"a\") forbid (principal, action, resource) when {{ context has inputs.{} && context.inputs.{test} }};",
            test.split('.').next().unwrap()
        );
        let warnings =
            engine(&bundle(json!({ "visible": visible }), &policy)).unmatchable_literals();
        warnings
            .first()
            .map(|it| it.split_once("matches: ").unwrap().1.to_owned())
    };
    for (test, expected) in [
        (r#"p.within.contains("/srv/a/")"#, Some(r#"write "/srv/a""#)),
        (
            r#"p.within.containsAny(["/a", "~/.ssh"])"#,
            Some("the path is not absolute; start it with `/`"),
        ),
        (r#"p.parts.contains("Vault")"#, Some(r#"write "vault""#)),
        (r#"p.extension == ".pem""#, Some(r#"write "pem""#)),
        (r#"u.scheme != "https:""#, Some(r#"write "https""#)),
        (
            r#"u.domains.contains("*.Example.com")"#,
            Some(r#"write "example.com""#),
        ),
        (
            r#"e.domain == "bücher.test""#,
            Some(r#"write "xn--bcher-kva.test""#),
        ),
        (r#"c.program == "/usr//bin/rm""#, Some(r#"write "rm""#)),
        (
            r#"c.options.contains("force")"#,
            Some("an option starts with `-`"),
        ),
        (r#"p.within.contains("/srv/Docs")"#, None),
        (r#"c.program == "./run""#, None),
    ] {
        assert_eq!(advice(test).as_deref(), expected, "{test}");
    }
}
