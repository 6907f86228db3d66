//! Runs one child process, and restarts it when it exits or can no longer store data.

use std::{
    convert::Infallible,
    fs::{self, File},
    future::pending,
    io,
    os::unix::fs::OpenOptionsExt as _,
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use terminal::screen::Screen;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::ChildStdout,
    sync::{Notify, mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{ChildSpec, RunState, Stage, broker_output::BrokerOutput, die_with_parent};
use crate::up::disk::wait_for_space;

/// The initial delay before restarting a child that exited. It doubles after each restart.
const RESTART_DELAY_MIN: Duration = Duration::from_millis(500);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(15);

/// The uptime after which a child's restart delay resets to the minimum.
const BACKOFF_RESET_AFTER: Duration = Duration::from_mins(1);

/// How long a child may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The initial interval between readiness checks.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);

pub(super) struct Supervisor {
    pub screen: Screen,
    pub stop: CancellationToken,
    pub force_stop: CancellationToken,
    pub startup_complete: CancellationToken,
    pub state_sender: watch::Sender<RunState>,
    pub service_exits: Arc<Notify>,
    pub reload_requests: Arc<Notify>,
}

impl Supervisor {
    pub async fn supervise(self, spec: ChildSpec) {
        let mut wait = RESTART_DELAY_MIN;
        let mut down_since = None;
        while !self.stop.is_cancelled() {
            let started_at = Instant::now();
            let log_from = fs::metadata(&spec.log).map_or(0, |log| log.len());
            self.state_sender.send_replace(RunState {
                stage: Stage::Starting,
                log_offset: log_from,
            });
            let Some(end) = self.run(&spec, log_from, &mut down_since).await else {
                return;
            };
            self.state_sender
                .send_modify(|run_state| run_state.stage = Stage::Exited);
            if !self.startup_complete.is_cancelled() {
                return;
            }
            if spec.service.is_some() {
                self.service_exits.notify_one();
            }
            down_since.get_or_insert_with(Instant::now);
            if started_at.elapsed() > BACKOFF_RESET_AFTER {
                wait = RESTART_DELAY_MIN;
            }
            let text = format!(
                "`{}` exited ({end}), restarting in {} ms; see {}",
                spec.name,
                wait.as_millis(),
                spec.log.display()
            );
            self.screen.note("restart", &text);
            let delay = async {
                sleep(wait).await;
                if let Some(store) = &spec.store {
                    wait_for_space(store, self.screen).await;
                }
            };
            if self.stop.run_until_cancelled(delay).await.is_none() {
                return;
            }
            wait = (wait * 2).min(RESTART_DELAY_MAX);
        }
    }

    /// Runs the child once and describes how it ended. Returns `None` if it was stopped.
    async fn run(
        &self,
        spec: &ChildSpec,
        log_from: u64,
        down_since: &mut Option<Instant>,
    ) -> Option<String> {
        let (mut process, mut output) = match spawn(spec) {
            Ok(spawned) => spawned,
            Err(error) => return Some(format!("failed to start: {error}")),
        };
        let pid = process.id();
        let serve = async {
            self.report_when_ready(spec, log_from, down_since).await;
            // Until it is ready, the child may have no handler for the signal.
            self.forward_signals(spec, pid).await
        };
        let end = tokio::select! {
            end = process.wait() => Some(describe_exit(end)),
            never = serve => match never {},
            () = self.restart_needed(spec, output.as_mut()) => {
                // Do not let the broker save its in-memory state after a failed write. It recovers from its files,
                // as after any crash.
                let _ = process.kill().await;
                Some("stopped after a storage failure".to_owned())
            }
            () = self.stop.cancelled() => {
                self.terminate(&mut process).await;
                None
            }
        };
        if let Some(output) = output {
            output.finish().await;
        }
        end
    }

    /// Waits until a broker has had a storage failure and its disk has free space. Until then, it can still serve
    /// reads.
    async fn restart_needed(&self, spec: &ChildSpec, output: Option<&mut BrokerOutput>) {
        let Some(store) = &spec.store else {
            return pending().await;
        };
        let Some(output) = output else {
            return pending().await;
        };
        let failure = output.storage_failure().await;
        let text = format!("`{}` cannot store events: {failure}", spec.name);
        self.screen.note("storage", &text);
        wait_for_space(store, self.screen).await;
    }

    /// Polls the readiness check, and marks the child as ready once the check passes.
    async fn report_when_ready(
        &self,
        spec: &ChildSpec,
        log_from: u64,
        down_since: &mut Option<Instant>,
    ) {
        let mut wait = POLL_INTERVAL_MIN;
        while !spec.readiness.is_ready(&spec.log, log_from).await {
            sleep(wait).await;
            wait = (wait * 2).min(POLL_INTERVAL_MAX);
        }
        self.state_sender
            .send_modify(|run_state| run_state.stage = Stage::Ready);
        if let Some(since) = down_since.take() {
            let name = &spec.name;
            let elapsed = since.elapsed().as_millis();
            let text = format!("`{name}` is ready again, {elapsed} ms after it exited");
            self.screen.note("ready", &text);
        }
    }

    async fn forward_signals(&self, spec: &ChildSpec, pid: Option<u32>) -> Infallible {
        loop {
            tokio::select! {
                () = self.reload_requests.notified() => signal(pid, libc::SIGHUP),
                () = spec.run_requests.notified() => signal(pid, libc::SIGUSR1),
            }
        }
    }

    async fn terminate(&self, process: &mut tokio::process::Child) {
        signal(process.id(), libc::SIGTERM);
        let ended = tokio::select! {
            ended = timeout(STOP_TIMEOUT, process.wait()) => ended.is_ok(),
            () = self.force_stop.cancelled() => false,
        };
        if !ended {
            // This also reaps the process. An error means that it has already exited, which is fine.
            let _ = process.kill().await;
        }
    }
}

fn describe_exit(end: io::Result<ExitStatus>) -> String {
    end.map_or_else(|error| error.to_string(), |status| status.to_string())
}

fn spawn(spec: &ChildSpec) -> io::Result<(tokio::process::Child, Option<BrokerOutput>)> {
    let log = File::options()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(&spec.log)?;
    let stderr = match spec.store {
        Some(_) => Stdio::piped(),
        None => log.try_clone()?.into(),
    };
    let stdout = match spec.reports {
        Some(_) => Stdio::piped(),
        None => log.try_clone()?.into(),
    };
    let mut command = (spec.command)();
    command
        .stdin(spec.lock.acquire().map_or_else(|_| Stdio::null(), Stdio::from))
        .stdout(stdout)
        .stderr(stderr)
        // Use a separate process group, so that Ctrl-C reaches only this process, which stops its children in
        // order.
        .process_group(0)
        .kill_on_drop(true);
    die_with_parent(&mut command);
    let mut process = command.spawn()?;
    if let Some(pid) = process.id() {
        // On a full disk, the child is still useful.
        let _ = spec.lock.record(pid);
    }
    let output = process.stderr.take().map(|it| BrokerOutput::copy(it, log));
    if let Some(stdout) = process.stdout.take()
        && let Some(reports) = &spec.reports
    {
        tokio::spawn(forward_lines(stdout, reports.clone()));
    }
    Ok((process, output))
}

async fn forward_lines(stdout: ChildStdout, reports: mpsc::Sender<String>) {
    let mut lines = BufReader::new(stdout).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        // The receiver stops before the child does.
        let _ = reports.send(line).await;
    }
}

#[expect(unsafe_code, reason = "tokio can only send SIGKILL")]
pub(crate) fn signal(pid: Option<u32>, signal: libc::c_int) {
    let pid = pid.and_then(|pid| libc::pid_t::try_from(pid).ok());
    if let Some(pid) = pid {
        // SAFETY: the function accesses no memory of this process.
        unsafe { libc::kill(pid, signal) };
    }
}
