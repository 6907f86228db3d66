//! Principals as the log records them: their origin, permissions and tokens.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    facts::ActorType,
    registry::{Grant, Role},
    time::Timestamp,
};

/// The maximum number of active principals in a workspace above which the API adds no more. Every service keeps them
/// in memory.
pub const PRINCIPALS_MAX: usize = 10_000;

/// The maximum number of unexpired tokens of one principal that the API issues.
pub const TOKENS_MAX: usize = 10;

/// The maximum number of individual grants that the API assigns to one principal.
pub const GRANTS_MAX: usize = 100;

/// The default time for which earlier tokens remain valid after a rotation.
pub const OVERLAP_MINUTES_DEFAULT: u32 = 60;

/// An invitation starts with this prefix, and is exchanged for a token at this path.
pub const INVITATION_PREFIX: &str = "cpi_";
pub const INVITATIONS_PATH: &str = "/v1/invitations";

/// The start of the ID of a channel's principal, before the channel's name.
pub const CHANNEL_PREFIX: &str = "channel-";

/// The start of a grant that makes its holder a member of a team.
pub const TEAM_GRANT: &str = "team.";

/// Where a principal is defined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PrincipalSource {
    /// It was added through the API.
    Api,
    /// It is declared in the principals file.
    File,
    /// It signs in through an identity provider, which also determines its type and permissions.
    Provider,
}

impl PrincipalSource {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Api => "api",
            Self::File => "file",
            Self::Provider => "provider",
        }
    }
}

/// The roles and grants of a principal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Permissions {
    pub roles: BTreeSet<String>,
    /// The grants that were assigned individually.
    pub grants: BTreeSet<String>,
    /// All grants that the principal held as a result, when the event was written. A later release may add grants to
    /// a role.
    pub effective_grants: BTreeSet<String>,
}

impl Permissions {
    pub fn new(kind: ActorType, roles: &BTreeSet<Role>, grants: BTreeSet<String>) -> Self {
        Self {
            roles: roles.iter().map(ToString::to_string).collect(),
            effective_grants: effective_grants(kind, roles, &grants),
            grants,
        }
    }

    /// Returns the roles that this build knows.
    pub fn known_roles(&self) -> BTreeSet<Role> {
        self.roles.iter().filter_map(|it| it.parse().ok()).collect()
    }

    /// Returns whether the same roles and individual grants are assigned.
    pub fn is_same_assignment(&self, other: &Self) -> bool {
        self.roles == other.roles && self.grants == other.grants
    }
}

/// Returns the grants that a principal of this type holds through its roles and individual grants.
pub fn effective_grants(
    kind: ActorType,
    roles: &BTreeSet<Role>,
    grants: &BTreeSet<String>,
) -> BTreeSet<String> {
    let from_roles = roles.iter().flat_map(|role| role.grants_for(kind));
    let all = from_roles.map(|it| it.to_string()).chain(grants.clone());
    let is_allowed = |name: &String| {
        let grant = name.parse::<Grant>().ok();
        grant.is_none_or(|grant| grant.may_be_held_by(kind))
    };
    all.filter(is_allowed).collect()
}

/// A bearer token. Only its hash is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoredToken {
    /// The SHA-256 hash of the token.
    pub hash: Digest,
    /// The time from which the token is rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Timestamp>,
}

impl StoredToken {
    pub fn is_valid_at(&self, now: Timestamp) -> bool {
        self.not_after.is_none_or(|expires_at| now < expires_at)
    }
}
