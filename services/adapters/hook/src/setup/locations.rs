//! Where each agent keeps its settings.

use std::{
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
};

use client::failure::Failure;
use desktop::directories::Directories;
use terminal::session::GlobalArgs;

use crate::Program;

/// The environment variables that locate the agents.
#[derive(Debug, clap::Args)]
pub struct Environment {
    #[arg(long, hide = true, env = "PATH", hide_env = true)]
    search_path: Option<OsString>,
    /// The directory that contains the machine-wide settings, for a machine image or a test.
    #[arg(long, hide = true, default_value = "/")]
    system_root: PathBuf,
}

/// The files of one agent.
pub struct Locations {
    pub program: Program,
    /// The user's directory for the agent.
    pub directory: PathBuf,
    managed: PathBuf,
}

impl Environment {
    pub fn locate(&self, program: Program, global: &GlobalArgs) -> Result<Locations, Failure> {
        let home = global.home().ok_or_else(|| {
            Failure::Usage("cannot determine the home directory: set `HOME`".to_owned())
        })?;
        let directory = Directories::from_environment(home).of(program.client());
        let [linux, macos] = managed_files(program);
        let managed = if cfg!(target_os = "macos") {
            macos
        } else {
            linux
        };
        Ok(Locations {
            program,
            directory,
            managed: self.system_root.join(managed.trim_start_matches('/')),
        })
    }

    /// Returns whether the user has run the agent, or can run it.
    pub fn is_installed(&self, locations: &Locations) -> bool {
        let executables: &[&str] = match locations.program {
            Program::ClaudeCode => &["claude"],
            Program::Codex => &["codex"],
            Program::Cursor => &["cursor", "cursor-agent"],
            Program::Gemini => &["gemini"],
            Program::Copilot => &["copilot"],
        };
        let mut directories = self.search_path.iter().flat_map(std::env::split_paths);
        locations.directory.is_dir()
            || directories.any(|it| executables.iter().any(|name| it.join(name).is_file()))
    }
}

impl Locations {
    /// Returns the file for the user's hooks.
    pub fn user_file(&self) -> PathBuf {
        self.directory.join(match self.program {
            Program::ClaudeCode | Program::Gemini => "settings.json",
            Program::Codex | Program::Cursor => "hooks.json",
            Program::Copilot => "hooks/controlplane.json",
        })
    }

    /// Returns the files from which the agent may load machine-wide settings.
    pub fn managed_files(&self) -> Vec<PathBuf> {
        let directory = self.managed.parent().unwrap_or(Path::new("/"));
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let drop_ins = entries
            .map(|it| it.path())
            .filter(|it| it.extension().is_some_and(|it| it == "json"));
        match self.program {
            Program::ClaudeCode => drop_ins.chain([directory.with_extension("json")]).collect(),
            Program::Copilot => drop_ins.collect(),
            Program::Codex | Program::Cursor | Program::Gemini => vec![self.managed.clone()],
        }
    }
}

/// Returns the file for machine-wide hooks on Linux and on macOS.
pub const fn managed_files(program: Program) -> [&'static str; 2] {
    match program {
        Program::ClaudeCode => [
            "/etc/claude-code/managed-settings.d/controlplane.json",
            "/Library/Application Support/ClaudeCode/managed-settings.d/controlplane.json",
        ],
        Program::Codex => ["/etc/codex/requirements.toml"; 2],
        Program::Cursor => [
            "/etc/cursor/hooks.json",
            "/Library/Application Support/Cursor/hooks.json",
        ],
        Program::Gemini => [
            "/etc/gemini-cli/settings.json",
            "/Library/Application Support/GeminiCli/settings.json",
        ],
        Program::Copilot => ["/etc/github-copilot/policy.d/controlplane.json"; 2],
    }
}
