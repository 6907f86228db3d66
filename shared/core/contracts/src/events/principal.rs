//! Events about principals, which intake writes. An event without `by` records a change to the principals file.

use crate::{
    canonical::Digest,
    connection::Connection,
    facts::{Actor, ActorType},
    ids::{PrincipalId, SkillKey},
    principal::{Permissions, PrincipalSource, StoredToken},
    time::Timestamp,
};

payload! {
    /// A principal was added. If an earlier principal had the same ID, the two are unrelated.
    PrincipalAdded {
        principal_id: PrincipalId,
        #[serde(rename = "type")]
        kind: ActorType,
        source: PrincipalSource,
        permissions: Permissions,
        tokens: Vec<StoredToken>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
        added_at: Timestamp,
        /// The `addedAt` of the principal's entry in the principals file.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declared_at: Option<Timestamp>,
    }

    /// A principal's roles or grants were replaced.
    PrincipalChanged {
        principal_id: PrincipalId,
        permissions: Permissions,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
        changed_at: Timestamp,
    }

    /// Tokens of a principal were issued or revoked, or their expiry was changed.
    PrincipalTokensChanged {
        principal_id: PrincipalId,
        issued: Vec<StoredToken>,
        /// Existing tokens with a new expiry.
        updated: Vec<StoredToken>,
        /// The hashes of the tokens that were revoked, or removed after they expired.
        revoked: Vec<Digest>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
        changed_at: Timestamp,
    }

    /// A user connected or revoked their own account at a tool, or changed which hosts may use it.
    ConnectionChanged {
        principal_id: PrincipalId,
        skill: SkillKey,
        /// Absent if the connection was revoked.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        connection: Option<Connection>,
        by: Actor,
        changed_at: Timestamp,
    }

    /// A principal was revoked. Its tokens are rejected, its unused votes lapse, and its executions are held.
    PrincipalRevoked {
        principal_id: PrincipalId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
        revoked_at: Timestamp,
    }
}
