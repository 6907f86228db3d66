//! Where the log has moved to. A full backup refers to the earlier location, which lacks the later erasures.

use contracts::time::Timestamp;
use serde::{Deserialize, Serialize};
use storage::Location;

use super::{Generation, error::StorageError};

const FILE: &str = "successor";

#[derive(Serialize, Deserialize)]
pub struct Successor {
    pub location: Location,
    pub since: Timestamp,
}

impl Generation {
    pub(crate) async fn write_successor(&self, successor: &Successor) -> Result<(), StorageError> {
        self.write(FILE, successor).await
    }

    /// A copy of the broker can have written this, while the original still uses the generation.
    pub async fn successor(&self) -> Result<Option<Successor>, StorageError> {
        match self.read(FILE).await {
            Err(StorageError::Missing { .. }) => Ok(None),
            read => read.map(Some),
        }
    }
}
