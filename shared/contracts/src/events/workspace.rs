//! Events about workspaces, which intake writes.

use crate::{canonical::Digest, facts::Actor, ids::PrincipalId, time::Timestamp};

payload! {
    /// A workspace was created. Its first administrator is added by a separate event.
    WorkspaceCreated {
        admin_id: PrincipalId,
        /// The SHA-256 hash of the first administrator's token.
        admin_token_hash: Digest,
        /// A principal of the workspace `global`.
        by: Actor,
        created_at: Timestamp,
    }
}
