//! The context that the hook reads. The agent's code runs as the same user, so the file contains only one token,
//! which can neither approve nor administer.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    api::{Api, ApiTransport},
    context::{AGENT_HOST, CREDENTIALS, Context, store::ContextStore},
    failure::Failure,
};
use contracts::{
    canonical::Digest,
    registry::{Grant, Role},
};
use terminal::session::GlobalArgs;

/// The roles whose grants only request work or read about it.
const REQUESTING_ROLES: [Role; 4] = [Role::AgentHost, Role::Agent, Role::Submitter, Role::Viewer];

pub struct Credential {
    pub context: Context,
    /// The file that contains only this credential, if `up` or `login` maintains one.
    file: Option<PathBuf>,
}

impl Credential {
    /// Takes the credential from the context that the global options select.
    pub async fn select(global: &GlobalArgs) -> Result<Self, Failure> {
        let source = global.context_file();
        let full = global.context()?;
        let identity = global.identity(&full, AGENT_HOST)?;
        let mut credential = Self::new(full.limited_to(identity)).await?;
        let stored = Context::read(&source)?;
        let has_token = |name: &str| {
            let found = stored.identities.get(name);
            found.is_some_and(|it| it.token == identity.token)
        };
        let has_other_secrets = stored.reader.is_some() || stored.worker.is_some();
        let file = if !has_other_secrets && stored.identities.keys().all(|it| has_token(it)) {
            Some(source)
        } else if has_token(AGENT_HOST) && global.context_sibling(CREDENTIALS).exists() {
            // An older `up` that is still running has not written the file.
            stored.write_for_hook(&source)?
        } else {
            None
        };
        // The hook runs in the agent's project, which could contain another context.
        let absolute = file.map(|it| it.canonicalize()).transpose();
        credential.file = absolute.context("cannot find the context file")?;
        Ok(credential)
    }

    /// Checks that the only identity of `context` can open tasks, and can do no more than request.
    pub async fn new(context: Context) -> Result<Self, Failure> {
        let token = &context.select_identity(None, AGENT_HOST)?.token;
        let principal = Api::token_client(&context, token)?
            .current_principal()
            .await?;
        let grants = Grant::ALL
            .into_iter()
            .filter(|grant| principal.grants.iter().any(|it| it == grant.as_str()));
        let grants: Vec<_> = grants.collect();
        let excess = grants.iter().filter(|it| !only_requests(**it));
        let excess: Vec<_> = excess.map(|it| it.as_str()).collect();
        let problem = if !excess.is_empty() {
            format!(
                "can do more than request ({}), and the agent's code could read its token",
                excess.join(", ")
            )
        } else if !grants.contains(&Grant::TaskOpen) {
            "cannot open tasks".to_owned()
        } else {
            let file = None;
            return Ok(Self { context, file });
        };
        Err(Failure::Usage(format!(
            "`{}` {problem}\nget a token from `controlplane user add NAME --role agent-host`, and run \
             `controlplane hook enroll --url {}`",
            principal.id, context.url
        )))
    }

    pub fn api(&self) -> Result<Api, Failure> {
        let identity = self.context.select_identity(None, AGENT_HOST)?;
        Api::for_identity(&self.context, identity, ApiTransport::Http)
    }

    /// Returns the file that contains only this credential, and creates it if there is none.
    pub fn save(self, store: &ContextStore) -> Result<PathBuf, Failure> {
        if let Some(file) = self.file {
            return Ok(file);
        }
        let Context { url, workspace, .. } = &self.context;
        let owner = format!("{url}\n{workspace}\n{}", self.api()?.principal);
        let file = store.hook_context(&Digest::of(owner.as_bytes()).to_string());
        create_parent(&file)?;
        self.context.write(&file)?;
        Ok(std::path::absolute(file).context("cannot find the context file")?)
    }
}

fn only_requests(grant: Grant) -> bool {
    let is_in_role = |grant: &Grant| {
        REQUESTING_ROLES
            .iter()
            .any(|it| it.grants().contains(grant))
    };
    is_in_role(&grant) || grant.implied_by().iter().any(is_in_role)
}

/// A user's credential for the hook, at the path where managed settings find it.
pub enum Enrollment {
    Absent,
    /// A link to a file that `up` or `login` keeps current.
    Link(PathBuf),
    Own(Box<Context>),
}

impl Enrollment {
    pub fn of(credential: Credential, store: &ContextStore) -> Self {
        let own_file = store.enrollment().canonicalize().ok();
        match credential.file {
            Some(file) if store.enrollment().is_symlink() || own_file.as_ref() != Some(&file) => {
                Self::Link(file)
            }
            Some(_) | None => Self::Own(Box::new(credential.context)),
        }
    }

    /// A damaged file counts as absent, so that enrolling again repairs it.
    pub fn read(store: &ContextStore) -> Self {
        let file = store.enrollment();
        match fs::read_link(&file) {
            Ok(target) => Self::Link(target),
            Err(_) => Context::read(&file).map_or(Self::Absent, |it| Self::Own(Box::new(it))),
        }
    }

    /// Returns the file that the hook reads.
    pub fn context_file(&self, store: &ContextStore) -> anyhow::Result<PathBuf> {
        match self {
            Self::Link(target) => Ok(target.clone()),
            Self::Absent | Self::Own(_) => Ok(std::path::absolute(store.enrollment())?),
        }
    }

    pub fn write(&self, store: &ContextStore) -> anyhow::Result<()> {
        let file = store.enrollment();
        let written = match self {
            Self::Absent => remove(&file).map_err(anyhow::Error::new),
            Self::Link(target) => create_parent(&file).and_then(|()| {
                let temporary = file.with_extension("part");
                remove(&temporary)?;
                symlink(target, &temporary)?;
                Ok(fs::rename(temporary, &file)?)
            }),
            Self::Own(context) => create_parent(&file).and_then(|()| context.write(&file)),
        };
        written.with_context(|| format!("cannot write `{}`", file.display()))
    }
}

fn create_parent(file: &Path) -> anyhow::Result<()> {
    let directory = file.with_file_name("");
    fs::create_dir_all(&directory)
        .with_context(|| format!("cannot create `{}`", directory.display()))
}

fn remove(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
