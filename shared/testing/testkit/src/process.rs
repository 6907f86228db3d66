//! A child process under test.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, Write as _},
    net::SocketAddr,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError, mpsc},
    thread,
    time::Duration,
};

use tokio::{sync::watch, time::timeout};

/// The maximum time to wait for a process to print or do something. It is generous because builds and other tests
/// share the CPU cores.
pub const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

/// The maximum wait for the output of a process that has exited. A surviving child can keep the pipe open.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// The number of output lines kept in memory. The log file has all of them.
const LINES_MAX: usize = 20_000;

/// The log filter for services under test: debug level, but only warnings from `async_nats` and `sqlx`.
pub const LOG_FILTER: &str = "debug,async_nats=warn,sqlx=warn";

/// A running child process. It is killed when this value is dropped.
pub struct Process {
    name: String,
    pid: libc::pid_t,
    log: PathBuf,
    output: watch::Receiver<Vec<String>>,
    /// Locked while a signal is sent, so that the PID cannot be reused by another process in the meantime.
    exit: Arc<(Mutex<Option<ExitStatus>>, Condvar)>,
    exited: watch::Receiver<Option<ExitStatus>>,
}

impl Process {
    /// Starts `command` and appends its output to `log`.
    pub fn spawn(name: &str, mut command: Command, log: &Path) -> Self {
        let started = start(&mut command, log);
        let (mut child, output) =
            started.unwrap_or_else(|error| panic!("cannot start `{name}`: {error}"));
        let pid = libc::pid_t::try_from(child.id()).unwrap_or_else(|_| panic!("pid out of range"));
        let exit = Arc::new((Mutex::new(None), Condvar::new()));
        let (exit_sender, exited) = watch::channel(None);
        thread::spawn({
            let exit = Arc::clone(&exit);
            move || {
                wait_without_reaping(pid, libc::WEXITED);
                let (exit, ended) = exit.as_ref();
                let mut exit = lock(exit);
                *exit = child.wait().ok();
                exit_sender.send_replace(*exit);
                ended.notify_all();
            }
        });
        Self {
            name: name.to_owned(),
            pid,
            log: log.to_owned(),
            output,
            exit,
            exited,
        }
    }

    pub fn pid(&self) -> i32 {
        self.pid
    }

    pub fn is_running(&self) -> bool {
        lock(&self.exit.0).is_none()
    }

    /// Kills the process with SIGKILL and waits until it has exited.
    pub async fn kill9(&self) {
        self.signal(libc::SIGKILL);
        self.wait(WAIT_TIMEOUT).await;
    }

    /// Suspends the process and waits until all its threads have stopped. SIGSTOP is asynchronous, and on a busy
    /// machine a thread can keep running for a while.
    pub fn pause(&self) {
        self.signal(libc::SIGSTOP);
        wait_without_reaping(self.pid, libc::WSTOPPED);
    }

    pub fn resume(&self) {
        self.signal(libc::SIGCONT);
    }

    /// Sends SIGTERM.
    pub fn term(&self) {
        self.signal(libc::SIGTERM);
    }

    /// Sends SIGINT, like Ctrl-C.
    pub fn interrupt(&self) {
        self.signal(libc::SIGINT);
    }

    /// Sends SIGHUP.
    pub fn reload(&self) {
        self.signal(libc::SIGHUP);
    }

    /// Sends SIGUSR1.
    pub fn notify(&self) {
        self.signal(libc::SIGUSR1);
    }

    /// Sends SIGQUIT, and blocks until the process has exited.
    pub fn quit(&self) {
        self.signal(libc::SIGQUIT);
        self.block_until_exit(WAIT_TIMEOUT);
    }

    fn block_until_exit(&self, deadline: Duration) {
        let (exit, ended) = self.exit.as_ref();
        drop(ended.wait_timeout_while(lock(exit), deadline, |exit| exit.is_none()));
    }

    /// Waits until the process has exited and, unless it was killed, its output has been read.
    pub async fn wait(&self, deadline: Duration) -> ExitStatus {
        let mut exited = self.exited.clone();
        let status = timeout(deadline, exited.wait_for(Option::is_some))
            .await
            .ok()
            .and_then(Result::ok)
            .and_then(|status| *status);
        match status {
            Some(status) if status.code().is_none() => status,
            Some(status) => {
                // The channel closes at the end of the output.
                let mut output = self.output.clone();
                let _ = timeout(DRAIN_TIMEOUT, output.wait_for(|_| false)).await;
                status
            }
            None => panic!(
                "`{}` is still running after {deadline:?}\n{}",
                self.name,
                self.tail()
            ),
        }
    }

    /// Waits for a line of output that contains `text`. Lines printed before this call also count.
    pub async fn line(&self, text: &str) -> String {
        self.nth_line(1, text).await
    }

    /// Waits for `count` lines of output that contain `text`, and returns the last of them.
    pub async fn nth_line(&self, count: usize, text: &str) -> String {
        let nth = |lines: &Vec<String>| {
            let mut found = lines.iter().filter(|line| line.contains(text));
            found.nth(count.saturating_sub(1)).cloned()
        };
        let mut output = self.output.clone();
        let lines = timeout(WAIT_TIMEOUT, output.wait_for(|lines| nth(lines).is_some())).await;
        let found = lines
            .ok()
            .and_then(Result::ok)
            .and_then(|lines| nth(&lines));
        found.unwrap_or_else(|| panic!("`{}` did not print `{text}`\n{}", self.name, self.tail()))
    }

    /// Waits until a service is running, and returns the address on which it listens.
    pub async fn address(&self) -> SocketAddr {
        let line = self.line("running service=").await;
        let (_, rest) = line.split_once("address=").unwrap();
        rest.split(' ').next().unwrap().parse().unwrap()
    }

    /// Returns the output since the process started, one string per line.
    pub fn output(&self) -> Vec<String> {
        self.output.borrow().clone()
    }

    fn tail(&self) -> String {
        let output = self.output.borrow();
        let from = output.len().saturating_sub(40);
        let last = output.get(from..).unwrap_or_default().join("\n");
        format!("--- {} ({})\n{last}\n---", self.name, self.log.display())
    }

    #[expect(unsafe_code, reason = "sending a signal needs libc")]
    fn signal(&self, signal: libc::c_int) {
        let exit = lock(&self.exit.0);
        if exit.is_none() {
            // SAFETY: the lock is held and the child has not been reaped, so the PID still belongs to it.
            unsafe { libc::kill(self.pid, signal) };
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("{}", self.tail());
        }
        self.signal(libc::SIGKILL);
        // Wait for the process to exit, so that its directory can be removed afterward.
        self.block_until_exit(Duration::from_secs(5));
    }
}

/// Returns the path of a workspace binary that was built alongside the running test.
pub fn binary(name: &str) -> PathBuf {
    let test = std::env::current_exe()
        .unwrap_or_else(|error| panic!("cannot determine the path of the test binary: {error}"));
    let path = test.ancestors().nth(2).map(|debug| debug.join(name));
    match path {
        Some(path) if path.is_file() => path,
        _ => panic!("`{name}` is not built; run `cargo build --bin {name}`"),
    }
}

/// Returns the path in an environment variable, unless the variable is unset or empty.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no host through which to read the environment"
)]
pub(crate) fn configured_path(variable: &str) -> Option<PathBuf> {
    let path = std::env::var_os(variable)?;
    (!path.is_empty()).then(|| path.into())
}

/// Runs a script in `deploy` that provides a program, and returns the path that it prints.
pub(crate) fn provided_by(script: &str) -> PathBuf {
    match Command::new(crate::repository_path(&format!("deploy/{script}"))).output() {
        Ok(output) if output.status.success() => {
            PathBuf::from(String::from_utf8_lossy(&output.stdout).trim())
        }
        Ok(output) => panic!("{}", String::from_utf8_lossy(&output.stderr)),
        Err(error) => panic!("cannot run deploy/{script}: {error}"),
    }
}

fn start(command: &mut Command, log: &Path) -> io::Result<(Child, watch::Receiver<Vec<String>>)> {
    let (reader, writer) = io::pipe()?;
    let mut file = File::options().create(true).append(true).open(log)?;
    command
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer);
    die_with_parent(command);
    let child = spawn_from_lasting_thread(command);
    // The command holds the write end of the pipe. It must be closed here, or the reader never sees EOF.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let child = child?;
    let (lines, output) = watch::channel(Vec::new());
    thread::spawn(move || {
        for line in BufReader::new(reader).lines().map_while(Result::ok) {
            // Ignore write errors. The file is only for debugging, so a full disk must not fail the test.
            let _ = writeln!(file, "{line}");
            lines.send_modify(|lines| {
                if lines.len() < LINES_MAX {
                    lines.push(line);
                }
            });
        }
    });
    Ok((child, output))
}

/// Makes the kernel kill the child when the test is killed.
#[expect(unsafe_code, reason = "the death signal is set between fork and exec")]
fn die_with_parent(command: &mut Command) {
    #[cfg(target_os = "linux")]
    // SAFETY: prctl is async-signal-safe and does not touch the parent's memory.
    unsafe {
        command.pre_exec(|| {
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
            Ok(())
        });
    }
    #[cfg(not(target_os = "linux"))]
    let _ = command;
}

/// Spawns the command from a thread that never exits. Linux sends `PR_SET_PDEATHSIG` when the *thread* that forked
/// exits, so a child spawned from a test's own thread would be killed when that test ends.
fn spawn_from_lasting_thread(command: &mut Command) -> io::Result<Child> {
    type Job = (Command, mpsc::Sender<(Command, io::Result<Child>)>);
    static SPAWNER: OnceLock<mpsc::Sender<Job>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (jobs, queue) = mpsc::channel::<Job>();
        thread::spawn(move || {
            for (mut command, done) in queue {
                let child = command.spawn();
                let _ = done.send((command, child));
            }
        });
        jobs
    });
    let (done, result) = mpsc::channel();
    let taken = std::mem::replace(command, Command::new("true"));
    spawner.send((taken, done)).unwrap();
    let (returned, child) = result.recv().unwrap();
    *command = returned;
    child
}

#[expect(
    unsafe_code,
    reason = "the standard library cannot wait for a child without reaping it"
)]
fn wait_without_reaping(pid: libc::pid_t, until: libc::c_int) {
    let Ok(id) = libc::id_t::try_from(pid) else {
        return;
    };
    loop {
        // SAFETY: `info` is a plain out-parameter of the size that waitid expects.
        let result = unsafe {
            let mut info: libc::siginfo_t = std::mem::zeroed();
            libc::waitid(libc::P_PID, id, &raw mut info, until | libc::WNOWAIT)
        };
        if result == 0 || io::Error::last_os_error().kind() != io::ErrorKind::Interrupted {
            return;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
