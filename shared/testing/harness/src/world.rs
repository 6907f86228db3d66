//! A control plane in its own temporary directory, and helpers that run commands against it.

use std::{
    fs,
    os::fd::{FromRawFd as _, OwnedFd},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use serde_json::Value;
use tempfile::TempDir;
use testkit::{
    nats::server_binary,
    process::{Process, binary},
};
use tokio::{
    io::{Interest, unix::AsyncFd},
    time::timeout,
};

use crate::provider;

/// The maximum duration of a graceful shutdown. Each service gets 10 s.
pub const STOP_WITHIN: Duration = Duration::from_secs(30);

/// A running `controlplane up`.
pub struct World {
    // Dropped before the directory it writes to.
    up: Process,
    pub directory: TempDir,
}

/// The output and exit code of a command.
pub struct Answer {
    pub code: i32,
    pub out: String,
    pub err: String,
}

impl World {
    pub async fn up() -> Self {
        Self::up_with(&[]).await
    }

    /// Starts a control plane with a notifier that serves requests but has no destinations.
    pub async fn up_notifying() -> Self {
        let directory = directory();
        let file = directory.path().join("notices.json");
        fs::write(&file, r#"{"destinations": {}}"#).unwrap();
        let options = ["--notices", file.to_str().unwrap()];
        provider::configure(directory.path());
        Self::launch(up_command(directory.path(), &options), directory).await
    }

    /// Starts a control plane that also accepts the tokens of [`provider`].
    pub async fn up_with_provider(options: &[&str]) -> Self {
        let directory = directory();
        provider::configure(directory.path());
        Self::launch(up_command(directory.path(), options), directory).await
    }

    pub async fn up_with(options: &[&str]) -> Self {
        let directory = directory();
        Self::launch(up_command(directory.path(), options), directory).await
    }

    /// Starts a control plane with these environment variables.
    pub async fn up_told(variables: &[(&str, &str)]) -> Self {
        let directory = directory();
        let mut command = up_command(directory.path(), &[]);
        command.envs(variables.iter().copied());
        Self::launch(command, directory).await
    }

    /// Starts a control plane on the existing data in `directory`.
    pub async fn up_in(directory: TempDir) -> Self {
        Self::launch(up_command(directory.path(), &[]), directory).await
    }

    /// Like [`Self::up_in`], with options and environment variables.
    pub async fn up_in_with_env(
        directory: TempDir,
        options: &[&str],
        variables: &[(&str, &str)],
    ) -> Self {
        let mut command = up_command(directory.path(), options);
        command.envs(variables.iter().copied());
        Self::launch(command, directory).await
    }

    async fn launch(command: Command, directory: TempDir) -> Self {
        let up = start(directory.path(), command).await;
        Self { up, directory }
    }

    /// Restarts the control plane with the same directory.
    pub async fn again(&mut self) {
        self.again_with(&[]).await;
    }

    pub async fn again_with(&mut self, options: &[&str]) {
        self.again_with_env(options, &[]).await;
    }

    pub async fn again_with_env(&mut self, options: &[&str], variables: &[(&str, &str)]) {
        let directory = self.directory.path();
        let mut command = up_command(directory, options);
        command.envs(variables.iter().copied());
        self.up = start(directory, command).await;
    }

    /// Kills `up` with SIGKILL and waits until its services have also exited.
    pub async fn kill9(&self) {
        let processes = self.processes();
        let ends: Vec<End> = processes.iter().map(|(pid, _)| End::of(*pid)).collect();
        self.up.kill9().await;
        for end in ends {
            end.wait().await;
        }
    }

    pub fn process(&self) -> &Process {
        &self.up
    }

    pub fn data(&self) -> PathBuf {
        data_in(self.directory.path())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.data().join(name)
    }

    pub fn file(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Runs a command with the context of this control plane.
    pub fn type_in(&self, words: &[&str]) -> Answer {
        let context = self.path("context.json");
        let mut all = vec!["--context", context.to_str().unwrap()];
        all.extend(words);
        type_in(&all)
    }

    /// Runs a command that must succeed, and returns its JSON output.
    #[track_caller]
    pub fn ask(&self, words: &[&str]) -> Value {
        let mut all = vec!["--json"];
        all.extend(words);
        let answer = self.type_in(&all);
        assert_eq!(answer.code, 0, "{words:?}: {}{}", answer.out, answer.err);
        serde_json::from_str(&answer.out).unwrap()
    }

    /// Submits an intent and returns its execution ID.
    #[track_caller]
    pub fn submit(&self, words: &[&str]) -> String {
        let mut all = vec!["intent", "submit"];
        all.extend(words);
        self.ask(&all)["executionId"].as_str().unwrap().to_owned()
    }

    /// Returns the processes of this control plane, identified by its directory.
    pub fn processes(&self) -> Vec<(i32, String)> {
        processes_of(self.directory.path())
    }

    pub fn pid_of(&self, name: &str) -> i32 {
        let found = self.processes();
        let ends = |program: &str| program == name || program.ends_with(&format!("/{name}"));
        let of = found.iter().find(|(_, program)| ends(program));
        of.unwrap_or_else(|| panic!("`{name}` is not running: {found:?}"))
            .0
    }
}

/// Runs a command. It has no context unless its arguments specify one.
pub fn type_in(words: &[&str]) -> Answer {
    let output = Command::new(binary("controlplane"))
        .args(words)
        .env_remove("CONTROL_PLANE_CONTEXT")
        .output()
        .unwrap();
    Answer {
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

pub fn command(words: &[&str]) -> Command {
    let mut command = Command::new(binary("controlplane"));
    command
        .args(words)
        .env("CONTROL_PLANE_NATS_SERVER", server_binary());
    command
}

pub fn directory() -> TempDir {
    tempfile::Builder::new()
        .prefix("control-plane-it-")
        .tempdir()
        .unwrap()
}

pub fn data_in(directory: &Path) -> PathBuf {
    directory.join("data")
}

fn up_command(directory: &Path, options: &[&str]) -> Command {
    let data = data_in(directory);
    let mut words = vec!["up", "--json"];
    if !options.contains(&"--listen") {
        words.extend(["--listen", "0"]);
    }
    // A test must not depend on the time of day.
    if !options
        .iter()
        .any(|it| it.starts_with("--nats-url") || *it == "--erase-at")
    {
        words.extend(["--erase-at", "off"]);
    }
    words.extend(["--data", data.to_str().unwrap()]);
    words.extend(options);
    let mut up = command(&words);
    let providers = directory.join(provider::FILE);
    if providers.exists() {
        up.env("CONTROL_PLANE_IDENTITY_PROVIDERS_FILE", providers);
    }
    up
}

async fn start(directory: &Path, command: Command) -> Process {
    let up = Process::spawn("controlplane up", command, &directory.join("up.log"));
    up.line("\"topic\":\"up\"").await;
    up
}

/// Returns every process whose command line or environment contains the directory, regardless of its parent.
pub fn processes_of(directory: &Path) -> Vec<(i32, String)> {
    let wanted = directory.to_str().unwrap().as_bytes();
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<i32>() else {
            continue;
        };
        let read = |name| fs::read(entry.path().join(name)).unwrap_or_default();
        let (command, environment) = (read("cmdline"), read("environ"));
        let names = |bytes: &[u8]| bytes.windows(wanted.len()).any(|window| window == wanted);
        if names(&command) || names(&environment) {
            let program = command.split(|byte| *byte == 0).next().unwrap_or_default();
            found.push((pid, String::from_utf8_lossy(program).into_owned()));
        }
    }
    found
}

pub fn kill9(pid: i32) {
    let status = Command::new("kill")
        .args(["-9", &pid.to_string()])
        .status()
        .unwrap();
    assert!(status.success());
}

/// A file descriptor that becomes readable when a process exits. The process does not have to be a child of this
/// one.
struct End(AsyncFd<OwnedFd>);

impl End {
    #[expect(
        unsafe_code,
        reason = "the standard library can only wait for this process's own children"
    )]
    fn of(pid: i32) -> Self {
        // SAFETY: the system call takes two integers and returns a descriptor that has no other owner. The
        // descriptor is closed only after it is deregistered.
        let registered = unsafe {
            let number = libc::syscall(libc::SYS_pidfd_open, pid, 0);
            let descriptor = OwnedFd::from_raw_fd(i32::try_from(number).unwrap());
            AsyncFd::register_with_interest(descriptor, Interest::READABLE)
        };
        Self(registered.unwrap())
    }

    async fn wait(self) {
        timeout(STOP_WITHIN, self.0.readable())
            .await
            .expect("the process is still running")
            .unwrap()
            .retain_ready();
    }
}
