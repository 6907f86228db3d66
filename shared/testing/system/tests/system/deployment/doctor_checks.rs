//! `doctor`: how each group of checks evaluates its data, and what is reported for real control planes.

use std::fs;

use contracts::time::Timestamp;
use journal::{
    jetstream::{BackupStatus, Server, ServerDetails},
    layout::StreamCount,
    permissions::Permissions,
};
use ops::doctor::{
    access::{self, AccessInfo, Policy},
    addresses::{self, ClockSample, Probe, Reply},
    backup::{self, Backup},
    broker::{self, Broker, BrokerInfo},
    certificates::{self, Certificate, ServerCertificate},
    checkpoints, clocks,
    disk::{self, StorageUsage},
    finding::{Finding, State},
    permissions::{self, ReportedPermissions as Reported, User},
    workers,
};
use serde_json::Value;

use crate::{
    deployment::installing::{broker_config, start_broker},
    world::{World, directory, type_in},
};

/// Checks each finding's state and a fragment of its text or advice.
#[track_caller]
fn then(findings: &[Finding], wanted: &[(State, &str)]) {
    assert_eq!(findings.len(), wanted.len(), "{findings:#?}");
    for (finding, (state, part)) in findings.iter().zip(wanted) {
        let text = format!("{} {:?}", finding.text, finding.advice);
        assert_eq!(finding.state, *state, "{text}");
        assert!(text.contains(part), "`{part}` is not in `{text}`");
    }
}

#[track_caller]
fn passes(findings: &[Finding], part: &str) {
    then(findings, &[(State::Well, part)]);
}

#[track_caller]
fn fails(findings: &[Finding], part: &str) {
    then(findings, &[(State::Wrong, part)]);
}

fn at(ms: i64) -> Timestamp {
    Timestamp::from_millis(ms)
}

#[test]
fn an_address_is_evaluated_by_its_response() {
    let given = |answer| {
        addresses::evaluate(&[Probe {
            name: "`planner`".to_owned(),
            url: "http://here".to_owned(),
            reply: answer,
            clock: None,
        }])
    };
    passes(&given(Reply::Ready), "is responding at http://here");
    let not_ready = Reply::NotReady(vec!["no leader".to_owned()]);
    fails(&given(not_ready), "is not ready: no leader");
    fails(
        &given(Reply::Unrecognized(404)),
        "a different server responded",
    );
    fails(&given(Reply::NoResponse("refused".to_owned())), "start it");
}

#[test]
fn the_clock_check_allows_for_the_response_time() {
    let given = |theirs, step_ms| {
        let clock = ClockSample {
            server_time: at(theirs),
            sent_at: at(100_000),
            received_at: at(101_000),
        };
        clocks::evaluate(&[clocks::ClockReading {
            source: "the broker".to_owned(),
            clock,
            resolution_ms: step_ms,
        }])
    };
    for (theirs, step_ms) in [(100_500, 1), (103_000, 1), (98_000, 1), (97_000, 1000)] {
        passes(&given(theirs, step_ms), "");
    }
    fails(&given(107_000, 1), "is 6 s ahead of");
    fails(&given(95_000, 1), "is 4 s behind");
    then(&clocks::evaluate(&[]), &[(State::Unknown, "")]);
}

#[test]
fn a_backup_must_be_complete_and_current() {
    let given = |backup| [backup::evaluate(&"/backup".parse().unwrap(), &backup)];
    let behind = |lag_ms| {
        given(Backup::Shipped(BackupStatus {
            taken_at: at(0),
            pending: 3,
            lag_ms,
        }))
    };
    passes(&behind(2_000), "2 s behind");
    fails(&behind(90_000), "90 s behind, and lacks up to 3 events");
    then(
        &given(Backup::Incomplete),
        &[(State::Warning, "not complete")],
    );
}

#[test]
fn the_projector_must_have_the_expected_checkpoint_key() {
    let given = |reported| [checkpoints::evaluate(reported, Some("ours"))];
    passes(&given(Some("ours")), "signs checkpoints");
    fails(&given(None), "no checkpoint key");
    then(&given(Some("another")), &[(State::Warning, "differs")]);
}

#[test]
fn a_nearly_full_disk_is_reported() {
    let given = |used| {
        disk::evaluate(&[StorageUsage {
            name: "the disk".to_owned(),
            used,
            capacity: 100 << 30,
            is_broker_limit: false,
        }])
    };
    passes(&given(50 << 30), "50% full, with 50 GiB free");
    fails(&given(95 << 30), "add space");
    fails(&given(200 << 30), "with 0 MiB free");
}

#[test]
fn a_certificate_must_be_renewed_two_weeks_before_it_expires() {
    const DAY: i64 = 24 * 60 * 60 * 1000;
    let given = |certificate| {
        let url = "https://here".to_owned();
        [certificates::evaluate(
            &ServerCertificate { url, certificate },
            at(100 * DAY),
        )]
    };
    passes(&given(Certificate::Trusted(at(190 * DAY))), "90 days");
    fails(&given(Certificate::Trusted(at(113 * DAY))), "renew it now");
    let refused = Certificate::Rejected("expired".to_owned());
    fails(&given(refused), "is not trusted: expired");
}

#[test]
fn a_broker_user_must_have_the_required_permissions_and_no_more() {
    let list = |subjects: &[&str]| subjects.iter().map(|it| (*it).to_owned()).collect();
    let may = |publish: &[&str], never: &[&str]| Permissions {
        publish: list(publish),
        deny_publish: list(never),
        deny_subscribe: Vec::new(),
        subscribe: list(&["_INBOX_executor.>"]),
        allow_responses: false,
    };
    let needs = may(&["cp.skill.>", "$JS.ACK.A.b.>"], &["$JS.API.X"]);
    let given = |reported| {
        permissions::evaluate(&[User {
            name: "executor".to_owned(),
            required: needs.clone(),
            reported,
        }])
    };
    let granted = |permissions| given(Reported::Granted(permissions));
    passes(&granted(needs.clone()), "1 of the broker's users");
    let wider = may(&["cp.*.>", "$JS.ACK.>"], &["$JS.API.X"]);
    passes(&granted(wider), "");
    let older = may(&["cp.skill.*"], &["$JS.API.X"]);
    let text = "lacks permission to publish to `cp.skill.>` and 1 more";
    fails(&granted(older), text);
    let open = may(&["cp.skill.>", "$JS.ACK.>"], &[]);
    fails(&granted(open), "`$JS.API.X`, which belongs");
    fails(&granted(may(&[">"], &[])), "can publish to every subject");
    fails(&given(Reported::Unavailable), "broker-config");
    fails(
        &given(Reported::Rejected("no".to_owned())),
        "rejected the user `executor`: no",
    );
    then(
        &permissions::evaluate(&[]),
        &[(State::Unknown, "--nats-passwords")],
    );
}

#[test]
fn every_server_of_a_broker_is_checked() {
    let server = |version: &str, fsyncs, stores| ServerDetails {
        server: Server {
            can_store: stores,
            bytes: 0,
            bytes_max: 0,
        },
        version: version.to_owned(),
        fsyncs,
        write_error: None,
    };
    let given = |servers: &[ServerDetails]| {
        let names = ["a", "b", "c"].map(str::to_owned).into_iter();
        broker::evaluate(&Broker::Connected(BrokerInfo {
            url: "nats://here".to_owned(),
            version: "2.15.1".to_owned(),
            has_users: true,
            streams: StreamCount::ONE,
            servers: names.zip(servers.iter().cloned()).collect(),
            clock: None,
        }))
    };
    let streams = (State::Well, "all log streams");
    let new = || server("2.15.1", true, true);
    then(&given(&[new(), new()]), &[streams, (State::Well, "`disk`")]);
    then(
        &given(&[new(), server("2.15.1", false, true)]),
        &[streams, (State::Wrong, "sync_interval: always")],
    );
    then(
        &given(&[new(), server("2.12.0", true, true)]),
        &[
            streams,
            (State::Wrong, "2.12.0, 2.15.1"),
            (State::Wrong, "2.15 or newer"),
        ],
    );
    then(
        &given(&[new(), server("", false, false)]),
        &[
            streams,
            (State::Wrong, "`b` is not storing data"),
            (State::Well, "`disk`"),
        ],
    );
    then(&given(&[]), &[streams, (State::Unknown, "power failure")]);
}

#[test]
fn missing_users_and_workers_are_reported() {
    let given = |policy| {
        access::evaluate(&AccessInfo {
            file: None,
            identities: vec![
                ("ada".to_owned(), None),
                ("bob".to_owned(), Some("expired".to_owned())),
            ],
            policy,
        })
    };
    let known = [
        (State::Well, "`ada` are valid"),
        (State::Wrong, "`bob` was rejected: expired"),
    ];
    let and = |last| [&known[..], &[last]].concat();
    then(&given(None), &known);
    then(
        &given(Some(Policy::Missing)),
        &and((State::Wrong, "everything is denied")),
    );
    let unvoted = Some(vec!["nobody votes".to_owned()]);
    then(
        &given(Some(Policy::Active { unvoted })),
        &and((State::Wrong, "nobody votes")),
    );

    let nobody = AccessInfo {
        file: Some(("principals.json".to_owned(), 0)),
        ..AccessInfo::default()
    };
    fails(&access::evaluate(&nobody), "has no principals");

    let skills = [("a", Some(true)), ("b", Some(false)), ("c", None)];
    let skills = skills.map(|(name, served)| (name.to_owned(), served));
    then(
        &workers::evaluate(&skills.into()),
        &[
            (State::Well, "a worker is connected for `a`"),
            (State::Wrong, "no worker is connected for `b`"),
            (State::Unknown, "`c`"),
        ],
    );
}

/// Returns the text of each finding in the given state.
fn texts(report: &str, state: &str) -> Vec<String> {
    let report: Value = serde_json::from_str(report).unwrap();
    let groups = report["groups"].as_array().unwrap().iter();
    let findings = groups.flat_map(|group| group["findings"].as_array().unwrap());
    findings
        .filter(|finding| finding["state"] == state)
        .map(|finding| finding["text"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn a_control_plane_passes_all_checks_until_it_is_broken() {
    let world = World::up().await;
    let before = world.file("context.json");
    let healthy = world.type_in(&["doctor", "--json"]);
    // The machine's disk may really be full. That is the only failure that this test cannot rule out.
    let wrong = texts(&healthy.out, "wrong");
    let disk = format!("`{}`", world.path("").display()).replace("/`", "`");
    let is_full_disk = |text: &String| text.contains(&disk) && text.contains("% full");
    assert!(wrong.iter().all(is_full_disk), "{wrong:?}");
    healthy.exits(i32::from(!wrong.is_empty()));
    assert_eq!(texts(&healthy.out, "unknown"), Vec::<String>::new());
    assert_eq!(texts(&healthy.out, "warning"), Vec::<String>::new());
    healthy.stdout_has_all(&[
        "s behind the log",
        "same disk as the broker",
        "signs checkpoints",
    ]);
    for group in [
        "addresses",
        "broker",
        "permissions",
        "clocks",
        "disk",
        "people",
        "workers",
    ] {
        healthy.stdout_has(&format!("\"about\":\"{group}\""));
    }

    world
        .type_in(&["access-log", "--kind", "sign_in_failed"])
        .stdout_has("no matching records");

    // Introduce a wrong broker password and a revoked token, which also leaves no approver.
    fs::write(world.path("secrets/planner.password"), "another").unwrap();
    world.ask(&["user", "revoke", "approver"]);
    let broken = world.type_in(&["doctor", "--json"]);
    broken.exits(1);
    let wrong = texts(&broken.out, "wrong").join("\n");
    for part in ["rejected the user `planner`", "has nobody"] {
        assert!(wrong.contains(part), "`{part}` is not in\n{wrong}");
    }

    world.stop().await;
    let context = world.path("before.json");
    fs::write(&context, before).unwrap();
    type_in(&["--context", context.to_str().unwrap(), "doctor"])
        .exits(3)
        .stdout_has("start nats-server");
}

#[tokio::test]
async fn streams_and_users_are_checked_on_a_broker_without_services() {
    let directory = directory();
    let passwords = directory.path().join("passwords");
    let passwords = passwords.to_str().unwrap();
    let streams = ["--streams", "2"];
    let server = start_broker(broker_config(passwords, &streams)).await;
    let url = server.url();
    let doctor = || {
        let options = ["--nats-url", &url, "--nats-passwords", passwords];
        type_in(&[&["--context", "/nowhere", "doctor"][..], &options].concat())
    };
    doctor().exits(1).stdout_has("run `controlplane install`");

    let password = format!("{passwords}/installer.password");
    let install = ["install", "--nats-url", &url];
    let login = ["--nats-password-file", &password];
    let installed = type_in(&[&install[..], &login, &streams].concat());
    installed.exits(0);
    doctor().exits(0).stdout_has_all(&[
        "survive a power failure",
        "12 of the broker's users",
        "has no storage",
        "passed with 1 warning",
    ]);
}

#[test]
fn runners_must_be_able_to_read_each_others_credentials() {
    let findings = |keys: [&[&str]; 2]| {
        let runners = keys.map(|it| {
            let status = serde_json::json!({ "host": it.concat(), "tools": {}, "places": {}, "credentialKeys": it });
            serde_json::from_value(status).unwrap()
        });
        ops::doctor::runners::evaluate(&runners)
    };
    assert_eq!(findings([&["old", "new"], &["new", "old"]]), []);
    let text = &findings([&["old"], &["new", "old"]])[0].text;
    assert!(
        text.starts_with("the runner on old lacks the credentials key"),
        "{text}"
    );
}

#[test]
fn one_projector_is_enough_to_keep_the_backup_current() {
    let given = |states: &[&str]| {
        let replicas = states.iter().map(|state| {
            let backup = serde_json::json!({ "state": state, "lagSeconds": 20 });
            let status = serde_json::json!({ "service": "projector", "host": "n1", "sessionKeys": [], "backup": backup });
            serde_json::from_value(status).unwrap()
        });
        Vec::from_iter(backup::evaluate_reports(&replicas.collect::<Vec<_>>()))
    };
    then(&given(&[]), &[]);
    passes(&given(&["starting", "current", "off"]), "current");
    then(
        &given(&["failing", "current"]),
        &[(State::Warning, "the projector on n1 cannot")],
    );
    then(
        &given(&["failing", "starting"]),
        &[(State::Wrong, "has failed for 20 s")],
    );
    then(
        &given(&["starting"]),
        &[(State::Warning, "since it started")],
    );
    then(&given(&["off"]), &[(State::Warning, "no projector makes")]);
}

#[test]
fn a_tool_that_is_starting_is_not_reported_as_unserved() {
    let runner = serde_json::json!({ "host": "n1", "tools": { "shop": { "state": "starting" } }, "places": {} });
    let mut skills = [
        ("shop".to_owned(), Some(false)),
        ("bank".to_owned(), Some(false)),
    ]
    .into();
    let findings = workers::take_starting(&mut skills, &[serde_json::from_value(runner).unwrap()]);
    then(&findings, &[(State::Warning, "`shop` is still starting")]);
    assert_eq!(skills.into_keys().collect::<Vec<_>>(), ["bank"]);
}

#[test]
fn gateways_without_a_credentials_key_are_reported_if_there_is_a_runner() {
    let given = |keys: &[&str], runners: usize| {
        let gateway = serde_json::json!({ "service": "gateway", "host": "n1", "sessionKeys": [], "credentialKeys": keys });
        let runner = serde_json::json!({ "host": "n1", "tools": {}, "places": {} });
        let runners = vec![serde_json::from_value(runner).unwrap(); runners];
        let gateways = [serde_json::from_value(gateway).unwrap()];
        Vec::from_iter(ops::doctor::services::compare_credential_keys(
            &gateways, &runners,
        ))
    };
    then(
        &given(&[], 1),
        &[(State::Warning, "no gateway has a credentials key")],
    );
    then(&given(&[], 0), &[]);
    then(&given(&["key"], 1), &[]);
}

#[tokio::test]
async fn a_shared_context_learns_of_development_trust_and_of_the_checks_that_it_may_not_run() {
    let world = World::up().await;
    let doctor = |who: &str| {
        let identity = serde_json::json!({ "id": who, "token": world.context_field(&format!("/identities/{who}/token")) });
        let context = serde_json::json!({
            "url": world.context_field("/url"), "workspace": "demo", "streams": 1, "identities": { who: identity },
        });
        let files = directory();
        let file = files.path().join("login.json");
        fs::write(&file, context.to_string()).unwrap();
        type_in(&["doctor", "--context", file.to_str().unwrap()])
    };
    doctor("admin").stdout_has("trusts only development publishers");
    doctor("desktop-agent").stdout_has("needs the grant `health.read`");
    assert!(
        !world
            .type_in(&["doctor"])
            .out
            .contains("development publishers")
    );
}
