//! `service`: a service behaves the same whether it is run through the CLI or as its own binary.

use std::{os::unix::process::CommandExt as _, process::Command, time::Duration};

use contracts::event::Service;
use testkit::{
    nats::{NatsServer, ServerOptions},
    process::{Process, binary},
};

use crate::{
    cli::{HELLO, run},
    world::{STOP_WITHIN, World, directory, type_in},
};

/// Runs a program and returns its exit code and output.
fn answer(program: &str, before: &[&str], words: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(binary(program));
    // A service without a broker exits immediately.
    command.env("CONTROL_PLANE_NATS_URL", "none://");
    let answer = run(command.args(before).args(words));
    (answer.code, answer.out, answer.err)
}

#[test]
fn a_service_subcommand_behaves_like_the_standalone_binary() {
    for service in Service::ALL {
        let name = service.as_str();
        for words in [&["--help"][..], &["--port", "8080"], &["now"]] {
            let alone = answer(name, &[], words);
            let within = answer("controlplane", &["service", name], words);
            assert_eq!(within, alone, "{name} {words:?}");
        }
        let (_, alone, _) = answer(name, &[], &["-V"]);
        assert_eq!(alone, format!("{name} {}\n", env!("CARGO_PKG_VERSION")));
        let (_, within, _) = answer("controlplane", &["service", name], &["-V"]);
        let (_, command, _) = answer("controlplane", &[], &["-V"]);
        assert_eq!(within, command.replace("controlplane", name));
        let (alone, _, _) = answer(name, &[], &[]);
        let (within, _, stderr) = answer("controlplane", &["service", name], &[]);
        assert_eq!((alone, within), (1, 1), "{stderr}");
        assert!(stderr.contains(&format!("{name} is exiting")), "{stderr}");
    }
}

#[tokio::test]
async fn a_service_runs_until_it_is_terminated() {
    let server = NatsServer::start(ServerOptions::default()).await;
    type_in(&["install", "--nats-url", &server.url()]).exits(0);
    let directory = directory();
    let service = |name: &str, mut command: Command| {
        command
            .env("CONTROL_PLANE_NATS_URL", server.url())
            .env("CONTROL_PLANE_LISTEN", "127.0.0.1:0");
        Process::spawn(name, command, &directory.path().join(name))
    };
    let mut typed = Command::new(binary("controlplane"));
    typed.args(["service", "planner"]);
    // A link to the CLI that is named after a service runs that service.
    let mut linked = Command::new(binary("controlplane"));
    linked.arg0("/usr/bin/planner");
    for (name, command) in [("typed", typed), ("linked", linked)] {
        let planner = service(name, command);
        planner.line("running").await;
        let comm = std::fs::read_to_string(format!("/proc/{}/comm", planner.pid())).unwrap();
        assert_eq!(comm, "planner\n");
        planner.term();
        let status = planner.wait(STOP_WITHIN + Duration::from_secs(1)).await;
        assert!(status.success());
    }
}

/// The services embedded in the CLI are built with the same features as their standalone binaries.
#[tokio::test]
async fn an_embedded_service_aborts_at_a_failpoint() {
    let directory = directory();
    let mark = directory.path().join("reached");
    let world = World::up_told(&[
        ("CONTROL_PLANE_FAILPOINT", "after-started-stored"),
        ("CONTROL_PLANE_FAILPOINT_FILE", mark.to_str().unwrap()),
    ])
    .await;
    let id = world.submit(&["Say hello", "--draft", HELLO]);
    world.process().line("`executor` exited (signal: 6").await;
    world.watch(&id).exits(0);
}
