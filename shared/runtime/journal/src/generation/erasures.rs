//! The tombstones of hidden erasures, from which a restored log hides them again.

use contracts::canonical::Digest;

use super::{Generation, error::StorageError};
use crate::erased::PendingErasure;

const ERASURES: &str = "erasures";

impl Generation {
    pub(crate) async fn write_erasure(&self, erasure: &PendingErasure) -> Result<(), StorageError> {
        self.write(&format!("{ERASURES}/{}", erasure.record), erasure)
            .await
    }

    pub(crate) async fn delete_erasure(&self, record: Digest) -> Result<(), StorageError> {
        self.delete(&format!("{ERASURES}/{record}")).await
    }

    pub(crate) async fn erasures(&self) -> Result<Vec<PendingErasure>, StorageError> {
        let mut erasures = Vec::new();
        for name in self.list(ERASURES).await? {
            erasures.push(self.read(&format!("{ERASURES}/{name}")).await?);
        }
        Ok(erasures)
    }
}
