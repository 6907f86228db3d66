//! Supervises child processes: restarts them when they exit, and ensures that they never outlive this process.

mod broker_output;
mod reloader;
mod supervisor;

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::event::Service;
use terminal::screen::Screen;
use tokio::{
    process::Command,
    sync::{Notify, mpsc, watch},
    task::JoinHandle,
    time::sleep,
};
use tokio_util::sync::CancellationToken;

pub use self::reloader::Reloader;
use self::supervisor::Supervisor;
pub(crate) use self::supervisor::signal;
use super::{
    directory::{Directory, orphans::ChildLock},
    readiness::{ReadinessCheck, log_since},
};

/// Returns the path of this executable. On Linux, it refers to the running binary even if a newer version has
/// replaced it on disk.
pub fn current_executable() -> anyhow::Result<PathBuf> {
    let running = Path::new("/proc/self/exe");
    if cfg!(target_os = "linux") && running.exists() {
        return Ok(running.to_owned());
    }
    // A sandboxed process may not have `/proc`.
    let argv0 = || env::args_os().next().map(PathBuf::from);
    let program = env::current_exe().ok().or_else(argv0);
    program.context("cannot determine the path of this executable")
}

/// How long a child may take to become ready. A broker must load its streams first, and the machine may be busy,
/// for example with a build.
const READY_TIMEOUT: Duration = Duration::from_mins(2);

/// The delay before reporting that a child is still not ready.
const SLOW_START_WARNING_AFTER: Duration = Duration::from_secs(10);

/// How much of a child's log is shown if it fails to start.
const TAIL_BYTES: u64 = 4096;
const TAIL_LINES: usize = 12;

/// The command that starts a child, and its readiness check.
pub struct ChildSpec {
    pub name: String,
    pub log: PathBuf,
    pub lock: ChildLock,
    /// Builds the command. Called before each start, so that a restarted child can reuse the address of its
    /// previous run.
    pub command: Box<dyn Fn() -> Command + Send + Sync>,
    pub readiness: ReadinessCheck,
    /// The directory in which the child stores its data, if it is a broker. The child is then restarted after a
    /// storage failure, and is started only when the disk has free space.
    pub store: Option<PathBuf>,
    /// The service that the child runs, if it is one.
    pub service: Option<Service>,
    /// Receives the lines of the child's standard output, instead of its log.
    pub reports: Option<mpsc::Sender<String>>,
    /// Each notification sends SIGUSR1 to the child, as soon as it is ready.
    pub run_requests: Arc<Notify>,
}

impl ChildSpec {
    /// Describes a child that logs to a file in `directory`.
    pub fn new(
        directory: &Directory,
        name: &str,
        readiness: ReadinessCheck,
        command: impl Fn() -> Command + Send + Sync + 'static,
    ) -> Self {
        Self {
            name: name.to_owned(),
            log: directory.log(name),
            lock: ChildLock::new(&directory.run(), name),
            command: Box::new(command),
            readiness,
            store: None,
            service: None,
            reports: None,
            run_requests: Arc::default(),
        }
    }
}

/// A supervised child.
pub struct Child {
    name: String,
    log: PathBuf,
    screen: Screen,
    state: watch::Receiver<RunState>,
    stop: CancellationToken,
    task: JoinHandle<()>,
    reload_requests: Arc<Notify>,
}

/// The state of a child's current or most recent run.
#[derive(Debug, Clone, Copy)]
struct RunState {
    stage: Stage,
    /// The length of the log file when this run started.
    log_offset: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Starting,
    Ready,
    Exited,
}

/// All supervised child processes. Brokers are tracked separately because they start first and stop last.
pub struct Children {
    screen: Screen,
    force_stop: CancellationToken,
    /// Cancelled once startup is complete. Until then, a child that exits is not restarted, so that its error is
    /// reported.
    startup_complete: CancellationToken,
    brokers: Vec<Child>,
    others: Vec<Child>,
    /// In-process tasks. They stop before the children that they depend on.
    tasks: Vec<JoinHandle<()>>,
    stop_tasks: CancellationToken,
    service_exits: Arc<Notify>,
}

impl Children {
    pub fn new(screen: Screen, force_token: CancellationToken) -> Self {
        Self {
            screen,
            force_stop: force_token,
            startup_complete: CancellationToken::new(),
            brokers: Vec::new(),
            others: Vec::new(),
            tasks: Vec::new(),
            service_exits: Arc::default(),
            stop_tasks: CancellationToken::new(),
        }
    }

    /// Returns an empty group that is stopped separately, but forced to stop by the same signal.
    #[must_use]
    pub fn new_group(&self) -> Self {
        Self::new(self.screen, self.force_stop.clone())
    }

    pub fn screen(&self) -> Screen {
        self.screen
    }

    pub fn is_empty(&self) -> bool {
        self.brokers.is_empty() && self.others.is_empty()
    }

    pub fn start_broker(&mut self, spec: ChildSpec) -> &Child {
        let child = self.start(spec);
        self.brokers.push_mut(child)
    }

    /// Stops supervising the broker that was started last.
    pub async fn remove_last_broker(&mut self) {
        if let Some(child) = self.brokers.pop() {
            child.stop.cancel();
            let _ = child.task.await;
        }
    }

    pub fn start_other(&mut self, spec: ChildSpec) -> &Child {
        let child = self.start(spec);
        self.others.push_mut(child)
    }

    /// Starts a task that finishes before any child is stopped.
    pub fn start_task<F>(&mut self, task: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.push(tokio::spawn(task(self.stop_tasks.clone())));
    }

    pub fn brokers(&self) -> &[Child] {
        &self.brokers
    }

    pub fn others(&self) -> &[Child] {
        &self.others
    }

    /// Waits until a service has exited unexpectedly since the previous call.
    pub(super) async fn next_service_exit(&self) {
        self.service_exits.notified().await;
    }

    /// Enables automatic restarts. Fails if a child has already exited.
    pub fn enable_restarts(&self) -> Result<(), Failure> {
        self.startup_complete.cancel();
        let ended = |child: &&Child| child.state.borrow().stage == Stage::Exited;
        match self.brokers.iter().chain(&self.others).find(ended) {
            None => Ok(()),
            Some(child) => Err(child.failure("exited")),
        }
    }

    pub async fn stop(self) {
        self.stop_tasks.cancel();
        for task in self.tasks {
            let _ = task.await;
        }
        for children in [self.others, self.brokers] {
            for child in &children {
                child.stop.cancel();
            }
            for child in children {
                let _ = child.task.await;
            }
        }
    }

    fn start(&self, spec: ChildSpec) -> Child {
        let (sender, run_state) = watch::channel(RunState {
            stage: Stage::Starting,
            log_offset: 0,
        });
        let stop = CancellationToken::new();
        let reload_requests = Arc::new(Notify::new());
        let watcher = Supervisor {
            screen: self.screen,
            stop: stop.clone(),
            force_stop: self.force_stop.clone(),
            startup_complete: self.startup_complete.clone(),
            service_exits: Arc::clone(&self.service_exits),
            state_sender: sender,
            reload_requests: Arc::clone(&reload_requests),
        };
        Child {
            name: spec.name.clone(),
            log: spec.log.clone(),
            screen: self.screen,
            state: run_state,
            stop,
            task: tokio::spawn(watcher.supervise(spec)),
            reload_requests,
        }
    }
}

impl Child {
    /// Returns the token that stops this child permanently.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    pub fn reloader(&self) -> Reloader {
        Reloader {
            requests: Arc::clone(&self.reload_requests),
            log: self.log.clone(),
        }
    }

    pub fn watch_restarts(&self) -> RestartWatcher {
        let mut run_state = self.state.clone();
        run_state.mark_unchanged();
        RestartWatcher(run_state)
    }

    /// Waits until the child is ready. Fails if the child exits first or the wait times out.
    pub async fn ready(&self) -> Result<(), Failure> {
        let mut run_state = self.state.clone();
        let reason = tokio::select! {
            run_state = run_state.wait_for(|run_state| run_state.stage != Stage::Starting) => match run_state {
                Ok(run_state) if run_state.stage == Stage::Ready => return Ok(()),
                Ok(_) | Err(_) => "exited before it was ready".to_owned(),
            },
            () = self.startup_timeout() => format!("was not ready after {} s", READY_TIMEOUT.as_secs()),
        };
        Err(self.failure(&reason))
    }

    async fn startup_timeout(&self) {
        sleep(SLOW_START_WARNING_AFTER).await;
        let name = &self.name;
        let log = self.log.display();
        let text = format!("for `{name}` to be ready; see {log}");
        self.screen.note("waiting", &text);
        sleep(READY_TIMEOUT.saturating_sub(SLOW_START_WARNING_AFTER)).await;
    }

    fn failure(&self, reason: &str) -> Failure {
        let log_from = self.state.borrow().log_offset;
        let name = &self.name;
        let log = self.log.display();
        let tail = tail(&self.log, log_from);
        Failure::Unsuccessful(format!("`{name}` {reason}; last lines of {log}:\n{tail}"))
    }
}

/// A watcher for a child's restarts.
pub struct RestartWatcher(watch::Receiver<RunState>);

impl RestartWatcher {
    /// Waits until the child is ready again. Returns `false` if it will not be restarted.
    pub async fn next(&mut self) -> bool {
        let is_ready = |state: &RunState| state.stage == Stage::Ready;
        self.0.changed().await.is_ok() && self.0.wait_for(is_ready).await.is_ok()
    }
}

/// Makes the kernel kill the child when this process dies, so that `kill -9` leaves no orphans. Works only on
/// Linux. The signal is sent when the thread that spawned the child exits, which is why `main` uses a
/// single-threaded runtime.
#[expect(unsafe_code, reason = "the death signal is set between fork and exec")]
pub fn die_with_parent(command: &mut Command) {
    #[cfg(target_os = "linux")]
    {
        let parent = std::process::id();
        // SAFETY: prctl and getppid are async-signal-safe and touch no memory of the parent.
        unsafe {
            command.pre_exec(move || {
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                // The parent may have died before the `prctl` call.
                if u32::try_from(libc::getppid()) == Ok(parent) {
                    Ok(())
                } else {
                    Err(io::Error::other("the parent process has exited"))
                }
            });
        }
    }
    #[cfg(not(target_os = "linux"))]
    let _ = command;
}

/// Returns the last lines that a child logged in its current run.
fn tail(log: &Path, log_from: u64) -> String {
    let length = fs::metadata(log).map_or(0, |log| log.len());
    let from = log_from.max(length.saturating_sub(TAIL_BYTES));
    let text = log_since(log, from).unwrap_or_else(|error| error.to_string());
    let lines: Vec<&str> = text.lines().collect();
    let from = lines.len().saturating_sub(TAIL_LINES);
    lines.get(from..).unwrap_or_default().join("\n")
}
