//! A skill under development: its source files and its dependencies.
//!
//! * [`scaffold`]: writes a new project
//! * [`process`]: runs its worker; [`review`]: checks the manifest that it yields

pub mod process;
pub mod review;
pub mod scaffold;

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use client::failure::Failure;
use contracts::canonical::Digest;
use terminal::screen::Screen;
use tokio::process::Command;

use crate::up::child::die_with_parent;

/// The interval between scans for changes. File notifications do not work in the shared folders of virtual machines.
pub(crate) const SCAN_INTERVAL: Duration = Duration::from_millis(400);

const SOURCE_FILES_MAX: usize = 2000;

/// Data files are not sources, because a handler that writes one would reload itself.
const SOURCE_EXTENSIONS: [&str; 7] = ["py", "ts", "mts", "cts", "js", "mjs", "cjs"];
const IGNORED_DIRECTORIES: [&str; 3] = ["node_modules", "vendor", "venv"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    #[value(alias = "py")]
    Python,
    #[value(alias = "ts")]
    Typescript,
}

impl Language {
    fn of(directory: &Path) -> Result<Self, Failure> {
        let mut languages = [Self::Python, Self::Typescript].into_iter();
        languages.find(|it| directory.join(it.skill_file()).is_file()).ok_or_else(|| {
            Failure::Usage(format!("`{}` has no `skill.py` or `skill.ts`: specify a directory that `skill new` created", directory.display()))
        })
    }

    /// Returns the file that declares the skill.
    pub const fn skill_file(self) -> &'static str {
        match self {
            Self::Python => "skill.py",
            Self::Typescript => "skill.ts",
        }
    }

    /// Returns the file that lists the dependencies, and the directory that they are installed in.
    const fn dependencies(self) -> (&'static str, &'static str) {
        match self {
            Self::Python => ("requirements.txt", ".venv"),
            Self::Typescript => ("package.json", "node_modules"),
        }
    }
}

pub struct Project {
    pub root: PathBuf,
    language: Language,
    lock: Option<fs::File>,
    withholds_aws: bool,
}

impl Project {
    pub fn open(directory: &Path) -> Result<Self, Failure> {
        let shown = directory.display();
        let language = Language::of(directory)?;
        let root = directory
            .canonicalize()
            .with_context(|| format!("cannot resolve `{shown}`"))?;
        Ok(Self {
            root,
            language,
            lock: None,
            withholds_aws: false,
        })
    }

    /// Reserves the project for one worker, because two must not share the file of call outcomes.
    pub fn lock(mut self) -> Result<Self, Failure> {
        let shown = self.root.display();
        let lock = fs::File::create(self.root.join(".calls.lock"))
            .with_context(|| format!("cannot write to `{shown}`"))?;
        lock.try_lock().map_err(|_| {
            Failure::Usage(format!(
                "`skill dev` or a runner is already running for `{shown}`"
            ))
        })?;
        self.lock = Some(lock);
        Ok(self)
    }

    pub fn digest(&self) -> anyhow::Result<Digest> {
        source_digest(&self.root, self.language)
    }

    /// Waits until the sources differ from `known` and have stopped changing, and returns their digest.
    pub async fn changed(&self, known: Digest) -> anyhow::Result<Digest> {
        let mut previous = known;
        loop {
            tokio::time::sleep(SCAN_INTERVAL).await;
            let current = self.digest()?;
            if current != known && current == previous {
                return Ok(current);
            }
            previous = current;
        }
    }

    /// Installs the dependencies, unless their list is unchanged.
    pub async fn install_dependencies(&self, screen: Screen) -> anyhow::Result<()> {
        let (list, target) = self.language.dependencies();
        let wanted =
            fs::read(self.root.join(list)).with_context(|| format!("cannot read `{list}`"))?;
        let installed = self.root.join(target).join(".installed");
        if fs::read(&installed).is_ok_and(|it| it == wanted) {
            return Ok(());
        }
        screen.note("skill", &format!("installing the dependencies in `{list}`"));
        match self.language {
            Language::Python => {
                self.run(Path::new("python3"), &["-m", "venv", target])
                    .await?;
                self.run(
                    &self.python(),
                    &[
                        "-m",
                        "pip",
                        "install",
                        "--quiet",
                        "--disable-pip-version-check",
                        "--requirement",
                        list,
                    ],
                )
                .await?;
            }
            Language::Typescript => {
                self.run(
                    Path::new("npm"),
                    &["install", "--no-audit", "--no-fund", "--loglevel=error"],
                )
                .await?;
            }
        }
        fs::write(installed, wanted).context("cannot record that the dependencies are installed")
    }

    pub(crate) fn without_aws_credentials(self) -> Self {
        Self {
            withholds_aws: true,
            ..self
        }
    }

    fn python(&self) -> PathBuf {
        self.root.join(".venv/bin/python")
    }

    fn worker_command(&self) -> Command {
        match self.language {
            // Without `-B`, cached bytecode could hide an edit within the same second.
            Language::Python => {
                self.command(&self.python(), &["-u", "-B", self.language.skill_file()])
            }
            Language::Typescript => {
                self.command(Path::new("node"), &["--import", "tsx", "main.ts"])
            }
        }
    }

    fn command(&self, program: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command
            .args(arguments)
            .current_dir(&self.root)
            .kill_on_drop(true);
        if self.withholds_aws {
            for name in AWS_CREDENTIALS {
                command.env_remove(name);
            }
        }
        die_with_parent(&mut command);
        command
    }

    async fn run(&self, program: &Path, arguments: &[&str]) -> anyhow::Result<()> {
        let status = self
            .command(program, arguments)
            .stdin(Stdio::null())
            .stdout(io::stderr())
            .status()
            .await;
        let status = status.with_context(|| {
            format!(
                "cannot run `{}`: check that it is installed",
                program.display()
            )
        })?;
        ensure!(
            status.success(),
            "`{} {}` failed",
            program.display(),
            arguments.join(" ")
        );
        Ok(())
    }
}

/// Returns the digest of the source files and the list of dependencies.
fn source_digest(root: &Path, language: Language) -> anyhow::Result<Digest> {
    let mut files = BTreeSet::from([PathBuf::from(language.dependencies().0)]);
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        // An editor may remove a file or directory during the scan.
        for entry in fs::read_dir(root.join(&directory))
            .into_iter()
            .flatten()
            .flatten()
        {
            let name = entry.file_name();
            let path = directory.join(&name);
            if name.as_encoded_bytes().starts_with(b".")
                || IGNORED_DIRECTORIES.iter().any(|it| name == *it)
            {
                continue;
            }
            if entry.file_type().is_ok_and(|it| it.is_dir()) {
                directories.push(path);
            } else if path
                .extension()
                .is_some_and(|it| SOURCE_EXTENSIONS.iter().any(|known| it == *known))
            {
                files.insert(path);
            }
        }
        ensure!(
            files.len() <= SOURCE_FILES_MAX,
            "the project has more than {SOURCE_FILES_MAX} source files: give the skill its own directory"
        );
    }
    let digest = |path: &PathBuf| {
        Digest::of_parts([
            path.as_os_str().as_encoded_bytes(),
            &fs::read(root.join(path)).unwrap_or_default(),
        ])
    };
    let digests: Vec<_> = files.iter().map(digest).collect();
    Ok(Digest::of_parts(
        digests.iter().map(|it| it.bytes().as_slice()),
    ))
}

pub(crate) fn code_digest(directory: &Path) -> Result<Digest, Failure> {
    Ok(source_digest(directory, Language::of(directory)?)?)
}

/// Returns whether a manifest describes the current code in a directory.
pub fn is_described_by(
    directory: &Path,
    manifest: &contracts::manifest::SkillManifest,
) -> Result<bool, Failure> {
    let code = code_digest(directory)?;
    Ok(manifest.artifact.digest == format!("sha256:{code}"))
}

/// The variables that contain AWS credentials, or with which a process can obtain them.
pub(crate) const AWS_CREDENTIALS: [&str; 9] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_PROFILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];
