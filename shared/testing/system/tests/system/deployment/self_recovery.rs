//! Recovery from exhausted resources without an operator.
#![cfg(target_os = "linux")]

use std::{
    fs,
    io::Write as _,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use contracts::problem::Code;
use testkit::{
    http::{self, Response},
    nats::server_binary,
    process::{Process, binary},
    time::within,
};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};

use crate::{
    cli::{HELLO, assert_contains, read_json, run},
    world::{Answer, STOP_WITHIN, World, data_in, directory, kill9, processes_of, type_in},
};

const SUBMIT: [&str; 6] = ["intent", "submit", "Hello", "--draft", HELLO, "--watch"];

/// Polls a state that has no notification.
pub async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    within(60, what, polling).await;
}

/// Changes a soft resource limit of a running process.
fn set_limit(pid: i32, limit: &str) {
    run(Command::new("prlimit").args(["--pid", &pid.to_string(), limit])).exits(0);
}

fn api_address(context: &Path) -> SocketAddr {
    let context = read_json(context);
    let url = context["url"].as_str().unwrap();
    url.trim_start_matches("http://").parse().unwrap()
}

/// Starts `up` through a shell script, which receives the data directory's parent as `$0` and the command as `$@`.
fn spawn_up(shell: &[&str], script: &str, parent: &Path, log: &Path) -> Process {
    let mut command = Command::new(shell[0]);
    command
        .args(&shell[1..])
        .args(["-c", script])
        .args([parent, &binary("controlplane")])
        .args(["up", "--json", "--listen", "0", "--data"])
        .arg(data_in(parent))
        .env("CONTROL_PLANE_NATS_SERVER", server_binary());
    Process::spawn("controlplane up", command, log)
}

/// A control plane on a small disk that is mounted only for its own processes.
struct SmallDisk {
    up: Process,
    /// The disk's path for the test's process.
    disk: PathBuf,
    context: PathBuf,
}

impl SmallDisk {
    /// Returns `None` if this machine does not allow private mounts.
    async fn up(root: &Path) -> Option<Self> {
        let unshare = ["unshare", "--mount", "--map-root-user", "sh"];
        let mount = r#"mount -t tmpfs -o size=128m tmpfs "$0""#;
        let disk = root.join("disk");
        fs::create_dir(&disk).unwrap();
        let mut trial = Command::new(unshare[0]);
        trial.args(&unshare[1..]).args(["-c", mount]).arg(&disk);
        trial.output().ok().filter(|it| it.status.success())?;
        let script = format!(r#"{mount} && exec "$@""#);
        let up = spawn_up(&unshare, &script, &disk, &root.join("up.log"));
        up.line("\"topic\":\"up\"").await;
        let visible = PathBuf::from(format!("/proc/{}/root{}", up.pid(), disk.display()));
        // The context refers to these files by their path in the other namespace.
        let mut copy = Command::new("cp");
        run(copy.arg("-r").arg(data_in(&visible)).arg(&disk)).exits(0);
        Some(Self {
            up,
            disk: visible,
            context: data_in(&disk).join("context.json"),
        })
    }

    fn fill(&self) {
        let mut file = fs::File::create(self.disk.join("filler")).unwrap();
        let block = vec![1; 1 << 16];
        while file.write_all(&block).is_ok() {}
    }

    fn free(&self) {
        fs::remove_file(self.disk.join("filler")).unwrap();
    }

    fn type_in(&self, words: &[&str]) -> Answer {
        type_in(&[&["--context", self.context.to_str().unwrap()], words].concat())
    }
}

#[tokio::test]
async fn a_full_disk_is_reported_and_work_resumes_once_it_is_freed() {
    let root = directory();
    let Some(plane) = SmallDisk::up(root.path()).await else {
        // The next test covers the restart without a mount.
        eprintln!("skipped: this machine does not allow `unshare --mount`");
        return;
    };
    plane.type_in(&SUBMIT).exits(0);
    plane.fill();
    // The event is larger than the space that remains in the last block of a file.
    let draft = HELLO.replace("{}", &format!(r#"{{"a":"{}"}}"#, "x".repeat(70_000)));
    let mut command = Command::new(binary("controlplane"));
    command.arg("--context").arg(&plane.context);
    command.args(["intent", "submit", "Large", "--draft", &draft]);
    let _submit = Process::spawn("submit", command, &root.path().join("submit.log"));
    plane.up.line("the broker will restart automatically").await;

    let remedy = "and then restart nats-server";
    let api = api_address(&plane.context);
    let names_remedy = async || {
        let readiness = http::get(api, "/readyz").await;
        readiness.status == 503 && readiness.body.to_string().contains(remedy)
    };
    until("`/readyz` to name the remedy", names_remedy).await;
    let doctor = plane.type_in(&["doctor"]);
    doctor
        .exits(1)
        .stdout_has_all(&["no space left on device", remedy]);
    let mut second = Command::new("nsenter");
    second.args([
        "--target",
        &plane.up.pid().to_string(),
        "--user",
        "--mount",
        "--preserve-credentials",
    ]);
    second
        .arg(binary("controlplane"))
        .args(["up", "--listen", "0", "--data"]);
    run(second.arg(root.path().join("disk/second")))
        .exits(1)
        .stderr_has("is full (0 MiB free, 16 MiB required): free up space");

    plane.free();
    plane.up.line("`nats-server` is ready again").await;
    until("readiness", async || {
        http::get(api, "/readyz").await.status == 200
    })
    .await;
    plane.type_in(&SUBMIT).exits(0);
    plane.type_in(&["replay", "--all"]).exits(0);
    plane.up.kill9().await;
}

#[tokio::test]
async fn a_broker_is_restarted_after_a_partial_write_and_keeps_its_events() {
    let world = World::up().await;
    let before = world.run_hello();
    let block =
        world.path("broker/data/jetstream/CONTROL_PLANE/streams/CONTROL_PLANE_00/msgs/1.blk");
    let bytes_max = fs::metadata(block).unwrap().len() + 100;
    set_limit(
        world.pid_of("nats-server"),
        &format!("--fsize={bytes_max}:"),
    );
    let _submit = world.spawn("submit", &SUBMIT);
    world.process().line("file too large").await;
    world.process().line("`nats-server` is ready again").await;
    world.type_in(&SUBMIT).exits(0);
    let record = world.ask(&["execution", "get", &before]);
    assert_eq!(record["execution"]["status"], "completed");
    world.replays_without_differences();
    assert_contains(&world.file("logs/nats-server.log"), "file too large");
    world.kill9().await;
}

#[tokio::test]
async fn a_killed_up_leaves_nothing_in_shared_memory() {
    let mut world = World::up_with(&["--durability", "disk"]).await;
    let staging = |world: &World| fs::canonicalize(world.path("run/staging")).unwrap();
    let first = staging(&world);
    assert!(first.starts_with("/dev/shm"), "{}", first.display());
    // If the cleanup process is killed too, the next start removes the directory.
    for (pid, _) in processes_of(&first) {
        kill9(pid);
    }
    world.kill9().await;
    assert!(first.exists());
    world.again().await;
    assert!(!first.exists());

    let second = staging(&world);
    fs::write(second.join("batch"), "unfinished").unwrap();
    world.kill9().await;
    until("the cleanup", async || !second.exists()).await;
}

/// Opens connections that each have an unfinished request.
async fn occupy(address: SocketAddr, count: usize) -> Vec<TcpStream> {
    let mut streams = Vec::new();
    for _ in 0..count {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /").await.unwrap();
        streams.push(stream);
    }
    streams
}

/// Checks that a server whose connections are all in use rejects requests, still serves probes, and recovers.
async fn rejects_and_recovers(address: SocketAddr, connections: usize, limit: &str) {
    let request = async || -> Response {
        http::post(address, "/v1/intent.submit", &[], &vec![b' '; 200_000]).await
    };
    let mut occupied = occupy(address, connections).await;
    // An earlier connection may close only now, and free a slot.
    let filling = async {
        loop {
            let response = request().await;
            if response.status == 503 {
                return response;
            }
            response.is(Code::Unauthenticated);
            occupied.extend(occupy(address, 4).await);
        }
    };
    let rejected = within(60, "a rejection", filling).await;
    rejected.is(Code::ServiceUnavailable).mentions(limit);
    assert_eq!(rejected.header("retry-after"), Some("1"));
    assert_eq!(http::get(address, "/healthz").await.status, 200);
    drop(occupied);
    until("a free slot", async || {
        http::get(address, "/v1/me").await.status != 503
    })
    .await;
}

#[tokio::test]
async fn connections_beyond_a_limit_are_rejected_with_that_limit() {
    let root = directory();
    let script = r#"ulimit -n 192 && exec "$@""#;
    let up = spawn_up(&["sh"], script, root.path(), &root.path().join("up.log"));
    up.line("\"topic\":\"up\"").await;
    let data = data_in(root.path());
    let gateway = api_address(&data.join("context.json"));
    let intake = fs::read_to_string(data.join("run/intake.address")).unwrap();
    let intake: SocketAddr = intake.parse().unwrap();

    // There are more stalled connections than the slots for regular and excess connections together.
    let limit =
        "limit of 32 concurrent connections, which results from its limit of 192 open files";
    rejects_and_recovers(gateway, 60, limit).await;
    rejects_and_recovers(intake, 150, "limit of 128 concurrent connections").await;

    // Descriptors run out before the connection limit is reached.
    let processes = processes_of(root.path());
    let (pid, _) = processes.iter().find(|(_, name)| name == "intake").unwrap();
    set_limit(*pid, "--nofile=48:");
    rejects_and_recovers(intake, 50, "open files (`ulimit -n`)").await;

    for headers in [
        format!("x: {}\r\n", "x".repeat(1_000_000)),
        "x: x\r\n".repeat(101),
    ] {
        let head = format!("GET /v1/me HTTP/1.1\r\n{headers}\r\n");
        let response = String::from_utf8(http::exchange(gateway, &head, b"").await).unwrap();
        assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
        assert_contains(&response, "65536 bytes or 100 headers");
    }
    up.interrupt();
    assert!(up.wait(STOP_WITHIN).await.success());
}
