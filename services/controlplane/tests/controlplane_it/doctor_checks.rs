//! `doctor`: how each group of checks evaluates its data, and what is reported for real control planes.

use std::fs;

use contracts::time::Timestamp;
use journal::{
    jetstream::{Server, ServerDetails},
    layout::StreamCount,
    permissions::Permissions,
};
use ops::doctor::{
    access::{self, AccessInfo, Policy},
    addresses::{self, ClockSample, Probe, Reply},
    broker::{self, Broker, BrokerInfo},
    certificates::{self, Certificate, ServerCertificate},
    clocks,
    disk::{self, StorageUsage},
    finding::{Finding, State},
    permissions::{self, ReportedPermissions, User},
    workers,
};
use serde_json::Value;
use testkit::nats::{NatsServer, ServerOptions};

use crate::world::{STOP_WITHIN, World, directory, type_in};

/// Checks each finding's state and a fragment of its text or advice.
#[track_caller]
fn then(findings: &[Finding], wanted: &[(State, &str)]) {
    assert_eq!(findings.len(), wanted.len(), "{findings:#?}");
    for (finding, (state, part)) in findings.iter().zip(wanted) {
        let said = format!("{} {:?}", finding.text, finding.advice);
        assert_eq!(finding.state, *state, "{said}");
        assert!(said.contains(part), "`{part}` is not in `{said}`");
    }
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
    then(
        &given(Reply::Ready),
        &[(State::Well, "is responding at http://here")],
    );
    let not_ready = Reply::NotReady(vec!["no leader".to_owned()]);
    then(
        &given(not_ready),
        &[(State::Wrong, "is not ready: no leader")],
    );
    then(
        &given(Reply::Unrecognized(404)),
        &[(State::Wrong, "a different server responded")],
    );
    then(
        &given(Reply::NoResponse("refused".to_owned())),
        &[(State::Wrong, "start it")],
    );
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
        then(&given(theirs, step_ms), &[(State::Well, "")]);
    }
    then(&given(107_000, 1), &[(State::Wrong, "is 6 s ahead of")]);
    then(&given(95_000, 1), &[(State::Wrong, "is 4 s behind")]);
    then(&clocks::evaluate(&[]), &[(State::Unknown, "")]);
}

#[test]
fn a_nearly_full_disk_is_reported() {
    let given = |used| {
        disk::evaluate(&[StorageUsage {
            name: "the disk".to_owned(),
            used,
            capacity: 100 << 30,
        }])
    };
    then(
        &given(50 << 30),
        &[(State::Well, "50% full, with 50 GiB free")],
    );
    then(&given(95 << 30), &[(State::Wrong, "add space")]);
    then(&given(200 << 30), &[(State::Wrong, "with 0 MiB free")]);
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
    then(
        &given(Certificate::Trusted(at(190 * DAY))),
        &[(State::Well, "90 days")],
    );
    then(
        &given(Certificate::Trusted(at(113 * DAY))),
        &[(State::Wrong, "renew it now")],
    );
    let refused = Certificate::Rejected("expired".to_owned());
    then(
        &given(refused),
        &[(State::Wrong, "is not trusted: expired")],
    );
}

#[test]
fn a_broker_user_must_have_the_required_permissions_and_no_more() {
    let list = |subjects: &[&str]| subjects.iter().map(|it| (*it).to_owned()).collect();
    let may = |publish: &[&str], never: &[&str]| Permissions {
        publish: list(publish),
        deny_publish: list(never),
        subscribe: list(&["_INBOX_executor.>"]),
        allow_responses: false,
    };
    let needs = may(&["cp.skill.>", "$JS.ACK.A.b.>"], &["$JS.API.X"]);
    let given = |told| {
        permissions::evaluate(&[User {
            name: "executor".to_owned(),
            required: needs.clone(),
            reported: told,
        }])
    };
    then(
        &given(ReportedPermissions::Granted(needs.clone())),
        &[(State::Well, "1 of the broker's users")],
    );
    let wider = may(&["cp.*.>", "$JS.ACK.>"], &["$JS.API.X"]);
    then(
        &given(ReportedPermissions::Granted(wider)),
        &[(State::Well, "")],
    );
    let older = may(&["cp.skill.*"], &["$JS.API.X"]);
    let said = "lacks permission to publish to `cp.skill.>` and 1 more";
    then(
        &given(ReportedPermissions::Granted(older)),
        &[(State::Wrong, said)],
    );
    let open = may(&["cp.skill.>", "$JS.ACK.>"], &[]);
    then(
        &given(ReportedPermissions::Granted(open)),
        &[(State::Wrong, "`$JS.API.X`, which belongs")],
    );
    then(
        &given(ReportedPermissions::Granted(may(&[">"], &[]))),
        &[(State::Wrong, "can publish to every subject")],
    );
    then(
        &given(ReportedPermissions::Unavailable),
        &[(State::Wrong, "broker-config")],
    );
    then(
        &given(ReportedPermissions::Rejected("no".to_owned())),
        &[(State::Wrong, "rejected the user `executor`: no")],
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
    then(
        &access::evaluate(&nobody),
        &[(State::Wrong, "has no principals")],
    );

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
fn said(report: &str, state: &str) -> Vec<String> {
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
    let well = world.type_in(&["doctor", "--json"]);
    // The machine's disk may really be full. That is the only failure that this test cannot rule out.
    let wrong = said(&well.out, "wrong");
    let disk = format!("`{}`", world.path("").display()).replace("/`", "`");
    let is_full_disk = |text: &String| text.contains(&disk) && text.contains("% full");
    assert!(wrong.iter().all(is_full_disk), "{wrong:?}");
    assert_eq!(well.code, i32::from(!wrong.is_empty()), "{}", well.err);
    assert_eq!(said(&well.out, "unknown"), Vec::<String>::new());
    for group in [
        "addresses",
        "broker",
        "permissions",
        "clocks",
        "disk",
        "people",
        "workers",
    ] {
        assert!(
            well.out.contains(&format!("\"about\":\"{group}\"")),
            "{}",
            well.out
        );
    }

    // Introduce a wrong broker password and a revoked token, which also leaves no approver.
    fs::write(world.path("secrets/planner.password"), "another").unwrap();
    world.ask(&["user", "revoke", "approver"]);
    let ill = world.type_in(&["doctor", "--json"]);
    assert_eq!(ill.code, 1, "{}", ill.err);
    let wrong = said(&ill.out, "wrong").join("\n");
    for part in ["rejected the user `planner`", "has nobody"] {
        assert!(wrong.contains(part), "`{part}` is not in\n{wrong}");
    }

    world.process().interrupt();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    let context = world.path("before.json");
    fs::write(&context, before).unwrap();
    let gone = type_in(&["--context", context.to_str().unwrap(), "doctor"]);
    assert_eq!(gone.code, 3, "{}{}", gone.out, gone.err);
    assert!(gone.out.contains("start nats-server"), "{}", gone.out);
}

#[tokio::test]
async fn streams_and_users_are_checked_on_a_broker_without_services() {
    let directory = directory();
    let passwords = directory.path().join("passwords");
    let passwords = passwords.to_str().unwrap();
    let streams = ["--streams", "2"];
    let store = ["--store", "@DATA@", "--passwords", passwords];
    let config = type_in(&[&["broker-config"][..], &store, &streams].concat());
    // The test chooses the address and port.
    let config = config.out.replacen("listen: \"127.0.0.1:4222\"\n", "", 1);
    let server = NatsServer::start(ServerOptions {
        config,
        sync_always: false,
    })
    .await;
    let url = server.url();
    let doctor = || {
        let options = ["--nats-url", &url, "--nats-passwords", passwords];
        type_in(&[&["--context", "/nowhere", "doctor"][..], &options].concat())
    };
    let empty = doctor();
    assert_eq!(empty.code, 1, "{}", empty.err);
    assert!(
        empty.out.contains("run `controlplane install`"),
        "{}",
        empty.out
    );

    let password = format!("{passwords}/installer.password");
    let install = [
        "install",
        "--nats-url",
        &url,
        "--nats-password-file",
        &password,
    ];
    let installed = type_in(&[&install[..], &streams].concat());
    assert_eq!(installed.code, 0, "{}", installed.err);
    let made = doctor();
    assert_eq!(made.code, 0, "{}{}", made.out, made.err);
    for part in ["survive a power failure", "11 of the broker's users"] {
        assert!(made.out.contains(part), "`{part}` is not in\n{}", made.out);
    }
}
