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
    samples::workspace,
    world::{World, count, make_streams},
};

async fn refusal(options: &ConnectOptions) -> ConnectError {
    match JetStreamJournal::connect(options).await {
        Ok(_) => panic!("connecting should have failed"),
        Err(error) => error,
    }
}

/// Returns the result of `install` for a log that needs no changes and has this number of replicas.
pub fn as_it_has_to_be(replicas: u64) -> InstallReport {
    InstallReport {
        replicas,
        ..InstallReport::default()
    }
}

#[tokio::test]
async fn a_broker_that_is_too_old_is_rejected() {
    let stub = StubServer::announcing("2.10.29").await;
    let error = refusal(&ConnectOptions::new(stub.url(), "executor")).await;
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
    let options = ServerOptions {
        config: "max_payload: 65536\n".to_owned(),
        ..ServerOptions::default()
    };
    let server = NatsServer::start(options).await;
    let error = refusal(&ConnectOptions::new(server.url(), "executor")).await;
    assert!(matches!(error, ConnectError::MessageLimit { found: 65536 }));
}

#[tokio::test]
async fn an_unreachable_broker_is_reported_with_its_url() {
    let url = {
        let stub = StubServer::announcing("2.15.1").await;
        stub.url()
    };
    let error = refusal(&ConnectOptions::new(&url, "executor")).await;
    assert!(matches!(&error, ConnectError::Connect { .. }));
    assert!(error.to_string().contains(&url));
}

#[tokio::test]
async fn connecting_fails_until_the_log_is_installed() {
    let server = NatsServer::start(ServerOptions::default()).await;
    let options = ConnectOptions::new(server.url(), "executor");
    let error = refusal(&options).await;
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
            "CONTROL_PLANE_INBOX_acme",
            "CONTROL_PLANE_INBOX_globex",
        ]
    );
    assert_eq!(
        install(&options, wanted()).await.unwrap(),
        as_it_has_to_be(1)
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
    let asked = |replicas| InstallOptions {
        replicas,
        ..InstallOptions::new(count(1))
    };
    for replicas in [None, Some(3)] {
        let again = install(&options, asked(replicas)).await.unwrap();
        assert_eq!(again, as_it_has_to_be(3));
    }
    let Err(ConnectError::Settings(differences)) = install(&options, asked(Some(1))).await else {
        panic!("expected an error for the different replica count");
    };
    let settings = differences.iter().map(|it| it.setting.as_str());
    assert!(settings.clone().count() > 0);
    assert!(settings.clone().all(|it| it == "num_replicas"));
}

#[tokio::test]
async fn a_different_stream_count_is_rejected() {
    let server = NatsServer::start(ServerOptions::default()).await;
    make_streams(&server.url(), 4, 1).await;
    for streams in [1, 2, 16] {
        let options = ConnectOptions::new(server.url(), "executor").streams(count(streams));
        let error = refusal(&options).await;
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
    let World::One { server, .. } = &world else {
        panic!("expected one server");
    };
    let client = server.client().await;
    let change = async |stream: &str, setting: &str, value: Value| {
        let subject = format!("$JS.API.STREAM.INFO.{stream}");
        let answer = client.request(subject, "".into()).await.unwrap();
        let mut info: Value = serde_json::from_slice(&answer.payload).unwrap();
        info["config"][setting] = value;
        let subject = format!("$JS.API.STREAM.UPDATE.{stream}");
        let config = info["config"].to_string();
        let answer = client.request(subject, config.into()).await.unwrap();
        let answer: Value = serde_json::from_slice(&answer.payload).unwrap();
        assert!(answer.get("error").is_none(), "{answer}");
    };
    change("CONTROL_PLANE_00", "max_age", json!(3_600_000_000_000_u64)).await;
    change(
        "CONTROL_PLANE_00",
        "republish",
        json!({ "src": ">", "dest": "events.>" }),
    )
    .await;
    // Only one of the two settings of an older log. On its own, it would make the broker replace a subject's first
    // event with a second one.
    change("CONTROL_PLANE_00", "max_msgs_per_subject", json!(1)).await;
    change(
        "CONTROL_PLANE_CATALOGUE",
        "discard_new_per_subject",
        json!(false),
    )
    .await;
    change("CONTROL_PLANE_TIMERS", "allow_direct", json!(false)).await;

    let options = ConnectOptions::new(server.url(), "executor");
    let error = refusal(&options).await;
    let ConnectError::Settings(differences) = &error else {
        panic!("{error}");
    };
    let named = differences
        .iter()
        .map(|it| (it.stream.as_str(), it.setting.as_str()));
    let named: BTreeSet<_> = named.collect();
    assert_eq!(
        named,
        BTreeSet::from([
            ("CONTROL_PLANE_CATALOGUE", "discard_new_per_subject"),
            ("CONTROL_PLANE_00", "max_age"),
            ("CONTROL_PLANE_00", "max_msgs_per_subject"),
            ("CONTROL_PLANE_00", "republish"),
            ("CONTROL_PLANE_TIMERS", "allow_direct"),
        ])
    );
    let message = error.to_string();
    assert!(
        message.contains("`CONTROL_PLANE_00` has max_age = 3600000000000, expected 0"),
        "{message}"
    );
    let refused = install(&options, InstallOptions::new(count(1))).await;
    assert!(matches!(refused, Err(ConnectError::Settings(_))));
}

async fn settings(client: &async_nats::Client, stream: &str) -> Value {
    let subject = format!("$JS.API.STREAM.INFO.{stream}");
    let answer = client.request(subject, "".into()).await.unwrap();
    let info: Value = serde_json::from_slice(&answer.payload).unwrap();
    info["config"].clone()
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
    let asked = |republish| InstallOptions {
        republish,
        ..InstallOptions::new(count(2))
    };
    let installed = install(&options, asked(Some(true))).await.unwrap();
    assert!(
        LOG.iter()
            .all(|stream| installed.created.contains(&(*stream).to_owned()))
    );
    assert!(installed.changed.is_empty());
    let ours = json!({ "src": "controlPlane.>", "dest": "events.>" });
    for stream in LOG {
        assert_eq!(settings(&client, stream).await["republish"], ours);
    }
    let timers = settings(&client, "CONTROL_PLANE_TIMERS").await;
    assert_eq!(timers["republish"], Value::Null);
    assert!(JetStreamJournal::connect(&options).await.is_ok());
    // The setting is unchanged if the option is omitted or has the same value.
    for same in [None, Some(true)] {
        let again = install(&options, asked(same)).await.unwrap();
        assert_eq!(again, as_it_has_to_be(1));
    }
    let off = install(&options, asked(Some(false))).await.unwrap();
    assert_eq!(off.changed, LOG);
    for stream in LOG {
        assert_eq!(settings(&client, stream).await["republish"], Value::Null);
    }
    assert!(JetStreamJournal::connect(&options).await.is_ok());
    let on = install(&options, asked(Some(true))).await.unwrap();
    assert_eq!(on.changed, LOG);

    // A manual change is detected, whether it turns republishing off or redirects it.
    let mut changed = settings(&client, LOG[1]).await;
    for republish in [
        Value::Null,
        json!({ "src": "controlPlane.>", "dest": "public.>" }),
    ] {
        changed["republish"] = republish;
        let subject = format!("$JS.API.STREAM.UPDATE.{}", LOG[1]);
        let config = changed.to_string();
        let answer = client.request(subject, config.into()).await.unwrap();
        let answer: Value = serde_json::from_slice(&answer.payload).unwrap();
        assert!(answer.get("error").is_none(), "{answer}");
        let ConnectError::Settings(differences) = refusal(&options).await else {
            panic!("expected a settings error");
        };
        let named: Vec<_> = differences
            .iter()
            .map(|it| (it.stream.as_str(), it.setting.as_str()))
            .collect();
        assert_eq!(named, [(LOG[1], "republish")]);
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
    let asked = || InstallOptions::new(count(1));
    install(&options, asked()).await.unwrap();
    for stream in [LOG, ARCHIVE] {
        let mut config = settings(&client, stream).await;
        for (_, setting, older, _) in older.iter().filter(|(of, ..)| *of == stream) {
            config[setting] = older.clone();
        }
        let update = format!("$JS.API.STREAM.UPDATE.{stream}");
        let config = config.to_string().into();
        client.request(update, config).await.unwrap();
    }
    for (stream, setting, older, _) in &older {
        assert_eq!(&settings(&client, stream).await[setting], older);
    }
    assert!(
        !JetStreamJournal::connect(&options)
            .await
            .unwrap()
            .supports_batches()
    );
    let again = install(&options, asked()).await.unwrap();
    assert_eq!(again.changed, [LOG, ARCHIVE]);
    assert!(
        JetStreamJournal::connect(&options)
            .await
            .unwrap()
            .supports_batches()
    );
    for (stream, setting, _, newer) in &older {
        assert_eq!(&settings(&client, stream).await[setting], newer);
    }
    let again = install(&options, asked()).await.unwrap();
    assert_eq!(again, as_it_has_to_be(1));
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
    let mut config = settings(&client, LOG).await;
    let subjects = config["subjects"].as_array_mut().unwrap();
    subjects.retain(|it| !it.as_str().unwrap().contains(".budget."));
    let update = format!("$JS.API.STREAM.UPDATE.{LOG}");
    client
        .request(update, config.to_string().into())
        .await
        .unwrap();
    let options = ConnectOptions {
        streams: count(2),
        ..options
    };
    let stores_budgets = async || {
        JetStreamJournal::connect(&options)
            .await
            .unwrap()
            .stores_budgets()
    };
    assert!(!stores_budgets().await);

    let installed = install(&options, InstallOptions::new(count(2))).await;
    assert_eq!(installed.unwrap().changed, [LOG]);
    assert!(stores_budgets().await);
}
