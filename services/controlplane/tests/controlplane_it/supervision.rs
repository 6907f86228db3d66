//! `up` keeps its processes running, and leaves none behind regardless of how it exits.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt as _, path::Path};

use local::up::directory::Directory;
use testkit::process::Process;

use crate::world::{STOP_WITHIN, World, command, kill9, processes_of, type_in};

const HELLO: &str = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;

#[tokio::test]
async fn stopping_leaves_no_processes_and_restarting_keeps_the_keys_and_log() {
    let mut world = World::up().await;
    // The processes are `up` itself, the broker and five services.
    assert_eq!(world.processes().len(), 7, "{:?}", world.processes());
    let id = world.submit(&["Say hello", "--draft", HELLO]);
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 0);
    let kept = [
        "credentials.json",
        "principals.json",
        "keys/development.pem",
        "settings.json",
    ];
    let before = kept.map(|name| world.file(name));

    world.process().interrupt();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    assert_eq!(world.processes(), []);
    assert!(
        !world.path("context.json").exists(),
        "the context is removed because its addresses are stale"
    );

    world.again().await;
    assert_eq!(kept.map(|name| world.file(name)), before);
    let record = world.ask(&["execution", "get", &id]);
    assert_eq!(record["execution"]["status"], "completed");
    let said = world.process().output().join("\n");
    assert!(
        said.contains("is active"),
        "the policy is not activated again: {said}"
    );
    assert!(said.contains("all streams are up to date"), "{said}");

    world.process().term();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    assert_eq!(world.processes(), []);
}

/// Workers and clients reconnect to the addresses that they know, so `up` keeps its addresses if
/// they are free.
#[tokio::test]
async fn a_restart_reuses_the_previous_addresses_unless_they_are_in_use() {
    let mut world = World::up().await;
    let before = addresses(&world);
    // A killed `up` leaves no process behind.
    world.kill9().await;
    world.again().await;
    assert_eq!(addresses(&world), before);
    world.process().interrupt();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    let strangers = before
        .clone()
        .map(|address| TcpListener::bind(address).unwrap());
    world.again().await;
    let now = addresses(&world);
    assert!(before.iter().all(|before| !now.contains(before)), "{now:?}");
    let said = world.process().output().join("\n");
    for address in &before {
        assert!(
            said.contains(&format!("address {address} is in use")),
            "{said}"
        );
    }
    drop(strangers);
}

/// Returns the addresses of the API and the broker.
fn addresses(world: &World) -> [String; 2] {
    let context: serde_json::Value = serde_json::from_str(&world.file("context.json")).unwrap();
    ["url", "natsUrl"].map(|name| {
        let url = context[name].as_str().unwrap();
        url.split_once("//").unwrap().1.to_owned()
    })
}

#[tokio::test]
async fn a_killed_process_is_restarted_at_the_same_address() {
    let world = World::up().await;
    let context = world.file("context.json");
    let hello = ["intent", "submit", "Hello", "--draft", HELLO, "--watch"];
    assert_eq!(world.type_in(&hello).code, 0);

    let services = ["intake", "planner", "verifier", "executor", "projector"];
    for killed in [&services[..], &["nats-server"]] {
        for name in killed {
            kill9(world.pid_of(name));
        }
        for name in killed {
            let said = |what: &str| format!("`{name}` {what}");
            world.process().line(&said("exited (signal: 9")).await;
            world.process().line(&said("is ready again")).await;
        }
        let watched = world.type_in(&hello);
        assert_eq!(watched.code, 0, "{killed:?}: {}", watched.err);
    }
    assert_eq!(world.file("context.json"), context);
    let position = world.ask(&["intent", "submit", "Hello", "--draft", HELLO])["position"].clone();
    let position = position.as_str().unwrap();
    let listed = world.ask(&["execution", "list", "--at-least", position]);
    assert_eq!(listed["total"], 4);
    world.process().interrupt();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    assert_eq!(world.processes(), []);
}

#[tokio::test]
async fn a_data_directory_is_locked_to_one_process_and_private_to_its_owner() {
    let world = World::up().await;
    let data = world.data();
    let words = ["up", "--data", data.to_str().unwrap()];
    let second = Process::spawn(
        "second",
        command(&words),
        &world.directory.path().join("second.log"),
    );
    assert_eq!(second.wait(STOP_WITHIN).await.code(), Some(1));
    let holder = format!("another control plane (process {})", world.process().pid());
    second.line(&holder).await;
    // The first control plane keeps running, and its context stays valid.
    world.ask(&["execution", "list"]);

    let mode = |name: &str| fs::metadata(world.path(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!(
        fs::metadata(&data).unwrap().permissions().mode() & 0o777,
        0o700
    );
    let secret = [
        "context.json",
        "credentials.json",
        "keys/development.pem",
        "broker/nats-server.conf",
        "secrets/executor.password",
    ];
    for name in secret {
        assert_eq!(mode(name), 0o600, "{name}");
    }
    assert!(
        !world
            .file("principals.json")
            .contains(token(&world).as_str())
    );
    for (pid, _) in processes_of(world.directory.path()) {
        let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let told = String::from_utf8_lossy(&[command, environment].concat()).into_owned();
        assert!(!told.contains(world.file("secrets/executor.password").trim()));
    }
}

#[tokio::test]
async fn the_broker_and_the_services_use_the_same_durability() {
    for (options, durability) in [(&[][..], "process"), (&["--durability", "disk"], "disk")] {
        let world = World::up_with(options).await;
        let hello = ["intent", "submit", "Hello", "--draft", HELLO, "--watch"];
        assert_eq!(world.type_in(&hello).code, 0);
        let config = world.file("broker/nats-server.conf");
        let fsyncs = config.contains("sync_interval: always");
        assert_eq!(fsyncs, durability == "disk", "{config}");
        for name in ["intake", "planner", "verifier", "executor", "projector"] {
            let environment = fs::read(format!("/proc/{}/environ", world.pid_of(name))).unwrap();
            let environment = String::from_utf8_lossy(&environment);
            let told = format!("CONTROL_PLANE_DURABILITY={durability}\0");
            assert!(environment.contains(&told), "{name}: {environment}");
        }
        world.kill9().await;
    }
}

#[test]
fn a_directory_with_unrelated_files_is_rejected_and_left_unchanged() {
    let directory = crate::world::directory();
    let data = directory.path().join("project");
    let files = [
        "run/build.sh",
        "logs/old.log",
        ".gitignore",
        "lock",
        "settings.json",
    ];
    for name in files {
        let file = data.join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "{}").unwrap();
    }
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let set = |mode| fs::set_permissions(&data, fs::Permissions::from_mode(mode)).unwrap();
    let up = ["up", "--data", data.to_str().unwrap()];
    for (wanted, said) in [(0o755, "contains unrelated files"), (0o777, "chmod go-w")] {
        set(wanted);
        let refused = type_in(&up);
        assert_eq!(refused.code, 2, "{}{}", refused.out, refused.err);
        assert!(refused.err.contains(said), "{}", refused.err);
        assert!(refused.err.contains("`--data`"), "{}", refused.err);
        assert_eq!(mode(&data), wanted);
        for name in files {
            assert_eq!(fs::read_to_string(data.join(name)).unwrap(), "{}", "{name}");
        }
        assert_eq!(fs::read_dir(&data).unwrap().count(), files.len());
    }
}

#[test]
fn an_unusable_directory_is_reported_with_a_fix() {
    let directory = crate::world::directory();
    let up = |data: &Path| type_in(&["up", "--data", data.to_str().unwrap()]);
    let data = directory.path().join("data");
    drop(Directory::open(&data).unwrap());
    let newer = r#"{ "format": 2, "a newer version": "writes other things" }"#;
    fs::write(data.join("settings.json"), newer).unwrap();
    let refused = up(&data);
    assert_eq!(refused.code, 1);
    assert!(
        refused.err.contains("by a newer version"),
        "{}",
        refused.err
    );
    let refused = up(&data.join("settings.json/within"));
    assert_eq!(refused.code, 1);
    assert!(
        refused
            .err
            .contains("specify a writable directory with `--data`"),
        "{}",
        refused.err
    );
}

#[test]
fn opening_a_data_directory_removes_only_stale_address_files() {
    let directory = crate::world::directory();
    let data = directory.path();
    fs::set_permissions(data, fs::Permissions::from_mode(0o755)).unwrap();
    drop(Directory::open(data).unwrap());
    let mode = fs::metadata(data).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode, 0o700);
    for name in [
        "run/intake.address",
        "run/nats-server_1.ports",
        "run/note",
        ".gitignore",
    ] {
        fs::write(data.join(name), "mine").unwrap();
    }
    // The directory belongs to a control plane even if startup was interrupted before the settings were written.
    drop(Directory::open(data).unwrap());
    let left = fs::read_dir(data.join("run")).unwrap();
    let left: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["note"]);
    assert_eq!(fs::read_to_string(data.join(".gitignore")).unwrap(), "mine");
}

#[tokio::test]
async fn settings_fixed_at_the_first_start_cannot_change() {
    let world = World::up_with(&["--streams", "4"]).await;
    world.process().interrupt();
    world.process().wait(STOP_WITHIN).await;
    let data = world.data();
    let words = ["up", "--data", data.to_str().unwrap(), "--streams", "2"];
    let other = Process::spawn(
        "other",
        command(&words),
        &world.directory.path().join("other.log"),
    );
    assert_eq!(other.wait(STOP_WITHIN).await.code(), Some(2));
    other.line("--streams 4").await;
}

#[tokio::test]
async fn the_suggested_command_works_when_the_path_contains_spaces() {
    let directory = crate::world::directory();
    let data = directory.path().join("my data");
    let words = ["up", "--listen", "0", "--data", data.to_str().unwrap()];
    let up = Process::spawn("up", command(&words), &directory.path().join("up.log"));
    let submit = up.line("intent submit").await;
    let typed = std::process::Command::new("sh")
        .args(["-c", &submit])
        .output()
        .unwrap();
    assert!(typed.status.success(), "{submit}: {typed:?}");
    up.interrupt();
    assert!(up.wait(STOP_WITHIN).await.success());
}

fn token(world: &World) -> String {
    let credentials: serde_json::Value =
        serde_json::from_str(&world.file("credentials.json")).unwrap();
    credentials["admin"]["token"].as_str().unwrap().to_owned()
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn batches_are_staged_in_memory_after_every_start_but_work_without_it() {
    let world = World::up_with(&["--durability", "disk"]).await;
    let link = world.path("broker/data/jetstream/CONTROL_PLANE/streams/CONTROL_PLANE_00/batches");
    // The skipped steps produce enough events at once to form a batch.
    let draft = r#"{"steps":[{"id":"each","uses":"core.echo/echo","with":{},
        "forEach":[1,2,3,4,5,6,7,8,9],"when":"item > 9"}]}"#;
    let completes = || {
        let watched = world.type_in(&["intent", "submit", "Hello", "--draft", draft, "--watch"]);
        assert_eq!(watched.code, 0, "{}", watched.err);
    };

    kill9(world.pid_of("nats-server"));
    world.process().line("`nats-server` is ready again").await;
    completes();
    let memory = fs::canonicalize(&link).unwrap();
    assert!(memory.starts_with("/dev/shm"), "{}", memory.display());
    let used = || fs::metadata(&memory).unwrap().modified().unwrap();
    let before = used();
    completes();
    assert!(used() > before, "no batch was staged");

    fs::remove_dir_all(&memory).unwrap();
    completes();
    assert_eq!(world.type_in(&["replay", "--all"]).code, 0);
    world.process().interrupt();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    assert!(!link.is_symlink());
}
