//! The options of `up` that its data directory remembers.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    registry::Role,
};
use journal::layout::StreamCount;
use ops::install::DurabilityLevel;
use serde::{Deserialize, Serialize};

use super::{Directory, SETTINGS};
use crate::up::{args::Args, erasure_schedule, joined::Joined};

/// The directory format version. Increment it for any change that older releases would misread. Only a directory
/// with an encrypted store has format 2, because an older release would delete that store.
const FORMAT: u32 = 2;

/// Settings that persist across restarts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    pub workspace: WorkspaceId,
    pub streams: u8,
    pub durability: DurabilityLevel,
    /// The entry points granted to the worker's broker user. That user may serve every skill in the workspace, but
    /// an older version started in this directory needs the list.
    pub serves: Vec<String>,
    /// True if stored events are republished.
    #[serde(default)]
    pub republish: bool,
    /// The notification destinations file. If absent, no notifier runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notices: Option<PathBuf>,
    /// The file that enables votes from Slack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slack: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bridges: Vec<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drafter: Option<PathBuf>,
    /// The schedule of erasure runs, unless it is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub erase_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined: Option<Joined>,
    /// The roles that `--publisher` and `--dashboard` have given. Repeating an option does not undo a later change.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub services: BTreeSet<(PrincipalId, Role)>,
    /// See [`FORMAT`]. Missing in directories written by the first version.
    #[serde(default = "first_format")]
    format: u32,
}

fn first_format() -> u32 {
    1
}

impl Settings {
    /// Loads the settings, creating them on the first start, and applies the arguments. `--streams` and
    /// `--workspace` cannot be changed after the first start.
    pub fn load_or_create(directory: &Directory, args: &Args) -> Result<Self, Failure> {
        let file = directory.settings();
        let before: Option<Self> = read_json(&file)?;
        let default_workspace = "demo".parse().map_err(anyhow::Error::new)?;
        let mut settings = before.clone().unwrap_or(Self {
            workspace: args.workspace.clone().unwrap_or(default_workspace),
            streams: args.streams.unwrap_or(StreamCount::ONE).get(),
            durability: DurabilityLevel::Process,
            serves: Vec::new(),
            republish: false,
            notices: None,
            slack: None,
            bridges: Vec::new(),
            drafter: None,
            erase_at: None,
            joined: None,
            services: BTreeSet::new(),
            format: first_format(),
        });
        let fixed = |name: &str, is: String, wanted: Option<String>| match wanted {
            Some(wanted) if wanted != is => Err(Failure::Usage(format!(
                "`{}` was created with {name} {is}, not {wanted}: omit the option, or use another directory \
                 with `--data`",
                directory.root.display()
            ))),
            Some(_) | None => Ok(()),
        };
        let streams = args.streams.map(|streams| streams.get().to_string());
        fixed("--streams", settings.streams.to_string(), streams)?;
        let workspace = args.workspace.as_ref().map(ToString::to_string);
        fixed("--workspace", settings.workspace.to_string(), workspace)?;
        if let Some(durability) = args.durability {
            settings.durability = durability;
        }
        if let Some(republish) = args.republish {
            settings.republish = republish.is_on();
        }
        if let Some(slack) = &args.slack {
            settings.slack = slack.file()?;
        }
        if let Some(notices) = &args.notices {
            settings.notices = notices.file()?;
        }
        if !args.bridges.is_empty() {
            let files = args.bridges.iter().filter_map(|it| it.file().transpose());
            settings.bridges = files.collect::<Result<_, _>>()?;
        }
        if let Some(drafter) = &args.drafter {
            settings.drafter = drafter.file()?;
        }
        settings.erase_at = args
            .erase_at
            .clone()
            .or(settings.erase_at)
            .filter(|it| it != erasure_schedule::AUTO);
        settings.serves.extend(args.serves.iter().cloned());
        settings.serves.sort();
        settings.serves.dedup();
        if before.as_ref() != Some(&settings) {
            write_private_json(&file, &settings).context("cannot write the settings")?;
        }
        Ok(settings)
    }

    pub(in crate::up) fn read(data: &Path) -> anyhow::Result<Self> {
        read_json(&data.join(SETTINGS))?.context("cannot read the settings")
    }

    pub(in crate::up) fn edit(
        directory: &Directory,
        edit: impl FnOnce(&mut Self),
    ) -> anyhow::Result<()> {
        let before = Self::read(directory.root())?;
        let mut settings = before.clone();
        edit(&mut settings);
        if settings != before {
            write_private_json(&directory.settings(), &settings)
                .context("cannot write the settings")?;
        }
        Ok(())
    }

    /// Returns the bridge files that `up` serves for the data directory `data`.
    pub fn saved_bridges(data: &Path) -> Vec<PathBuf> {
        let saved: Option<Self> = read_json(&data.join(SETTINGS)).unwrap_or_default();
        saved.map(|it| it.bridges).unwrap_or_default()
    }

    /// Saves the directory format that an encrypted or unencrypted store requires.
    pub(in crate::up) fn save_format(
        &self,
        directory: &Directory,
        is_encrypted: bool,
    ) -> anyhow::Result<()> {
        let format = if is_encrypted { FORMAT } else { first_format() };
        write_private_json(
            &directory.settings(),
            &Self {
                format,
                ..self.clone()
            },
        )
        .context("cannot write the settings")
    }

    pub fn stream_count(&self) -> Result<StreamCount, Failure> {
        StreamCount::try_new(self.streams).map_err(|error| Failure::Usage(error.to_string()))
    }
}

/// Returns true if the directory has a newer format than this version supports.
pub(super) fn is_newer(root: &Path) -> bool {
    #[derive(Deserialize)]
    struct Versioned {
        format: u32,
    }
    let settings = fs::read(root.join(SETTINGS)).unwrap_or_default();
    serde_json::from_slice::<Versioned>(&settings).is_ok_and(|stored| stored.format > FORMAT)
}
