//! Keeps the tokens that `up` stores in step with its principals file.

use std::{collections::BTreeMap, fs};

use anyhow::Context as _;
use auth::principals::token_hash;
use client::{
    context::{CREDENTIALS, Identity},
    failure::Failure,
    secrets::write_private,
};
use contracts::canonical::Digest;
use ops::principals_file::Location;
use terminal::session::GlobalArgs;

/// Returns whether this is the file in the data directory of the current context.
pub fn belongs_to_context(location: &Location, global: &GlobalArgs) -> bool {
    location.file == global.context_sibling("principals.json")
}

/// Replaces a token with one of the `earlier` hashes in the context and in the credentials file from which `up` regenerates the
/// context. Returns true if there was a token to replace.
pub fn update_stored_token(
    location: &Location,
    global: &GlobalArgs,
    earlier: &[Digest],
    token: &str,
) -> Result<bool, Failure> {
    if !belongs_to_context(location, global) {
        return Ok(false);
    }
    let renew = |identities: &mut BTreeMap<String, Identity>| {
        let mut renewed = false;
        for identity in identities
            .values_mut()
            .filter(|identity| earlier.contains(&token_hash(&identity.token)))
        {
            token.clone_into(&mut identity.token);
            renewed = true;
        }
        renewed
    };
    let kept = global.context_sibling(CREDENTIALS);
    let mut any = false;
    if let Ok(bytes) = fs::read(&kept) {
        let unreadable = || format!("cannot parse `{}`", kept.display());
        let mut identities = serde_json::from_slice(&bytes).with_context(unreadable)?;
        if renew(&mut identities) {
            let bytes = serde_json::to_vec_pretty(&identities).map_err(anyhow::Error::new)?;
            write_private(&kept, &bytes)
                .with_context(|| format!("cannot write `{}`", kept.display()))?;
            any = true;
        }
    }
    // The context exists only while the control plane is running.
    if let Ok(mut context) = global.context()
        && context.workspace == location.workspace
        && renew(&mut context.identities)
    {
        global.write_context(&context)?;
        any = true;
    }
    Ok(any)
}
