//! Reasons for the refusal of a token.

/// The maximum size of a token, checked before anything is parsed. It is half of the limit for a request's
/// head. Tokens that name the user's groups can have 12 KiB (Entra ID, with at most 200 groups).
pub const TOKEN_BYTES_MAX: usize = 32 * 1024;

/// The reason why a token is invalid. The caller sees it, so it contains nothing of the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error("the token is too long: it has at most {TOKEN_BYTES_MAX} bytes")]
    TooLong,
    #[error(
        "the token is not three parts of base64url, two of them JSON objects: ask its issuer for an \
         access token for this service, as a signed JWT"
    )]
    Form,
    #[error("the token is signed with an algorithm that is not allowed")]
    Algorithm,
    #[error("the token has a critical header that is not understood")]
    Critical,
    #[error("the token is of another type (`typ`)")]
    Type,
    #[error("the issuer of the token is not known")]
    Issuer,
    /// The token itself may be valid.
    #[error("the token cannot be verified: the keys of its issuer could not be had")]
    NoKeys { again_seconds: u32 },
    #[error("the token is signed with a key that is not known (`kid`)")]
    UnknownKey,
    #[error("the token names a key that is not fit for its algorithm")]
    UnfitKey,
    #[error("the signature of the token is wrong")]
    Signature,
    #[error("the token does not say until when it is good (`exp`)")]
    NoEnd,
    #[error("a time in the token is not a number of seconds")]
    Times,
    #[error("the token has expired: ask for a new one")]
    Expired,
    #[error("the token is not good yet: compare the clocks")]
    NotYet,
    #[error("the token is good for longer than the issuer may make them")]
    LivesTooLong,
    #[error("the token is meant for another audience")]
    Audience,
    #[error("the token belongs to another sign-in")]
    Nonce,
    #[error("the token was revoked")]
    Revoked,
    #[error("the token names no principal")]
    NoPrincipal,
    #[error("the token names a principal with too long a name")]
    LongPrincipal,
    #[error("the token names a principal who is known by other tokens")]
    LocalPrincipal,
    #[error("the token names no workspace")]
    NoWorkspace,
    #[error("the token names a workspace that the issuer has no say in")]
    Workspace,
    #[error("the token does not say whether its principal is a user, a service or an agent")]
    NoType,
    #[error(
        "the token omits the user's groups because there are too many (Entra ID group overage): map \
         app roles instead, or emit only the groups assigned to the application"
    )]
    GroupOverage,
}
