//! `user add|list|rotate|revoke`: manages the principals that may use the API. These commands edit the principals
//! file, which intake and the projector reload when it changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, TryLockError},
    os::unix::{self, fs::MetadataExt as _},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use auth::principals::{Credential, Document, assignable::AssignableGrant, token_hash};
use client::{
    context::Identity,
    failure::Failure,
    secrets::{random_secret, write_private},
};
use contracts::{
    facts::ActorType,
    ids::{PrincipalId, WorkspaceId},
    registry::Role,
    time::Timestamp,
};
use host::clock::{Ambient as _, System};
use journal::permissions::caller_name;
use local::up::directory::CREDENTIALS;
use ops::users;
use serde_json::json;
use terminal::{screen::Screen, session::GlobalArgs};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Add a user and print its token, which is shown only once
    Add {
        /// User ID, such as a login name
        id: PrincipalId,
        #[command(flatten)]
        place: PrincipalsFileArgs,
        /// Type of principal; an agent can never vote, regardless of its roles
        #[arg(long = "type", value_enum, default_value_t, value_name = "TYPE")]
        kind: Kind,
        /// Role to assign, which is a predefined set of grants; may be repeated
        #[arg(long = "role", value_name = "ROLE", required_unless_present = "grants")]
        roles: Vec<Role>,
        /// Individual grant, such as `act-as`, or a custom one used only by policies, such as `team.finance`; may
        /// be repeated
        #[arg(long = "grant", value_name = "GRANT")]
        grants: Vec<AssignableGrant>,
        /// Time after which the token is rejected
        #[arg(long, value_name = "TIMESTAMP")]
        expires: Option<Timestamp>,
    },
    /// List users and their permissions
    List {
        #[command(flatten)]
        place: PrincipalsFileArgs,
    },
    /// Issue a new token; earlier tokens expire after an overlap period
    Rotate {
        /// User ID, such as a login name
        id: PrincipalId,
        #[command(flatten)]
        place: PrincipalsFileArgs,
        /// Number of minutes during which both the old and new tokens are valid
        #[arg(long, default_value_t = 60, value_name = "MINUTES")]
        overlap: u32,
    },
    /// Revoke all of a user's tokens; takes effect within a second
    Revoke {
        /// User ID, such as a login name
        id: PrincipalId,
        #[command(flatten)]
        place: PrincipalsFileArgs,
    },
}

/// Options that select the principals file and a workspace in it.
#[derive(Debug, clap::Args)]
pub struct PrincipalsFileArgs {
    /// Principals file; defaults to the one next to the context file
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
    /// Workspace; defaults to the context's workspace
    #[arg(long)]
    workspace: Option<WorkspaceId>,
}

impl PrincipalsFileArgs {
    fn file(&self, global: &GlobalArgs) -> Result<PathBuf, Failure> {
        if let Some(file) = &self.principals {
            return Ok(file.clone());
        }
        if global.is_logged_in() {
            return Err(Failure::Usage(
                "users of a remote control plane are managed on its host: use `--principals` to specify \
                 the principals file that its intake and projector services read"
                    .to_owned(),
            ));
        }
        Ok(global.context_sibling("principals.json"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Kind {
    #[default]
    User,
    Service,
    Agent,
}

impl From<Kind> for ActorType {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::User => Self::User,
            Kind::Service => Self::Service,
            Kind::Agent => Self::Agent,
        }
    }
}

pub fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    match command {
        Command::Add {
            id,
            place: location,
            kind,
            roles,
            grants,
            expires,
        } => {
            let mut principals_file = PrincipalsFile::open(&location, global)?;
            if principals_file.credentials_for(&id).next().is_some() {
                return Err(Failure::Usage(format!(
                    "`{id}` already exists: issue a new token with `user rotate`, or revoke it first"
                )));
            }
            let token = random_secret();
            principals_file.document.principals.push(Credential {
                id: id.clone(),
                kind: kind.into(),
                workspace: principals_file.workspace.clone(),
                roles: roles.into_iter().collect(),
                grants: grants.iter().map(ToString::to_string).collect(),
                token_hash: token_hash(&token),
                not_after: expires,
            });
            principals_file.write()?;
            print_token(screen, &id, &token);
        }
        Command::List { place: location } => {
            list(&PrincipalsFile::read(&location, global)?, screen);
        }
        Command::Rotate {
            id,
            place: location,
            overlap,
        } => {
            let mut principals_file = PrincipalsFile::open(&location, global)?;
            let now = System.now();
            let end = now.plus_ms(u64::from(overlap) * 60_000);
            let Some(mut credential) = principals_file.credentials_for(&id).next_back().cloned()
            else {
                return Err(principals_file.unknown_principal_error(&id));
            };
            if !is_unexpired(&credential, now) {
                return Err(Failure::Unsuccessful(format!(
                    "`{id}` has expired: revoke it and add it again"
                )));
            }
            let token = random_secret();
            credential.token_hash = token_hash(&token);
            let workspace = principals_file.workspace.clone();
            let credentials = principals_file.document.principals.iter_mut();
            for before in credentials.filter(|it| it.id == id && it.workspace == workspace) {
                before.not_after = Some(before.not_after.map_or(end, |at| at.min(end)));
            }
            // Drop the principal's expired credentials.
            principals_file
                .document
                .principals
                .retain(|it| it.id != id || it.workspace != workspace || is_unexpired(it, now));
            principals_file.document.principals.push(credential);
            principals_file.write()?;
            print_token(screen, &id, &token);
            let renewed = update_stored_token(&principals_file, global, &id, &token)?;
            if !screen.is_json() {
                if renewed {
                    screen.line("the current context now uses the new token");
                }
                screen.line(&format!(
                    "the broker password is unchanged: to change it, delete `{}` and regenerate the broker \
                     configuration",
                    password_file(&principals_file.workspace, &id)
                ));
            }
        }
        Command::Revoke {
            id,
            place: location,
        } => revoke(PrincipalsFile::open(&location, global)?, &id, screen)?,
    }
    Ok(())
}

fn revoke(
    mut principals_file: PrincipalsFile,
    id: &PrincipalId,
    screen: Screen,
) -> Result<(), Failure> {
    if principals_file.credentials_for(id).next().is_none() {
        return Err(principals_file.unknown_principal_error(id));
    }
    let workspace = principals_file.workspace.clone();
    principals_file
        .document
        .principals
        .retain(|it| it.id != *id || it.workspace != workspace);
    principals_file.write()?;
    screen.print_result(&json!({ "id": id, "revoked": true }), || {
        format!(
            "revoked the tokens of `{id}` and its API access over NATS; its broker user and the \
             password file `{}` remain until you remove the user from the broker configuration\n\
             warning: its unfinished executions continue, and its votes still count: stop its executions \
             with `hold place --actor {id}`",
            password_file(&principals_file.workspace, id)
        )
    });
    Ok(())
}

fn password_file(workspace: &WorkspaceId, id: &PrincipalId) -> String {
    users::password_file(&caller_name(workspace, id))
}

/// Replaces the principal's token in the context and in the credentials file from which `up` regenerates the
/// context. Returns true if there was a token to replace.
fn update_stored_token(
    principals_file: &PrincipalsFile,
    global: &GlobalArgs,
    id: &PrincipalId,
    token: &str,
) -> Result<bool, Failure> {
    if principals_file.file != global.context_sibling("principals.json") {
        return Ok(false);
    }
    let renew = |identities: &mut BTreeMap<String, Identity>| {
        let mut renewed = false;
        for identity in identities
            .values_mut()
            .filter(|identity| identity.id == *id)
        {
            token.clone_into(&mut identity.token);
            renewed = true;
        }
        renewed
    };
    let kept = global.context_sibling(CREDENTIALS);
    let mut any = false;
    if let Ok(bytes) = fs::read(&kept) {
        let unreadable = || format!("cannot parse `{}`", kept.display());
        let mut identities = serde_json::from_slice(&bytes).with_context(unreadable)?;
        if renew(&mut identities) {
            let bytes = serde_json::to_vec_pretty(&identities).map_err(anyhow::Error::new)?;
            write_private(&kept, &bytes)
                .with_context(|| format!("cannot write `{}`", kept.display()))?;
            any = true;
        }
    }
    // The context exists only while the control plane is running.
    if let Ok(mut context) = global.context()
        && context.workspace == principals_file.workspace
        && renew(&mut context.identities)
    {
        global.write_context(&context)?;
        any = true;
    }
    Ok(any)
}

fn is_unexpired(credential: &Credential, now: Timestamp) -> bool {
    credential.not_after.is_none_or(|at| at > now)
}

/// The principals file, scoped to one workspace.
struct PrincipalsFile {
    file: PathBuf,
    workspace: WorkspaceId,
    document: Document,
    /// The lock that prevents concurrent changes to the file.
    _lock: Option<File>,
}

impl PrincipalsFile {
    /// Locks the file for editing and reads it.
    fn open(location: &PrincipalsFileArgs, global: &GlobalArgs) -> Result<Self, Failure> {
        let lock = lock(&location.file(global)?.with_extension("lock"))?;
        Ok(Self {
            _lock: Some(lock),
            ..Self::read(location, global)?
        })
    }

    fn read(location: &PrincipalsFileArgs, global: &GlobalArgs) -> Result<Self, Failure> {
        let workspace = match &location.workspace {
            Some(workspace) => workspace.clone(),
            None => global.context()?.workspace,
        };
        let file = location.file(global)?;
        Ok(Self {
            document: Document::read_unexpanded(&file).map_err(anyhow::Error::new)?,
            file,
            workspace,
            _lock: None,
        })
    }

    fn credentials_for(&self, id: &PrincipalId) -> impl DoubleEndedIterator<Item = &Credential> {
        let all = self.document.principals.iter();
        all.filter(move |credential| credential.id == *id && credential.workspace == self.workspace)
    }

    /// Writes the file, preserving its owner and permissions so that the services can still read it.
    fn write(&self) -> Result<(), Failure> {
        let before = fs::metadata(&self.file).ok();
        let bytes = serde_json::to_vec_pretty(&self.document).map_err(anyhow::Error::new)?;
        write_private(&self.file, &bytes)
            .with_context(|| format!("cannot write `{}`", self.file.display()))?;
        if let Some(before) = before {
            let kept = fs::set_permissions(&self.file, before.permissions())
                .and_then(|()| unix::fs::chown(&self.file, Some(before.uid()), Some(before.gid())));
            kept.with_context(|| {
                format!(
                    "cannot restore the owner and permissions of `{}`",
                    self.file.display()
                )
            })?;
        }
        Ok(())
    }

    fn unknown_principal_error(&self, id: &PrincipalId) -> Failure {
        let known: BTreeSet<_> = self
            .document
            .principals
            .iter()
            .filter(|credential| credential.workspace == self.workspace)
            .map(|credential| credential.id.as_str())
            .collect();
        let known: Vec<_> = known.into_iter().collect();
        Failure::Unsuccessful(format!(
            "`{id}` not found in workspace `{}`, which has {}",
            self.workspace,
            if known.is_empty() {
                "nobody".to_owned()
            } else {
                known.join(", ")
            }
        ))
    }
}

fn lock(path: &Path) -> Result<File, Failure> {
    let shown = path.display();
    let file = fs::OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)
        .with_context(|| format!("cannot open `{shown}`"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Failure::Unsuccessful(
            "another command is modifying the principals file: try again".to_owned(),
        )),
        Err(TryLockError::Error(error)) => {
            Err(anyhow::Error::new(error).context(format!("cannot lock `{shown}`")))?
        }
    }
}

fn print_token(screen: Screen, id: &PrincipalId, token: &str) {
    screen.print_result(&json!({ "id": id, "token": token }), || {
        format!(
            "token for `{id}`, shown only once:\n{token}\nto allow access over NATS, update the broker \
             configuration with `controlplane broker-config --principals`, or restart `up`"
        )
    });
}

fn list(principals_file: &PrincipalsFile, screen: Screen) {
    let own = || {
        let all = principals_file.document.principals.iter();
        all.filter(|credential| credential.workspace == principals_file.workspace)
    };
    let items: Vec<_> = own()
        .map(|credential| {
            json!({
                "id": credential.id, "type": credential.kind, "roles": credential.roles, "grants": credential.grants,
                "notAfter": credential.not_after,
            })
        })
        .collect();
    screen.print_result(
        &json!({ "workspace": principals_file.workspace, "items": items }),
        || {
            let rows: Vec<Vec<String>> = own()
                .map(|credential| {
                    let roles = credential.roles.iter().map(ToString::to_string);
                    let permissions_list: Vec<String> =
                        roles.chain(credential.grants.iter().cloned()).collect();
                    let kind = match credential.kind {
                        ActorType::User => "user",
                        ActorType::Service => "service",
                        ActorType::Agent => "agent",
                    };
                    vec![
                        credential.id.to_string(),
                        kind.to_owned(),
                        permissions_list.join(", "),
                        credential
                            .not_after
                            .map_or_else(String::new, |at| at.to_string()),
                    ]
                })
                .collect();
            screen.table(&["id", "type", "permissions", "expires"], &rows)
        },
    );
}
