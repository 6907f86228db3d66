//! The context of a new workspace. It is stored in the data directory of a local control plane, and otherwise with
//! the contexts that `login` saves. Its token is reused when `workspace create` is repeated.

use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    context::{Context, Identity, WorkspaceCredentials, store::is_valid_name},
    failure::Failure,
    secrets::{random_secret, write_private_json},
};
use contracts::registry::Role;
use local::up::{broker_user, directory::managed_passwords};
use ops::users::worker_name;
use terminal::session::GlobalArgs;

use super::{CreateArgs, data_directory};

pub struct SavedContext {
    pub context: Context,
    pub file: PathBuf,
    is_new: bool,
}

impl SavedContext {
    pub fn load_or_create(
        args: &CreateArgs,
        current: &Context,
        global: &GlobalArgs,
    ) -> Result<Self, Failure> {
        let admin = Identity {
            id: args.admin.clone(),
            token: random_secret(),
            broker: None,
        };
        let new = WorkspaceCredentials {
            identities: [(Role::Admin.to_string(), admin)].into(),
            worker: None,
        };
        match data_directory(global) {
            Some(data) => Self::in_data_directory(args, current, new, &data),
            None => Self::in_store(args, new.into_context(current, &args.name), global),
        }
    }

    fn in_data_directory(
        args: &CreateArgs,
        current: &Context,
        mut new: WorkspaceCredentials,
        data: &Path,
    ) -> Result<Self, Failure> {
        let file = WorkspaceCredentials::file(data, &args.name);
        let saved = WorkspaceCredentials::read(&file)?;
        let is_new = saved.is_none();
        if is_new {
            new.worker = managed_passwords(data, current)
                .map(|it| broker_user(&worker_name(&args.name), &it));
            write(&file, &new)?;
        }
        let context = saved.unwrap_or(new).into_context(current, &args.name);
        Ok(Self {
            context,
            file,
            is_new,
        })
    }

    fn in_store(args: &CreateArgs, new: Context, global: &GlobalArgs) -> Result<Self, Failure> {
        let name = args.save_as.as_deref().unwrap_or(args.name.as_str());
        if !is_valid_name(name) {
            return Err(Failure::Usage(format!(
                "invalid context name `{name}`: use 1 to 64 letters, digits, `-` or `_`"
            )));
        }
        let file = global.context_store()?.file(name);
        if !file.exists() {
            write(&file, &new)?;
            return Ok(Self {
                context: new,
                file,
                is_new: true,
            });
        }
        let context = Context::read(&file)?;
        let is_same_target = context.url == new.url && context.workspace == new.workspace;
        if !is_same_target || !context.identities.contains_key(Role::Admin.as_str()) {
            return Err(Failure::Usage(format!(
                "a context named `{name}` already exists, for workspace `{}` at `{}`: specify another name with \
                 `--save-as`",
                context.workspace, context.url
            )));
        }
        Ok(Self {
            context,
            file,
            is_new: false,
        })
    }

    /// Removes the context, unless an earlier command saved it.
    pub fn discard_if_new(&self) {
        if self.is_new {
            let _ = fs::remove_file(&self.file);
        }
    }
}

fn write(file: &Path, content: &impl serde::Serialize) -> anyhow::Result<()> {
    let create = |directory| {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)
    };
    let written = file
        .parent()
        .map_or(Ok(()), create)
        .and_then(|()| write_private_json(file, content));
    written.with_context(|| format!("cannot write `{}`", file.display()))
}
