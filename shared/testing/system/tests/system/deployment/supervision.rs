//! `up` keeps its processes running, and leaves none behind regardless of how it exits.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt as _, path::Path};

use local::up::directory::Directory;
use testkit::process::Process;

use crate::{
    cli::{HELLO, assert_contains, read_json},
    world::{STOP_WITHIN, World, command, kill9, processes_of, type_in},
};

#[tokio::test]
async fn stopping_leaves_no_processes_and_restarting_keeps_the_keys_and_log() {
    let mut world = World::up().await;
    // The processes are `up` itself, the broker and five services.
    assert_eq!(world.processes().len(), 7, "{:?}", world.processes());
    let id = world.run_hello();
    let kept = [
        "credentials.json",
        "principals.json",
        "keys/development.pem",
        "settings.json",
    ];
    let before = kept.map(|name| world.file(name));

    world.stop().await;
    assert_eq!(world.processes(), []);
    assert!(
        !world.path("context.json").exists(),
        "the context is removed because its addresses are stale"
    );

    world.again().await;
    assert_eq!(kept.map(|name| world.file(name)), before);
    let record = world.ask(&["execution", "get", &id]);
    assert_eq!(record["execution"]["status"], "completed");
    let output = world.process().output().join("\n");
    assert!(
        output.contains("is active"),
        "the policy is not activated again: {output}"
    );
    assert!(output.contains("all streams are up to date"), "{output}");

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
    world.stop().await;
    let strangers = before
        .clone()
        .map(|address| TcpListener::bind(address).unwrap());
    world.again().await;
    let now = addresses(&world);
    assert!(before.iter().all(|before| !now.contains(before)), "{now:?}");
    let output = world.process().output().join("\n");
    for address in &before {
        assert_contains(&output, &format!("address {address} is in use"));
    }
    drop(strangers);
}

/// Returns the addresses of the API and the broker.
fn addresses(world: &World) -> [String; 2] {
    ["/url", "/natsUrl"].map(|field| {
        let url = world.context_field(field);
        url.split_once("//").unwrap().1.to_owned()
    })
}

#[tokio::test]
async fn a_killed_process_is_restarted_at_the_same_address() {
    let world = World::up().await;
    let context = world.file("context.json");
    let hello = ["intent", "submit", "Hello", "--draft", HELLO, "--watch"];
    world.type_in(&hello).exits(0);

    let services = ["intake", "planner", "verifier", "executor", "projector"];
    for killed in [&services[..], &["nats-server"]] {
        for name in killed {
            kill9(world.pid_of(name));
        }
        for name in killed {
            let message = |what: &str| format!("`{name}` {what}");
            world.process().line(&message("exited (signal: 9")).await;
            world.process().line(&message("is ready again")).await;
        }
        let watched = world.type_in(&hello);
        assert_eq!(watched.code, 0, "{killed:?}: {}", watched.err);
    }
    assert_eq!(world.file("context.json"), context);
    let position = world.ask(&["intent", "submit", "Hello", "--draft", HELLO])["position"].clone();
    let position = position.as_str().unwrap();
    let listed = world.ask(&["execution", "list", "--at-least", position]);
    assert_eq!(listed["total"], 4);
    world.stop().await;
    assert_eq!(world.processes(), []);
}

#[tokio::test]
async fn a_hold_is_placed_although_intake_is_restarting() {
    let world = World::up().await;
    kill9(world.pid_of("intake"));
    world.process().line("`intake` exited (signal: 9").await;
    world.type_in(&["hold", "place", "--all"]).exits(0);
    assert_eq!(world.ask(&["hold", "list"])["holds"][0]["scope"], "all");
}

#[tokio::test]
async fn a_data_directory_is_locked_to_one_process_and_private_to_its_owner() {
    let world = World::up().await;
    let data = world.data();
    let words = ["up", "--data", data.to_str().unwrap()];
    let log = world.directory.path().join("second.log");
    let second = Process::spawn("second", command(&words), &log);
    assert_eq!(second.wait(STOP_WITHIN).await.code(), Some(1));
    let holder = format!("another control plane (process {})", world.process().pid());
    second.line(&holder).await;
    // The first control plane keeps running, and its context stays valid.
    world.ask(&["execution", "list"]);

    assert_eq!(mode(&data), 0o700);
    let secret = [
        "context.json",
        "credentials.json",
        "keys/development.pem",
        "broker/nats-server.conf",
        "secrets/executor.password",
    ];
    for name in secret {
        assert_eq!(mode(&world.path(name)), 0o600, "{name}");
    }
    let credentials = read_json(world.path("credentials.json"));
    let token = credentials["admin"]["token"].as_str().unwrap();
    assert!(!world.file("principals.json").contains(token));
    for (pid, _) in processes_of(world.directory.path()) {
        let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let text = String::from_utf8_lossy(&[command, environment].concat()).into_owned();
        assert!(!text.contains(world.file("secrets/executor.password").trim()));
    }
}

#[tokio::test]
async fn the_broker_and_the_services_use_the_same_durability() {
    for (options, durability) in [(&[][..], "process"), (&["--durability", "disk"], "disk")] {
        let world = World::up_with(options).await;
        let hello = ["intent", "submit", "Hello", "--draft", HELLO, "--watch"];
        world.type_in(&hello).exits(0);
        let config = world.file("broker/nats-server.conf");
        let fsyncs = config.contains("sync_interval: always");
        assert_eq!(fsyncs, durability == "disk", "{config}");
        for name in ["intake", "planner", "verifier", "executor", "projector"] {
            let environment = fs::read(format!("/proc/{}/environ", world.pid_of(name))).unwrap();
            let environment = String::from_utf8_lossy(&environment);
            let text = format!("CONTROL_PLANE_DURABILITY={durability}\0");
            assert!(environment.contains(&text), "{name}: {environment}");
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
    let set = |mode| fs::set_permissions(&data, fs::Permissions::from_mode(mode)).unwrap();
    let up = ["up", "--data", data.to_str().unwrap()];
    for (wanted, message) in [(0o755, "contains unrelated files"), (0o777, "chmod go-w")] {
        set(wanted);
        type_in(&up)
            .exits(2)
            .stderr_has(message)
            .stderr_has("`--data`");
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
    let newer = r#"{ "format": 99, "a newer version": "writes other things" }"#;
    fs::write(data.join("settings.json"), newer).unwrap();
    up(&data).exits(1).stderr_has("by a newer version");
    up(&data.join("settings.json/within"))
        .exits(1)
        .stderr_has("specify a writable directory with `--data`");
}

#[test]
fn opening_a_data_directory_removes_only_stale_address_files() {
    let directory = crate::world::directory();
    let data = directory.path();
    fs::set_permissions(data, fs::Permissions::from_mode(0o755)).unwrap();
    drop(Directory::open(data).unwrap());
    assert_eq!(mode(data), 0o700);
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
    let log = world.directory.path().join("other.log");
    let other = Process::spawn("other", command(&words), &log);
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

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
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
        world
            .type_in(&["intent", "submit", "Hello", "--draft", draft, "--watch"])
            .exits(0);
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
    world.replays_without_differences();
    world.stop().await;
    assert!(!link.is_symlink());
}

#[test]
fn a_broker_that_has_outlived_its_parent_is_stopped_before_the_store_is_used() {
    use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
    let files = crate::world::directory();
    let data = files.path().join("data");
    drop(Directory::open(&data).unwrap());
    // Without `prctl`, a child keeps running with its lock.
    let lock = fs::File::create(data.join("run/nats-server.child")).unwrap();
    lock.lock().unwrap();
    let mut command = std::process::Command::new("sleep");
    let mut orphan = command
        .arg("600")
        .stdin(lock)
        .process_group(0)
        .spawn()
        .unwrap();
    drop(command);
    fs::write(
        data.join("run/nats-server.child.pid"),
        orphan.id().to_string(),
    )
    .unwrap();
    let opened = Directory::open(&data).map(drop);
    let _ = std::process::Command::new("kill")
        .arg(orphan.id().to_string())
        .output();
    assert_eq!(orphan.wait().unwrap().signal(), Some(9));
    opened.unwrap();
}

#[tokio::test]
async fn down_stops_up_and_each_child_holds_a_lock_until_then() {
    let world = World::up().await;
    let is_held = || {
        fs::File::open(world.path("run/nats-server.child"))
            .unwrap()
            .try_lock()
            .is_err()
    };
    assert!(is_held());
    assert_eq!(world.ask(&["down"])["wasRunning"], true);
    assert!(!is_held());
    assert!(world.process().wait(STOP_WITHIN).await.success());
    assert_eq!(world.ask(&["down"])["wasRunning"], false);
}

#[test]
fn a_data_directory_is_gone_only_if_it_was_deleted_or_replaced() {
    let files = crate::world::directory();
    let data = files.path().join("data");
    let first = Directory::open(&data).unwrap();
    fs::remove_dir_all(data.join("run")).unwrap();
    assert!(!first.is_gone());
    fs::remove_dir_all(&data).unwrap();
    assert!(first.is_gone());
    let second = Directory::open(&data).unwrap();
    assert!(first.is_gone() && !second.is_gone());
}
