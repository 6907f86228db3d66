//! Conditions that prevent a service from starting, and their error messages.

use std::collections::BTreeSet;

use journal::{
    Aggregates as _,
    jetstream::{
        ConnectError, ConnectOptions, InstallOptions, InstallReport, JetStreamJournal, install,
    },
};
use serde_json::{Value, json};
use testkit::{
    nats::{NatsServer, ServerOptions},
    stub::StubServer,
};

use crate::{
    backends::{World, count, make_streams},
    samples::workspace,
    servers::{server_with, stream_config, update_stream},
};

async fn connect_error(options: &ConnectOptions) -> ConnectError {
    match JetStreamJournal::connect(options).await {
        Ok(_) => panic!("connecting should have failed"),
        Err(error) => error,
    }
}

/// Returns the stream and the name of each setting that an error reports.
#[track_caller]
fn differences(error: &ConnectError) -> Vec<(&str, &str)> {
    let ConnectError::Settings(differences) = error else {
        panic!("expected a settings error: {error}");
    };
    let all = differences.iter();
    all.map(|it| (&*it.stream, &*it.setting)).collect()
}

/// Returns the result of `install` for a log that needs no changes and has this number of replicas.
pub fn unchanged_report(replicas: u64) -> InstallReport {
    InstallReport {
        replicas,
        ..InstallReport::default()
    }
}

#[tokio::test]
async fn a_broker_that_is_too_old_is_rejected() {
    let stub = StubServer::announcing("2.10.29").await;
    let error = connect_error(&ConnectOptions::new(stub.url(), "executor")).await;
    assert!(matches!(&error, ConnectError::TooOld { announced } if announced == "2.10.29"));
    let message = error.to_string();
    for part in [
        "2.10.29",
        "2.12",
        "install 2.15.1",
        "deploy/get-nats-server",
    ] {
        assert!(message.contains(part), "{message}");
    }
}

#[tokio::test]
async fn a_broker_with_a_small_max_payload_is_rejected() {
    let server = server_with("max_payload: 65536\n".to_owned()).await;
    let error = connect_error(&ConnectOptions::new(server.url(), "executor")).await;
    assert!(matches!(error, ConnectError::MessageLimit { found: 65536 }));
}

#[tokio::test]
async fn an_unreachable_broker_is_reported_with_its_url() {
    let url = {
        let stub = StubServer::announcing("2.15.1").await;
        stub.url()
    };
    let error = connect_error(&ConnectOptions::new(&url, "executor")).await;
    assert!(matches!(&error, ConnectError::Connect { .. }));
    assert!(error.to_string().contains(&url));
}

#[tokio::test]
async fn connecting_fails_until_the_log_is_installed() {
    let server = NatsServer::start(ServerOptions::default()).await;
    let options = ConnectOptions::new(server.url(), "executor");
    let error = connect_error(&options).await;
    assert!(
        error.to_string().contains("controlplane install"),
        "{error}"
    );

    let wanted = || InstallOptions {
        inboxes: ["acme", "globex"].map(workspace).into(),
        ..InstallOptions::new(count(1))
    };
    let made = install(&options, wanted()).await.unwrap();
    assert_eq!(
        made.created,
        [
            "CONTROL_PLANE_CATALOGUE",
            "CONTROL_PLANE_00",
            "CONTROL_PLANE_ARCHIVE",
            "CONTROL_PLANE_TIMERS",
            "CONTROL_PLANE_OBJECTS",
            "CONTROL_PLANE_REFUSED",
            "CONTROL_PLANE_SPENT",
            "CP_ACCESS_LOG",
            "CP_SHARED",
            "CONTROL_PLANE_INBOX_acme",
            "CP_OUTCOMES_acme",
            "CONTROL_PLANE_INBOX_globex",
            "CP_OUTCOMES_globex",
        ]
    );
    assert_eq!(
        install(&options, wanted()).await.unwrap(),
        unchanged_report(1)
    );
    assert!(JetStreamJournal::connect(&options).await.is_ok());
}

#[tokio::test]
async fn install_keeps_the_replica_count_unless_one_is_specified() {
    let world = World::three_servers(1).await;
    let World::Three { cluster, .. } = &world else {
        panic!("expected three servers");
    };
    let options = ConnectOptions::new(cluster.url(), "installer");
    let wanted = |replicas| InstallOptions {
        replicas,
        ..InstallOptions::new(count(1))
    };
    for replicas in [None, Some(3)] {
        let again = install(&options, wanted(replicas)).await.unwrap();
        assert_eq!(again, unchanged_report(3));
    }
    let error = install(&options, wanted(Some(1))).await.unwrap_err();
    let settings: BTreeSet<_> = differences(&error).into_iter().map(|it| it.1).collect();
    assert_eq!(settings, ["num_replicas"].into());
}

#[tokio::test]
async fn a_different_stream_count_is_rejected() {
    let server = NatsServer::start(ServerOptions::default()).await;
    make_streams(&server.url(), 4, 1).await;
    for streams in [1, 2, 16] {
        let options = ConnectOptions::new(server.url(), "executor").streams(count(streams));
        let error = connect_error(&options).await;
        assert!(
            matches!(&error, ConnectError::StreamCount { log, given } if log == "4" && *given == streams)
        );
        let wanted = InstallOptions::new(count(streams));
        let error = install(&options, wanted).await.unwrap_err();
        assert!(matches!(error, ConnectError::StreamCount { .. }));
    }
}

#[tokio::test]
async fn manually_changed_stream_settings_are_rejected() {
    let world = World::one_server(1).await;
    let client = world.server().client().await;
    let republish = json!({ "src": ">", "dest": "events.>" });
    let changes = [
        ("CONTROL_PLANE_00", "max_age", json!(3_600_000_000_000_u64)),
        ("CONTROL_PLANE_00", "republish", republish),
        // Only one of the two settings of an older log. On its own, it would make the broker replace a subject's first
        // event with a second one.
        ("CONTROL_PLANE_00", "max_msgs_per_subject", json!(1)),
        (
            "CONTROL_PLANE_CATALOGUE",
            "discard_new_per_subject",
            json!(false),
        ),
        ("CONTROL_PLANE_TIMERS", "allow_direct", json!(false)),
    ];
    for (stream, setting, value) in &changes {
        let mut config = stream_config(&client, stream).await;
        config[setting] = value.clone();
        update_stream(&client, stream, &config).await;
    }

    let options = ConnectOptions::new(world.server().url(), "executor");
    let error = connect_error(&options).await;
    let expected = changes.map(|(stream, setting, _)| (stream, setting));
    assert_eq!(BTreeSet::from_iter(differences(&error)), expected.into());
    let message = error.to_string();
    assert!(
        message.contains("`CONTROL_PLANE_00` has max_age = 3600000000000, expected 0"),
        "{message}"
    );
    let refused = install(&options, InstallOptions::new(count(1))).await;
    assert!(matches!(refused, Err(ConnectError::Settings(_))));
}

/// Republishing may be on or off, as long as `install` configured it.
#[tokio::test]
async fn install_turns_republishing_on_and_off() {
    const LOG: [&str; 3] = [
        "CONTROL_PLANE_CATALOGUE",
        "CONTROL_PLANE_00",
        "CONTROL_PLANE_01",
    ];
    let server = NatsServer::start(ServerOptions::default()).await;
    let client = server.client().await;
    let options = ConnectOptions::new(server.url(), "executor").streams(count(2));
    let wanted = |republish| InstallOptions {
        republish,
        ..InstallOptions::new(count(2))
    };
    let installed = install(&options, wanted(Some(true))).await.unwrap();
    assert!(
        LOG.iter()
            .all(|stream| installed.created.contains(&(*stream).to_owned()))
    );
    assert!(installed.changed.is_empty());
    let ours = json!({ "src": "controlPlane.>", "dest": "events.>" });
    for stream in LOG {
        assert_eq!(stream_config(&client, stream).await["republish"], ours);
    }
    let timers = stream_config(&client, "CONTROL_PLANE_TIMERS").await;
    assert_eq!(timers["republish"], Value::Null);
    assert!(JetStreamJournal::connect(&options).await.is_ok());
    // The setting is unchanged if the option is omitted or has the same value.
    for same in [None, Some(true)] {
        let again = install(&options, wanted(same)).await.unwrap();
        assert_eq!(again, unchanged_report(1));
    }
    let off = install(&options, wanted(Some(false))).await.unwrap();
    assert_eq!(off.changed, LOG);
    for stream in LOG {
        assert_eq!(
            stream_config(&client, stream).await["republish"],
            Value::Null
        );
    }
    assert!(JetStreamJournal::connect(&options).await.is_ok());
    let on = install(&options, wanted(Some(true))).await.unwrap();
    assert_eq!(on.changed, LOG);

    // A manual change is detected, whether it turns republishing off or redirects it.
    let mut changed = stream_config(&client, LOG[1]).await;
    for republish in [
        Value::Null,
        json!({ "src": "controlPlane.>", "dest": "public.>" }),
    ] {
        changed["republish"] = republish;
        update_stream(&client, LOG[1], &changed).await;
        let error = connect_error(&options).await;
        assert_eq!(differences(&error), [(LOG[1], "republish")]);
    }
}

/// An older log has a compressed archive and a limit of one event per subject, and does not accept pipelines. It
/// keeps working that way until `install` runs again.
#[tokio::test]
async fn an_older_log_is_upgraded_when_install_runs_again() {
    const ARCHIVE: &str = "CONTROL_PLANE_ARCHIVE";
    const LOG: &str = "CONTROL_PLANE_00";
    let older = [
        (LOG, "max_msgs_per_subject", json!(1), json!(-1)),
        (LOG, "discard_new_per_subject", json!(true), Value::Null),
        (LOG, "allow_batched", Value::Null, json!(true)),
        (ARCHIVE, "compression", json!("s2"), json!("none")),
    ];
    let server = NatsServer::start(ServerOptions::default()).await;
    let client = server.client().await;
    let options = ConnectOptions::new(server.url(), "executor");
    let wanted = || InstallOptions::new(count(1));
    install(&options, wanted()).await.unwrap();
    for stream in [LOG, ARCHIVE] {
        let mut config = stream_config(&client, stream).await;
        for (_, setting, older, _) in older.iter().filter(|(of, ..)| *of == stream) {
            config[setting] = older.clone();
        }
        update_stream(&client, stream, &config).await;
    }
    for (stream, setting, older, _) in &older {
        assert_eq!(&stream_config(&client, stream).await[setting], older);
    }
    let connect = async || JetStreamJournal::connect(&options).await.unwrap();
    assert!(!connect().await.supports_batches());
    let again = install(&options, wanted()).await.unwrap();
    assert_eq!(again.changed, [LOG, ARCHIVE]);
    assert!(connect().await.supports_batches());
    for (stream, setting, _, newer) in &older {
        assert_eq!(&stream_config(&client, stream).await[setting], newer);
    }
    let again = install(&options, wanted()).await.unwrap();
    assert_eq!(again, unchanged_report(1));
}

#[tokio::test]
async fn install_adds_the_subjects_of_budgets_to_an_older_log() {
    const LOG: &str = "CONTROL_PLANE_00";
    let server = NatsServer::start(ServerOptions::default()).await;
    let client = server.client().await;
    let options = ConnectOptions::new(server.url(), "verifier");
    install(&options, InstallOptions::new(count(2)))
        .await
        .unwrap();
    let mut config = stream_config(&client, LOG).await;
    let subjects = config["subjects"].as_array_mut().unwrap();
    let is_added = |subject: &str| subject.contains(".budget.") || subject.contains(".task.");
    subjects.retain(|it| !is_added(it.as_str().unwrap()));
    update_stream(&client, LOG, &config).await;
    let options = options.streams(count(2));
    let connect = async || JetStreamJournal::connect(&options).await.unwrap();
    assert!(!connect().await.stores_budgets());

    let installed = install(&options, InstallOptions::new(count(2))).await;
    assert_eq!(installed.unwrap().changed, [LOG]);
    assert!(connect().await.stores_budgets());
}
