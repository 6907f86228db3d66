//! Creates the secrets that a cluster's directory lacks, and writes its context and bundles.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use anyhow::Context as _;
use auth::principals::{Credential, token_hash};
use client::{
    context::{BrokerUser, Context, Identity},
    failure::Failure,
    secrets::random_secret,
};
use contracts::{
    facts::ActorType,
    ids::{PrincipalId, WorkspaceId},
    registry::Role,
    registry::deployment::{INTAKE_PORT, PROJECTOR_PORT},
};
use journal::{generation::Location, permissions::OPERATOR};
use serde::Serialize;

use super::{
    contents::Contents,
    directory::{
        CA_CERTIFICATE, CHECKPOINT_KEY, CONTEXT, CREDENTIALS_KEY, DEFINITION, Definition,
        Directory, PRINCIPALS, SESSION_KEY, STORAGE_CREDENTIALS, STORAGE_KEY, read_json, read_text,
    },
};
use crate::{
    keys::checkpoint_verifier,
    storage::{StorageArgs, check_key},
    users::WORKER,
};

#[derive(Debug, clap::Args)]
#[command(mut_arg("storage_credentials", |it| it.help("The bucket's `AWS_*` variables")))]
pub struct Args {
    /// 1, 3 or 5 names
    #[arg(value_name = "HOST")]
    hosts: Vec<String>,
    #[command(flatten)]
    pub directory: Directory,
    /// Public HTTPS address
    #[arg(long)]
    url: Option<String>,
    /// Add a workspace's workers [default: demo]
    #[arg(long = "workspace", value_name = "WORKSPACE")]
    workspaces: Vec<WorkspaceId>,
    /// Run the tools and channels of the project in this directory of the hosts
    #[arg(long, value_name = "DIR")]
    project: Option<PathBuf>,
    #[command(flatten)]
    storage: StorageArgs,
    /// Run without continuous backup
    #[arg(long, conflicts_with_all = ["storage", "storage_key", "storage_credentials"])]
    no_storage: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub bundles: Vec<PathBuf>,
    pub checkpoint_key: String,
    pub warning: Option<&'static str>,
}

pub fn run(args: &Args) -> Result<Report, Failure> {
    let directory = &args.directory;
    let definition = define(args)?;
    directory.create()?;
    import_storage_secrets(args, &definition)?;
    if directory.path(DEFINITION).exists() {
        // New keys would make the backup unreadable and invalidate the auditors' checkpoints.
        for file in [CHECKPOINT_KEY, STORAGE_KEY].map(|it| directory.path(it)) {
            if !file.exists() {
                return Err(Failure::Usage(format!(
                    "`{}` is missing: restore it from your copy",
                    file.display()
                )));
            }
        }
    }
    for name in [SESSION_KEY, CREDENTIALS_KEY, STORAGE_KEY] {
        if !directory.path(name).exists() {
            directory.write(name, &random_secret())?;
        }
    }
    let checkpoint_key = checkpoint_verifier(&directory.path(CHECKPOINT_KEY))?.to_string();
    write_context(directory, &definition, &checkpoint_key)?;
    directory.write_json(DEFINITION, &definition)?;

    let contents = Contents::new(directory, &definition)?;
    let mut bundles = Vec::new();
    for host in &definition.hosts {
        let name = format!("{host}.bundle");
        directory.write_json(&name, &contents.bundle(host, &checkpoint_key)?)?;
        bundles.push(directory.path(&name));
    }
    let warning = match &definition.storage {
        None => Some("the cluster has no continuous backup: add one with `--storage`"),
        Some(Location::Bucket(_)) if !directory.path(STORAGE_CREDENTIALS).exists() => Some(
            "the bundles have no credentials for the bucket: pass `--storage-credentials`, unless the hosts have their own",
        ),
        Some(_) => None,
    };
    Ok(Report {
        bundles,
        checkpoint_key,
        warning,
    })
}

/// Applies the options to the saved definition.
fn define(args: &Args) -> Result<Definition, Failure> {
    let file = args.directory.path(DEFINITION);
    let mut definition = if file.exists() {
        args.directory.definition()?
    } else {
        Definition {
            hosts: args.hosts.clone(),
            url: None,
            storage: None,
            workspaces: Vec::new(),
            serves: None,
            streams: 1,
            encrypt_store: false,
            project: None,
        }
    };
    if !args.hosts.is_empty() && args.hosts != definition.hosts {
        return Err(Failure::Usage(format!(
            "`{}` has the hosts {}: omit the hosts, or create another cluster with `--dir`",
            file.display(),
            definition.hosts.join(", ")
        )));
    }
    if args.no_storage && definition.storage.is_some() {
        return Err(Failure::Usage(
            "the cluster's storage holds its archive: omit `--no-storage`".to_owned(),
        ));
    }
    definition.url = args.url.clone().or(definition.url);
    definition.project = args.project.clone().or(definition.project);
    definition.storage = args.storage.storage.clone().or(definition.storage);
    for workspace in &args.workspaces {
        if !definition.workspaces.contains(workspace) {
            definition.workspaces.push(workspace.clone());
        }
    }
    if definition.workspaces.is_empty() {
        definition
            .workspaces
            .push("demo".parse::<WorkspaceId>().map_err(anyhow::Error::new)?);
    }
    definition.validate()?;
    let needs_storage = args.storage.is_specified() || !(file.exists() || args.no_storage);
    if needs_storage && definition.storage.is_none() {
        return Err(Failure::Usage("the cluster would have no backup: specify `--storage s3://BUCKET/PREFIX`, or `--no-storage`".to_owned()));
    }
    Ok(definition)
}

fn import_storage_secrets(args: &Args, definition: &Definition) -> Result<(), Failure> {
    let directory = &args.directory;
    let Some(current) = directory.storage(definition) else {
        return Ok(());
    };
    let wanted = args.storage.applied_to(current.clone());
    let Some(key_file) = &wanted.key_file else {
        return Err(Failure::Usage(
            "a cluster's storage is always encrypted: omit `--storage-key off`".to_owned(),
        ));
    };
    if wanted.key_file != current.key_file {
        check_key(&wanted)?;
        let key = read_text(key_file)?;
        if !directory.path(STORAGE_KEY).exists() {
            directory.write(STORAGE_KEY, &key)?;
        } else if directory.read(STORAGE_KEY)?.trim() != key.trim() {
            return Err(Failure::Usage(format!(
                "`{}` contains another key, and keys are never overwritten: omit `--storage-key`",
                directory.path(STORAGE_KEY).display()
            )));
        }
    }
    if let Some(file) = &wanted.credentials_file {
        directory.write(STORAGE_CREDENTIALS, &read_text(file)?)?;
    } else if let Some(file) = &current.credentials_file {
        std::fs::remove_file(file)
            .with_context(|| format!("cannot delete `{}`", file.display()))?;
    }
    Ok(())
}

fn write_context(
    directory: &Directory,
    definition: &Definition,
    checkpoint_key: &str,
) -> Result<(), Failure> {
    let workspace = definition.first_workspace()?;
    let identities = if directory.path(CONTEXT).exists() {
        read_json::<Context>(&directory.path(CONTEXT))?.identities
    } else {
        add_administrator(directory, workspace)?
    };
    let Some(host) = definition.hosts.first() else {
        unreachable!("a valid definition has a host")
    };
    let broker = directory.broker(definition)?;
    let broker_user = |user: &str| BrokerUser {
        user: user.to_owned(),
        password_file: directory.passwords().file(user),
    };
    let mut context = Context {
        url: format!("https://{host}:{INTAKE_PORT}"),
        queries_url: Some(format!("https://{host}:{PROJECTOR_PORT}")),
        nats_url: broker.url,
        ca_file: Some(directory.path(CA_CERTIFICATE)),
        cert_file: None,
        key_file: None,
        nats_tls: broker.tls,
        workspace: workspace.clone(),
        streams: definition.streams,
        identities,
        reader: Some(broker_user(OPERATOR)),
        worker: Some(broker_user(WORKER)),
        checkpoint_key: Some(checkpoint_key.to_owned()),
        keys: None,
    };
    if let Some(url) = definition.public_url()? {
        context.url = url.origin().ascii_serialization();
        context.queries_url = None;
        context.ca_file = None;
    }
    Ok(directory.write_json(CONTEXT, &context)?)
}

/// Replaces any earlier token, so deleting the context rotates it.
fn add_administrator(
    directory: &Directory,
    workspace: &WorkspaceId,
) -> anyhow::Result<BTreeMap<String, Identity>> {
    let id: PrincipalId = Role::Admin.as_str().parse()?;
    let token = random_secret();
    let mut document = directory.principals()?;
    document
        .principals
        .retain(|it| !it.belongs_to(workspace, &id));
    document.principals.push(Credential {
        id: id.clone(),
        kind: ActorType::User,
        workspace: workspace.clone(),
        roles: [Role::Admin, Role::UserAdmin].into(),
        grants: BTreeSet::new(),
        token_hash: token_hash(&token),
        not_after: None,
        added_at: None,
    });
    directory.write_json(PRINCIPALS, &document)?;
    Ok([(
        id.to_string(),
        Identity {
            id,
            token,
            broker: None,
        },
    )]
    .into())
}
