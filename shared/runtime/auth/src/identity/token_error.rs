//! Reasons for rejecting a token.

/// The maximum token size, checked before parsing. It is half the limit for a request head. Tokens that list the
/// user's groups can reach 12 KiB (Entra ID, with up to 200 groups).
pub const TOKEN_BYTES_MAX: usize = 32 * 1024;

/// Why a token is invalid. This is returned to the caller, so it contains no data from the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidToken {
    #[error("the token exceeds the limit of {TOKEN_BYTES_MAX} bytes")]
    TooLong,
    #[error(
        "the token is not a well-formed JWT (three base64url parts, two of them JSON objects): request a \
         signed JWT access token for this service from its issuer"
    )]
    Malformed,
    #[error("the token is signed with an algorithm that is not allowed")]
    Algorithm,
    #[error("the token has an unsupported critical header")]
    CriticalHeader,
    #[error("the token type (`typ`) is not allowed")]
    Type,
    #[error("the token issuer is unknown")]
    Issuer,
    /// The provider's keys could not be fetched. The token itself may be valid.
    #[error("cannot verify the token: the issuer's keys are unavailable")]
    KeysUnavailable { retry_after_seconds: u32 },
    #[error("the token is signed with an unknown key (`kid`)")]
    UnknownKey,
    #[error("the token's key cannot be used with its algorithm")]
    IncompatibleKey,
    #[error("the token signature is invalid")]
    Signature,
    #[error("the token has no expiration time (`exp`)")]
    NoExpiry,
    #[error("a time claim in the token is not a number of seconds")]
    MalformedTimeClaim,
    #[error("the token has expired: request a new one")]
    Expired,
    #[error("the token is not valid yet: check for clock skew")]
    NotYetValid,
    #[error("the token lifetime exceeds the maximum allowed for its issuer (`maxLifetimeSeconds`)")]
    LifetimeTooLong,
    #[error("the token is intended for a different audience")]
    Audience,
    #[error("the token belongs to a different sign-in attempt")]
    Nonce,
    #[error("the token was revoked")]
    Revoked,
    #[error("the token does not specify a principal")]
    NoPrincipal,
    #[error(
        "the principal name in the token is too long: the limit is 128 characters after escaping"
    )]
    PrincipalTooLong,
    #[error("the token's principal is defined locally and must use a local token")]
    LocalPrincipal,
    #[error("the token does not specify a workspace")]
    NoWorkspace,
    #[error("the token specifies a workspace that is not allowed for its issuer")]
    Workspace,
    #[error("the token does not specify whether its principal is a user, a service or an agent")]
    NoType,
    #[error(
        "the token omits the user's groups because there are too many (Entra ID group overage): map \
         app roles instead, or emit only the groups assigned to the application"
    )]
    GroupOverage,
}
