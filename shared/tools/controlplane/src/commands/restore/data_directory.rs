//! Restores into a new data directory for `up`.

use std::{fs, path::Path};

use anyhow::Context as _;
use auth::principals::Document;
use client::{context::NatsTls, failure::Failure, secrets::write_private};
use journal::{generation::Settings, permissions::OPERATOR};
use local::up::{
    self, broker, child::Children, client_settings::ClientSettings, directory::Directory,
    saved_settings::SavedSettings, setup::LocalSetup,
};
use ops::{
    backup::{passwords::SavedPasswords, restore::RestoreSummary, source::Source},
    broker::BrokerSettings,
    users::{Passwords, callers},
};
use terminal::{screen::shell_quote, stop::Stop};

use super::{Run, locations};

/// The subdirectory that holds the restored data until it is verified. `up` rejects a data directory that contains
/// it.
const UNVERIFIED: &str = "restoring";

impl Run {
    /// Removes the partial data on failure. Returns `None` if the log did not need a restore.
    pub(super) async fn restore_to_directory(
        &mut self,
        stop: &Stop,
    ) -> Result<Option<RestoreSummary>, Failure> {
        let data = &self.args.data.clone();
        if fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Failure::Usage(format!(
                "`{}` is not empty: specify a new directory with `--data`",
                data.display()
            )));
        }
        let existed = data.exists();
        let unverified = data.join(UNVERIFIED);
        let restored = self.restore_unverified(&unverified, stop).await;
        let restored = restored.and_then(|restored| {
            move_to_parent(&unverified, data).map_err(|error| {
                Failure::Unsuccessful(format!("cannot write `{}`: {error}", data.display()))
            })?;
            Ok(restored)
        });
        if restored.is_err() {
            let _ = fs::remove_dir_all(if existed { &unverified } else { data });
        }
        restored
    }

    async fn restore_unverified(
        &mut self,
        path: &Path,
        stop: &Stop,
    ) -> Result<Option<RestoreSummary>, Failure> {
        let directory = Directory::open(path)?;
        let mut children = Children::new(self.screen, stop.force_token());
        let restored = stop
            .run_until_stopped(Box::pin(self.fill(&directory, &mut children)))
            .await;
        up::shut_down(&directory, self.screen, children).await;
        restored
    }

    async fn fill(
        &mut self,
        directory: &Directory,
        children: &mut Children,
    ) -> Result<Option<RestoreSummary>, Failure> {
        self.copy_checkpoint_key(directory)?;
        let saved = self.source.saved_settings().await?;
        let saved = saved.as_deref().map(SavedSettings::parse).transpose()?;
        let original_workspace = match self.source.backup() {
            Some(backup) => backup.workspace.as_ref(),
            None => saved.as_ref().map(SavedSettings::workspace),
        };
        let streams = self.source.stream_count()?;
        let up_args = up::Args {
            data: directory.root().to_owned(),
            nats_server: self.args.nats_server.clone(),
            streams: Some(streams),
            listen: Some(up::ANY_ADDRESS),
            workspace: self.args.workspace.as_ref().or(original_workspace).cloned(),
            store_key: self.args.store_key.clone(),
            ..up::Args::default()
        };
        let setup = LocalSetup::resolve(directory, &up_args, self.screen).await?;
        let clients = match &self.source {
            Source::Full { directory, .. } => ClientSettings::read(directory)?,
            Source::Storage(_) => None,
        };
        let in_backup = self.source.saved_passwords()?;
        let passwords = in_backup
            .as_ref()
            .or_else(|| saved.as_ref()?.passwords.as_ref());
        let original = clients.as_ref().and_then(|it| it.joined.as_ref());
        let original = original.or_else(|| saved.as_ref()?.joined());
        let joined = self.select_joined(original)?;
        if original.is_some() && joined.is_none() && !self.args.drill {
            self.advise("intents that were published after the backup remain in the server's inbox, and do not run: their publishers must repeat them");
        }
        let (broker, replicas) = if let Some(joined) = &joined {
            if let Some(saved) = passwords {
                saved.restore_services(&Passwords(directory.secrets()))?;
            }
            (Box::pin(joined.rejoin(&setup)).await?, self.args.replicas)
        } else {
            let running = broker::start(&setup, children).await?;
            let broker = BrokerSettings {
                url: running.url,
                tls: NatsTls::default(),
                passwords: running.passwords,
                streams,
            };
            (broker, running.replicas)
        };
        let target = self.prepare_storage(directory)?;
        let restored = if joined.is_some() && Box::pin(self.keeps_log(&broker)).await? {
            None
        } else {
            Some(Box::pin(self.restore(&broker, replicas, target)).await?)
        };
        // Other backups may have data that this log lacks.
        if let Some(list) = self.erasures.as_ref().filter(|it| !it.is_empty()) {
            ops::erasure::write_list(list, directory.root())?;
        }
        // Replay has already reported a catalog that cannot be read.
        if let Ok(catalogue) = ops::log::catalogue(&broker.required_options(OPERATOR)?).await {
            let advice = up::identities::adopt(&setup, &broker, &catalogue).await?;
            self.advice.extend(advice);
            if catalogue.principals().workspaces().next().is_none() {
                let principals =
                    shell_quote(&self.args.data.join("principals.json").to_string_lossy());
                self.advise(format!(
                    "the backup contains no users, and a schedule skips its runs while its owner is missing: add them \
                     first, with `controlplane user add ID --role ROLE --principals {principals} --workspace {}`",
                    setup.settings.workspace
                ));
            }
        }
        self.restore_passwords(directory, passwords)?;
        if let Some(clients) = clients
            && !self.args.drill
        {
            clients.restore(directory)?;
        }
        match saved {
            // The settings lead to the original's tools and recipients.
            _ if self.args.drill => {}
            Some(saved) => self.advice.extend(saved.restore(directory, &self.args.data)?),
            None => self.advise("the backup has no settings: repeat any `--bridge`, `--drafter`, `--durability`, `--erase-at` and `--notices` options, and connect the console's tools again"),
        }
        self.advise_start(joined.is_none());
        Ok(restored)
    }

    fn prepare_storage(&self, directory: &Directory) -> Result<Option<Settings>, Failure> {
        let target = locations::target(&self.args, &self.source);
        // Otherwise, `up` attaches the default storage, after it has upgraded the streams.
        let needs_storage = target.is_specified() || self.source.archive().is_some();
        needs_storage
            .then(|| up::storage::for_restore(directory, &target))
            .transpose()
    }

    fn restore_passwords(
        &mut self,
        directory: &Directory,
        saved: Option<&SavedPasswords>,
    ) -> Result<(), Failure> {
        // The original's workers must not be able to connect to a drill.
        if self.args.drill {
            return Ok(());
        }
        let principals = Document::read(&directory.principals()).map_err(anyhow::Error::new)?;
        let passwords = Passwords(directory.secrets());
        let restored = saved.map(|it| it.restore(&passwords, &callers(&principals)));
        let cause = match restored.transpose()? {
            Some(true) => return Ok(()),
            Some(false) => {
                "only the original's checkpoint key can decrypt the old ones (`--checkpoint-key`)"
            }
            None => "the backup has none",
        };
        let secrets = self.args.data.join("secrets");
        self.advise(format!(
            "workers and NATS clients get new broker passwords, because {cause}; to keep one, write it to its file in `{}`",
            secrets.display()
        ));
        Ok(())
    }

    fn copy_checkpoint_key(&self, directory: &Directory) -> Result<(), Failure> {
        let Some(file) = &self.args.checkpoint_key else {
            return Ok(());
        };
        ops::keys::read_key(file)?;
        let copied =
            fs::read(file).and_then(|key| write_private(&directory.checkpoint_key(), &key));
        Ok(copied.with_context(|| format!("cannot copy `{}`", file.display()))?)
    }

    fn advise_start(&mut self, has_own_store: bool) {
        let may_need_key = self
            .source
            .original()
            .is_none_or(|it| it.settings.key_file.is_some());
        if has_own_store && may_need_key && self.args.store_key.is_none() {
            self.advise("the restored store is not encrypted: add `--store-key` to encrypt it");
        }
        if self.args.at.is_some() {
            self.advise("if you use a project file, set it back too, because `up` applies it");
        }
        let data = shell_quote(&self.args.data.to_string_lossy());
        let keys = match self.args.checkpoint_key {
            Some(_) => "publisher key",
            None => "publisher and checkpoint keys",
        };
        self.advise(format!(
            "run `controlplane up --data {data}`; its own tokens and {keys} are new"
        ));
    }
}

/// Moves the contents of `inner` into its parent, then removes `inner`. `up` rejects the parent while `inner`
/// exists, so it never uses a partially moved directory.
fn move_to_parent(inner: &Path, outer: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(inner)? {
        let entry = entry?;
        fs::rename(entry.path(), outer.join(entry.file_name()))?;
    }
    fs::remove_dir(inner)
}
