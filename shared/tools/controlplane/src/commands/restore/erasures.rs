//! Applies the erasures that followed a full backup.

use erasure::list::ErasureList;
use journal::{format_error_chain, generation::Settings};
use local::up::directory::STORE;
use ops::{
    backup::{
        erasures::{self, LaterErasures},
        restore::{Purpose, RestoreSummary},
    },
    storage::StorageArgs,
};
use terminal::{screen::count, stop::Stop};

use super::Run;
use crate::offline_erasure::erase_due;

const REPEAT: &str = "warning: data that was erased after the backup may be readable again: before you start, run `erase --repeat` with the original's `erasures.jsonl` or `report erasures --json`";

impl Run {
    /// Returns `None` if the source has all erasures, or the original's storage is unavailable.
    pub(super) async fn read_later_erasures(
        &mut self,
        target: Option<Settings>,
    ) -> Option<ErasureList> {
        if self.source.backup().is_none() || self.args.purpose() == Purpose::Erasure {
            return None;
        }
        let Some(original) = self.source.original() else {
            self.advise(REPEAT);
            return None;
        };
        let files = StorageArgs {
            storage: None,
            ..self.args.storage.clone()
        };
        let own = original.settings.clone();
        let mut storages = Vec::from_iter(target);
        storages.extend([files.applied_to(own.clone()), own]);
        self.screen
            .note("storage", "reading the erasures that followed the backup");
        match Box::pin(erasures::read(original, &storages)).await {
            Ok(LaterErasures { list, unread }) => {
                for location in &unread {
                    self.is_storage_outdated = true;
                    self.advise(format!(
                        "the original has moved to the storage `{location}`, whose erasures were not read: restore again with it as `--storage`"
                    ));
                }
                if self.is_storage_outdated {
                    self.advise(REPEAT);
                }
                Some(list)
            }
            Err(error) => {
                self.is_storage_outdated = true;
                let cause = format_error_chain(&error);
                self.advise(format!("cannot read the original's storage: {cause}"));
                self.advise(REPEAT);
                None
            }
        }
    }

    /// Erases the requested data at once if the restore created the store. Otherwise, the projector does so when it starts.
    pub(super) async fn apply_later_erasures(
        &mut self,
        restored: &RestoreSummary,
        has_directory: bool,
        stop: &Stop,
    ) {
        let Some(requested) = restored.erased_again else {
            return;
        };
        if requested == 0 {
            if !self.is_storage_outdated {
                let line = "the storage has no later erasure of the restored data";
                self.advice.insert(0, line.to_owned());
            }
            return;
        }
        let mut lines = vec![format!(
            "{} had been erased after the backup",
            count(requested, "restored item")
        )];
        let mut pending = requested;
        if has_directory && self.args.data.join(STORE).exists() {
            let nats_server = self.args.nats_server.clone();
            match Box::pin(erase_due(&self.args.data, nats_server, self.screen, stop)).await {
                Ok(fulfilled) => {
                    pending = pending.saturating_sub(fulfilled);
                    lines.push(format!("erased {fulfilled} of them again"));
                }
                Err(error) => lines.push(format!("cannot erase them now: {error}")),
            }
        }
        if pending > 0 {
            lines.push(format!(
                "{} readable until the running control plane can erase them, which an unfinished execution or a restored legal hold prevents: check `controlplane erasure list` and `erasure show`",
                if pending == requested { "they stay" } else { "the others stay" }
            ));
        }
        self.advice.insert(0, lines.join("; "));
    }
}
