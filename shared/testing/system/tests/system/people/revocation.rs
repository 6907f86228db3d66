//! The effect of revoking a principal on its executions, votes and schedules.

use serde_json::{Value, json};

use crate::{
    cli::{HELLO, HELLO_MESSAGE},
    people::{
        remote_users::{add, remotely},
        users::{as_user, token_of},
    },
    provider::approver_token,
    support::agent::eventually,
    world::{Answer, World, type_in},
};

const TWO_VOTES: &str = r#"@id("two") @quorum("2") @reason("two people review it")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"core.echo/echo");"#;

const SIGNAL_THEN_ECHO: &str = r#"{"steps":[{"id":"pause","uses":"core.signal/wait","with":{"name":"go"}},
    {"id":"hello","uses":"core.echo/echo","needs":["pause"],"with":{}}]}"#;

fn voters(world: &World, id: &str) -> Value {
    let record = world.ask(&["execution", "get", id]);
    let votes = record["execution"]["steps"][0]["approval"]["votes"]
        .as_array()
        .cloned();
    votes
        .into_iter()
        .flatten()
        .map(|it| it["by"].clone())
        .collect()
}

#[tokio::test]
async fn votes_lapse_when_the_approver_is_revoked_or_loses_the_role() {
    let world = World::up_with_provider(&[]).await;
    let bundle = world.write_default_bundle();
    std::fs::write(bundle.join("two.cedar"), TWO_VOTES).unwrap();
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let id = world.submit(&["Say hello", "--draft", HELLO_MESSAGE]);
    world.wait_until(&id, "execution.step.blocked").await;
    let vote = |name: &str, token: &str| {
        as_user(&world, name, token, &["execution", "approve", &id, "--yes"])
    };
    let until_no_votes =
        async || eventually(|| (voters(&world, &id) == json!([])).then_some(())).await;

    let signed = approver_token("ann");
    vote("acme:ann", &signed).exits(0);
    let preview = || remotely(&world, &["user", "revoke", "acme:ann", "--dry-run"]);
    eventually(|| Some(preview()).filter(|it| it.out.contains(&id)))
        .await
        .stdout_has("1 vote withdrawn");
    assert_eq!(voters(&world, &id), json!(["acme:ann"]));
    remotely(&world, &["user", "revoke", "acme:ann"]).exits(0);
    until_no_votes().await;
    vote("acme:ann", &signed).exits(1).stderr_has("revoked");

    let bob = add(&world, "bob", &["--role", "approver"]);
    vote("bob", &bob).exits(0);
    remotely(&world, &["user", "change", "bob", "--role", "viewer"]).exits(0);
    until_no_votes().await;

    remotely(&world, &["user", "reinstate", "acme:ann"]).exits(0);
    remotely(&world, &["user", "change", "bob", "--role", "approver"]).exits(0);
    vote("acme:ann", &signed).exits(0);
    vote("bob", &bob).exits(0);
    world.watch(&id).exits(0);
    world.replays_without_differences();

    let report = world.type_in(&["--as", "admin", "report", "approvals", "--since", "1h"]);
    assert_eq!(
        report.exits(0).out.matches("lapsed").count(),
        2,
        "{}",
        report.out
    );
    let evidence = world.scratch("evidence.json");
    let get = ["evidence", "get", &id, "--output", &evidence];
    world.type_in(&get).exits(0);
    let key = world.context_field("/checkpointKey");
    let verified = world.type_in(&["evidence", "verify", &evidence, "--key", &key]);
    verified.exits(0).stdout_has("`acme:ann` was revoked");
    // The evidence names only the principals that took part.
    let evidence = std::fs::read_to_string(evidence).unwrap();
    assert!(evidence.contains(".bob.") && !evidence.contains(".desktop-agent."));
}

#[tokio::test]
async fn a_revoked_agents_work_is_held_and_its_successor_inherits_nothing() {
    let world = World::up().await;
    let options = [
        "--type",
        "agent",
        "--role",
        "agent",
        "--grant",
        "schedule.create",
    ];
    let old = add(&world, "bot", &options);
    let bot =
        |token: &str, words: &[&str]| as_user(&world, "bot", token, &[&["--json"], words].concat());
    let id_of = |answer: Answer| {
        answer.exits(0).json()["executionId"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let submit = [
        "intent",
        "submit",
        "Later",
        "--draft",
        SIGNAL_THEN_ECHO,
        "--key",
        "one",
    ];
    let id = id_of(bot(&old, &submit));
    bot(
        &old,
        &[
            "schedule",
            "create",
            "yearly",
            "Hi",
            "--cron",
            "0 0 1 1 *",
            "--draft",
            HELLO,
        ],
    )
    .exits(0);
    world.wait_until(&id, "execution.step.started").await;
    let preview = || remotely(&world, &["user", "revoke", "bot", "--dry-run"]);
    eventually(|| Some(preview()).filter(|it| it.out.contains(&id) && it.out.contains("yearly")))
        .await;
    bot(&old, &["execution", "get", &id]).exits(0);

    let revoked = remotely(&world, &["user", "revoke", "bot", "--reason", "it loops"]);
    revoked.exits(0).stdout_has_all(&[
        &id,
        "1 schedule stopped",
        "hold lift --revoked bot --revocation 1",
        "--owner bot --until ",
    ]);
    world.ask(&["execution", "signal", &id, "go"]);
    world.wait_until(&id, "execution.held").await;
    world
        .type_in(&["hold", "list"])
        .stdout_has_all(&["actor:bot (revocation 1)", "it loops"]);
    world
        .type_in(&["execution", "explain", &id])
        .stdout_has("hold lift --revoked bot --revocation 1");
    world
        .type_in(&["schedule", "list"])
        .stdout_has("owner revoked");
    world
        .type_in(&["hold", "lift", "--actor", "bot"])
        .exits(1)
        .stderr_has("specify revocation 1");

    let new = add(&world, "bot", &options);
    assert_eq!(bot(&old, &["execution", "list"]).code, 1);
    assert_eq!(
        bot(&new, &["execution", "list"]).exits(0).json()["total"],
        0
    );
    assert_eq!(bot(&new, &["schedule", "list"]).exits(0).json()["total"], 0);
    for (words, code) in [
        (&["execution", "get", &id][..], "EXECUTION_NOT_FOUND"),
        (&["execution", "cancel", &id], "EXECUTION_NOT_FOUND"),
        (&["schedule", "disable", "yearly"], "SCHEDULE_NOT_FOUND"),
        (&submit, "IDEMPOTENCY_CONFLICT"),
    ] {
        as_user(&world, "bot", &new, words)
            .exits(1)
            .stderr_has(code);
    }
    let own = id_of(bot(&new, &["intent", "submit", "Now", "--draft", HELLO]));
    bot(&new, &["execution", "watch", &own]).exits(0);
    assert_eq!(
        world.ask(&["execution", "get", &id])["execution"]["waitingFor"],
        json!(["hold"])
    );

    world.ask(&["hold", "lift", "--revoked", "bot"]);
    world.watch(&id).exits(0);
    world
        .type_in(&["hold", "lift", "--revoked", "bot"])
        .exits(1)
        .stderr_has("HOLD_NOT_FOUND");
    world.replays_without_differences();
    world.type_in(&["replay", &id]).exits(0);
}

#[tokio::test]
async fn approvers_learn_of_a_revoked_requester_and_of_an_unreachable_quorum() {
    let world = World::up().await;
    let bundle = world.write_default_bundle();
    let named = TWO_VOTES.replace(
        "@quorum",
        r#"@approvers("principal:ann, principal:bob") @quorum"#,
    );
    std::fs::write(bundle.join("two.cedar"), named).unwrap();
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let [ann, _] = ["ann", "bob"].map(|name| add(&world, name, &["--role", "approver"]));
    let bot = add(&world, "bot", &["--type", "agent"]);
    let submit = ["--json", "intent", "submit", "Hi", "--draft", HELLO_MESSAGE];
    let submitted = as_user(&world, "bot", &bot, &submit).exits(0).json();
    let id = submitted["executionId"].as_str().unwrap();
    world.wait_until(id, "execution.step.blocked").await;
    let listed = || {
        let list = as_user(&world, "ann", &ann, &["--json", "approvals", "--all"]);
        list.exits(0).json()["items"][0].clone()
    };
    let warnings =
        |item: Value| [&item["requesterRevoked"], &item["quorumUnreachable"]].map(|it| *it == true);
    assert_eq!(
        warnings(eventually(|| Some(listed()).filter(Value::is_object)).await),
        [false, false]
    );

    let unaffected = remotely(&world, &["user", "revoke", "approver", "--dry-run"]);
    assert!(!unaffected.exits(0).out.contains(id));
    remotely(&world, &["user", "revoke", "bob"])
        .stdout_has_all(&["1 approval request left with too few approvers", id]);
    remotely(&world, &["user", "revoke", "bot"]).exits(0);
    assert_eq!(warnings(listed()), [true, true]);
    as_user(&world, "ann", &ann, &["execution", "approve", id, "--yes"])
        .exits(0)
        .stdout_has_all(&["has been revoked", "too few"]);

    let bob = add(&world, "bob", &["--role", "approver"]);
    eventually(|| (warnings(listed()) == [true, false]).then_some(())).await;
    as_user(&world, "bob", &bob, &["execution", "approve", id, "--yes"])
        .exits(0)
        .stdout_has("execution on hold");
    world.wait_until(id, "execution.held").await;
    remotely(&world, &["user", "revoke", "ann", "--dry-run"]).stdout_has("1 vote withdrawn");

    let root = add(&world, "root", &["--role", "user-admin"]);
    as_user(&world, "root", &root, &["user", "revoke", "root"]).exits(0);
    remotely(&world, &["user", "revoke", "admin"])
        .exits(1)
        .stderr_has("only user administrator");
}

#[tokio::test]
async fn each_revocation_of_a_name_has_its_own_hold() {
    let world = World::up().await;
    let mut held = Vec::new();
    for hint in ["--revocation 1", "--revocation 2"] {
        let token = add(&world, "bot", &["--type", "agent"]);
        let submit = [
            "--json",
            "intent",
            "submit",
            "Later",
            "--draft",
            SIGNAL_THEN_ECHO,
        ];
        let submitted = as_user(&world, "bot", &token, &submit).exits(0).json();
        let id = submitted["executionId"].as_str().unwrap().to_owned();
        world.wait_until(&id, "execution.step.started").await;
        remotely(&world, &["user", "revoke", "bot"]).stdout_has(hint);
        world.ask(&["execution", "signal", &id, "go"]);
        world.wait_until(&id, "execution.held").await;
        held.push(id);
    }
    let lift = ["hold", "lift", "--revoked", "bot"];
    world.type_in(&lift).exits(2).stderr_has("--revocation");
    world.ask(&[&lift[..], &["--revocation", "2"]].concat());
    world.watch(&held[1]).exits(0);
    let holds = world.ask(&["hold", "list"]);
    assert_eq!(holds["holds"].as_array().unwrap().len(), 1);
    assert_eq!(holds["holds"][0]["revocation"], 1);
    let first = world.ask(&["execution", "get", &held[0]]);
    assert_eq!(first["execution"]["waitingFor"], json!(["hold"]));

    world.ask(&lift);
    world.watch(&held[0]).exits(0);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_vote_through_a_portal_belongs_to_its_approver() {
    let world = World::up().await;
    let bundle = world.write_default_bundle();
    std::fs::write(bundle.join("two.cedar"), TWO_VOTES).unwrap();
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let id = world.submit(&["Say hello", "--draft", HELLO_MESSAGE]);
    world.wait_until(&id, "execution.step.blocked").await;
    let [ann, _] = ["ann", "bob"].map(|name| add(&world, name, &["--role", "approver"]));
    let portal = add(
        &world,
        "portal",
        &[
            "--role",
            "approver",
            "--role",
            "submitter",
            "--grant",
            "act-as",
        ],
    );
    let approve = ["execution", "approve", &id, "--yes"];
    as_user(&world, "ann", &portal, &approve).exits(0);
    as_user(&world, "bob", &portal, &approve)
        .exits(1)
        .stderr_has("counts only once");
    eventually(|| (voters(&world, &id) == json!(["portal"])).then_some(())).await;
    as_user(&world, "ann", &ann, &approve)
        .exits(0)
        .stdout_has("already approved by you");
    as_user(&world, "ann", &ann, &["approvals"]).stdout_has("no pending approvals");
    world
        .type_in(&["trace", "get", &id])
        .stdout_has("ann (via portal)");
    remotely(&world, &["user", "revoke", "ann"]).stdout_has("1 vote withdrawn");
    eventually(|| (voters(&world, &id) == json!([])).then_some(())).await;

    // A vote that would lapse at once is rejected, and so is a misspelled name.
    for name in ["cid", "dan"] {
        add(&world, name, &["--role", "approver"]);
    }
    remotely(&world, &["user", "change", "cid", "--role", "viewer"]).exits(0);
    as_user(&world, "cid", &portal, &approve)
        .exits(1)
        .stderr_has("NOT_ELIGIBLE");
    as_user(&world, "Dan", &portal, &approve)
        .exits(1)
        .stderr_has("letter case");
    remotely(&world, &["user", "add", "Dan", "--role", "viewer"])
        .exits(1)
        .stderr_has("letter case");

    as_user(&world, "dan", &portal, &approve).exits(0);
    let submit = ["intent", "submit", "Hi", "--draft", HELLO_MESSAGE];
    as_user(&world, "bob", &portal, &submit).exits(0);
    let owned = || world.ask(&["execution", "list", "--owner", "portal"]);
    eventually(|| (owned()["total"] == 1).then_some(())).await;
    remotely(&world, &["user", "revoke", "portal"]).stdout_has("cancel --owner portal");
    eventually(|| (voters(&world, &id) == json!([])).then_some(())).await;
    let report = world.type_in(&["--as", "admin", "report", "approvals"]);
    report.stdout_has_all(&["`ann` was revoked", "`portal` was revoked"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_name_that_is_reused_while_the_control_plane_is_down_inherits_nothing() {
    let mut world = World::up().await;
    let old = token_of(&world.ask(&["user", "add", "bot", "--type", "agent"]));
    let submit = [
        "--json",
        "intent",
        "submit",
        "Later",
        "--draft",
        SIGNAL_THEN_ECHO,
    ];
    let submitted =
        eventually(|| Some(as_user(&world, "bot", &old, &submit)).filter(|it| it.code == 0)).await;
    let id = submitted.json()["executionId"].as_str().unwrap().to_owned();
    world.wait_until(&id, "execution.step.started").await;

    world.stop().await;
    let file = world.path("principals.json");
    let offline = |words: &[&str]| {
        let options = [
            "--json",
            "--principals",
            file.to_str().unwrap(),
            "--workspace",
            "demo",
        ];
        type_in(&[words, &options].concat())
    };
    offline(&["user", "revoke", "bot"])
        .exits(0)
        .stderr_has("only after intake has recorded it");
    let new = token_of(
        &offline(&["user", "add", "bot", "--type", "agent"])
            .exits(0)
            .json(),
    );
    world.again().await;

    let list = || as_user(&world, "bot", &new, &["--json", "execution", "list"]);
    let listed = eventually(|| Some(list()).filter(|it| it.code == 0)).await;
    assert_eq!(listed.json()["total"], 0);
    world
        .type_in(&["hold", "list"])
        .stdout_has("actor:bot (revocation 1)");
    // A rotation keeps the principal, even though it replaces every token.
    world.ask(&["user", "rotate", "bot", "--overlap", "0"]);
    world.ask(&["user", "change", "bot", "--role", "viewer"]);
    let recorded = world.ask(&[
        "--as",
        "admin",
        "ask",
        "principal.get",
        r#"{"principalId":"bot"}"#,
    ]);
    assert_eq!(recorded["principal"]["revocations"], 1);
}

#[tokio::test]
async fn a_removed_grant_no_longer_applies_to_unfinished_executions() {
    const TEAM_ONLY: &str = r#"@id("team") forbid (principal, action == Action::"runAutonomous",
        resource == SkillAction::"core.echo/echo") unless { principal.grants.contains("team.auto") };"#;
    let world = World::up().await;
    let bundle = world.write_default_bundle();
    std::fs::write(bundle.join("team.cedar"), TEAM_ONLY).unwrap();
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    for (name, role, event) in [
        ("sam", "submitter", "execution.step.blocked"),
        ("sue", "viewer", "execution.failed"),
    ] {
        let token = add(
            &world,
            name,
            &["--role", "submitter", "--grant", "team.auto"],
        );
        let submit = [
            "--json",
            "intent",
            "submit",
            "Wait",
            "--draft",
            SIGNAL_THEN_ECHO,
        ];
        let submitted = as_user(&world, name, &token, &submit).exits(0).json();
        let id = submitted["executionId"].as_str().unwrap();
        world.wait_until(id, "execution.step.started").await;
        remotely(
            &world,
            &["user", "change", name, "--role", role, "--no-grants"],
        )
        .exits(0);
        world.ask(&["execution", "signal", id, "go"]);
        world.wait_until(id, event).await;
        let record = world.ask(&["execution", "get", id]);
        assert_eq!(record["execution"]["steps"][0]["attempts"], 0, "{record}");
    }
    world.replays_without_differences();
}

#[tokio::test]
async fn an_account_names_the_activation_behind_each_verdict() {
    const LATE: &str = r#"@id("late") forbid (principal, action, resource in Skill::"core.echo");"#;
    let world = World::up().await;
    let (earlier, later) = (world.scratch("earlier"), world.scratch("later"));
    for directory in [&earlier, &later] {
        world.ask(&["policy", "get", "--write", directory]);
    }
    std::fs::write(format!("{later}/late.cedar"), LATE).unwrap();
    let id = world.submit(&["Say hello", "--draft", HELLO_MESSAGE, "--mode", "assist"]);
    world.wait_until(&id, "execution.step.blocked").await;
    let denying = world.ask(&["policy", "activate", &later])["hash"].clone();
    world.type_in(&["execution", "approve", &id, "--yes"]);
    world.wait_until(&id, "execution.failed").await;
    let preview = world.submit(&["Preview", "--draft", HELLO_MESSAGE, "--mode", "observe"]);
    world.wait_until(&preview, "plan.rejected").await;

    let before = world.ask(&["events", "account", &id]);
    assert!(denying.is_string() && before["verdict"]["policyActivated"].is_object());
    assert_eq!(before["steps"][0]["policyVersion"], denying);
    world.ask(&["policy", "activate", &earlier]);
    assert_eq!(world.ask(&["events", "account", &id]), before);

    let report = || world.type_in(&["--as", "admin", "report", "decisions", "--since", "1h"]);
    let report = eventually(|| Some(report()).filter(|it| it.out.contains(&id))).await;
    assert!(!report.out.contains(&preview), "{}", report.out);
}
