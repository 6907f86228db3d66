//! Starts a project's control plane in the background when a client or a command needs it.
//!
//! A project's file can run any command, so only a project whose user has run `up` in a terminal is started. That
//! permission is stored outside the project, where a clone cannot bring it along.

use std::{
    fs::{self, File},
    io::ErrorKind,
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::Context as _;
use client::{
    context::{CREDENTIALS, DATA_DIRECTORY},
    failure::Failure,
};
use desktop::{
    directories::Directories,
    project_home::{ProjectHome, Start, links},
};
use terminal::session::GlobalArgs;
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};

use super::{
    Args,
    child::signal,
    directory::{Directory, Holder},
};

/// How long a client or a command waits for the start. The start itself continues.
pub const START_TIMEOUT: Duration = Duration::from_secs(25);

/// The services get 10 seconds each to stop, in two groups, after the tools have finished their calls.
const STOP_TIMEOUT: Duration = Duration::from_mins(2);

/// Another process's state can only be polled.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

const ABANDONMENT_INTERVAL: Duration = Duration::from_secs(1);

const ERROR_LINES_MAX: usize = 12;

/// What a notification and a browser need.
const DESKTOP_VARIABLES: [&str; 4] = [
    "DISPLAY",
    "WAYLAND_DISPLAY",
    "DBUS_SESSION_BUS_ADDRESS",
    "XDG_RUNTIME_DIR",
];

/// The control plane in a project's default data directory.
pub struct LocalProject {
    root: PathBuf,
    data: PathBuf,
    directories: Option<Directories>,
}

impl LocalProject {
    /// Returns the project that the selected context belongs to, if it belongs to one.
    pub fn selected(global: &GlobalArgs) -> Option<Self> {
        Self::with_data(&global.context_sibling(""), global)
    }

    pub fn with_data(data: &Path, global: &GlobalArgs) -> Option<Self> {
        let data = std::path::absolute(data).ok()?;
        let root = links::project_of(&data).or_else(|| data.parent()?.canonicalize().ok())?;
        let directories = global.home().map(Directories::from_environment);
        // A branch can lack the file. Its last version then stays in effect.
        let is_project = root.join(project::FILE_NAME).is_file()
            || directories
                .as_ref()
                .is_some_and(|it| links::has_home(&root, it));
        (data.ends_with(DATA_DIRECTORY) && is_project).then(|| Self {
            data: root.join(DATA_DIRECTORY),
            root,
            directories,
        })
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates the links that `git clean` has deleted.
    pub fn restore_links(&self) {
        if let Some(directories) = &self.directories {
            links::restore(&self.root, directories);
        }
    }

    /// Makes sure that the links lead to this project's own files, and not to those of the project that it was copied from.
    pub fn claim(&self) -> anyhow::Result<ProjectHome> {
        ProjectHome::claim(&self.root, self.directories.as_ref())
    }

    /// Returns whether the project has been deleted or moved since this process was started in it.
    fn is_gone(&self) -> bool {
        match (self.root.metadata(), Path::new(".").metadata()) {
            (Ok(found), Ok(own)) => (found.dev(), found.ino()) != (own.dev(), own.ino()),
            (Err(error), _) => error.kind() == ErrorKind::NotFound,
            (Ok(_), Err(_)) => false,
        }
    }

    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Returns the file with the output of a control plane that runs in the background.
    pub fn log(&self) -> PathBuf {
        self.data.join("logs/up.log")
    }

    /// Allows starts in the background with these options, or forbids them if the options cannot be repeated.
    pub fn confirm(&self, args: &Args) -> anyhow::Result<()> {
        let Some(options) = args.unsaved() else {
            return self.keep_stopped();
        };
        let nats_server = args.nats_server.as_deref().map(std::path::absolute);
        self.set_start(Some(&Start {
            search_path: variable("PATH"),
            desktop: DESKTOP_VARIABLES
                .into_iter()
                .filter_map(|it| Some((it.to_owned(), variable(it)?)))
                .collect(),
            nats_server: nats_server.transpose()?,
            options,
        }))
    }

    /// Forbids starts in the background until the next [`Self::confirm`].
    pub fn keep_stopped(&self) -> anyhow::Result<()> {
        self.set_start(None)
    }

    /// Starts the control plane if it is stopped and may be started, and waits until it is ready. Returns whether this
    /// call has started it.
    pub async fn start(&self, within: Duration) -> Result<bool, Failure> {
        if Holder::of(&self.data).is_some_and(|it| it.is_ready) || self.permission().is_none() {
            return Ok(false);
        }
        let starting = timeout(within, self.start_or_wait()).await;
        starting.unwrap_or_else(|_| {
            let advice = format!("try again, or see `{}`", self.log().display());
            Err(Failure::unreachable(
                "the control plane is still starting",
                advice,
            ))
        })
    }

    async fn start_or_wait(&self) -> Result<bool, Failure> {
        // A client starts all its servers at once.
        let turn = open_private(&self.data.join("run/start.lock"))?;
        while turn.try_lock().is_err() {
            sleep(CHECK_INTERVAL).await;
        }
        let mut child: Option<Child> = None;
        loop {
            if Holder::of(&self.data).is_some_and(|it| it.is_ready) {
                return Ok(child.is_some());
            }
            if !Directory::is_in_use(&self.data) {
                match (&mut child, self.permission()) {
                    (None, None) => return Ok(false),
                    (None, Some(start)) => child = Some(self.spawn(&start)?),
                    (Some(child), _) => {
                        if !matches!(child.try_wait(), Ok(None)) {
                            return Err(self.failure());
                        }
                    }
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// A new data directory would apply the project file without a confirmation.
    fn permission(&self) -> Option<Start> {
        if !self.data.join(CREDENTIALS).exists() {
            return None;
        }
        self.home().ok()??.start()
    }

    fn set_start(&self, start: Option<&Start>) -> anyhow::Result<()> {
        self.home()?.map_or(Ok(()), |it| it.set_start(start))
    }

    fn home(&self) -> anyhow::Result<Option<ProjectHome>> {
        let directories = self.directories.as_ref();
        directories
            .map(|it| ProjectHome::find(&self.root, Some(it)))
            .transpose()
    }

    #[expect(unsafe_code, reason = "the session is created between fork and exec")]
    fn spawn(&self, start: &Start) -> anyhow::Result<Child> {
        let log = open_private(&self.log())?;
        log.set_len(0)?;
        let program =
            std::env::current_exe().context("cannot determine the path of this executable")?;
        let mut command = Command::new(program);
        command
            .args(["up", "--background", "--no-color"])
            .args(&start.options)
            .current_dir(&self.root);
        if let Some(server) = start.nats_server.as_ref().filter(|it| it.exists()) {
            command.arg("--nats-server").arg(server);
        }
        for name in own_variables() {
            command.env_remove(name);
        }
        command.envs(start.search_path.iter().map(|it| ("PATH", it)));
        command.envs(start.desktop.iter().filter(|it| variable(it.0).is_none()));
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        // SAFETY: `setsid` is async-signal-safe, and touches no memory of the parent.
        unsafe {
            // It outlives the client's process group and terminal.
            command.pre_exec(|| {
                libc::setsid();
                Ok(())
            });
        }
        command.spawn().context("cannot start the control plane")
    }

    fn failure(&self) -> Failure {
        let log = fs::read_to_string(self.log()).unwrap_or_default();
        let lines = log.lines().skip_while(|it| !it.starts_with("error"));
        let lines: Vec<_> = lines.take(ERROR_LINES_MAX).collect();
        let advice = format!(
            "run `controlplane up` in `{}`\n{}",
            self.root.display(),
            lines.join("\n")
        );
        Failure::unreachable("the control plane has failed to start", advice.trim_end())
    }
}

/// Stops the `up` that uses a data directory, and waits until it has exited. Returns false if none was running.
pub async fn stop(data: &Path) -> Result<bool, Failure> {
    let Some(holder) = Holder::of(data) else {
        if Directory::is_in_use(data) {
            return Err(Failure::Unsuccessful(format!(
                "another command, or `up` from an earlier release, is using `{}`: stop it where it runs",
                data.display()
            )));
        }
        return Ok(false);
    };
    signal(Some(holder.pid), libc::SIGTERM);
    let exit = async {
        while Holder::of(data).is_some_and(|it| it.pid == holder.pid) {
            sleep(CHECK_INTERVAL).await;
        }
    };
    timeout(STOP_TIMEOUT, exit).await.map_err(|_| {
        Failure::Unsuccessful(format!(
            "process {} is still stopping: run this command again to kill it",
            holder.pid
        ))
    })?;
    Ok(true)
}

/// Waits until the project or its data directory has been deleted or moved. No command could find its control plane to stop it.
pub async fn until_abandoned(directory: &Directory, project: Option<&LocalProject>) -> Failure {
    while !directory.is_gone() && !project.is_some_and(LocalProject::is_gone) {
        sleep(ABANDONMENT_INTERVAL).await;
    }
    Failure::Unsuccessful("the project or its data directory has been deleted or moved".to_owned())
}

fn open_private(path: &Path) -> anyhow::Result<File> {
    let open = || {
        fs::create_dir_all(path.with_file_name(""))?;
        File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(path)
    };
    open().with_context(|| format!("cannot open `{}`", path.display()))
}

#[expect(
    clippy::disallowed_methods,
    reason = "a later start needs this shell's programs and desktop"
)]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Lists the variables with which the starting process could change the options of `up`.
#[expect(clippy::disallowed_methods, reason = "only their names are used")]
fn own_variables() -> impl Iterator<Item = std::ffi::OsString> {
    let names = std::env::vars_os().map(|it| it.0);
    names.filter(|it| it.to_string_lossy().starts_with("CONTROL_PLANE_"))
}
