//! The initial policy. A control plane without a policy denies everything, so `up` activates the built-in default
//! bundle with a development trust root, and reports that it did.

use std::fs;

use anyhow::Context as _;
use client::{
    api::{Api, ApiTransport},
    calls,
    context::Context,
    failure::Failure,
    retry::Backoff,
};
use contracts::{bundle::Bundle, problem::Code};
use domain::{catalogue::Catalogue, policy::NO_POLICY};
use ops::keys::{generate_key, trusted_publisher};
use terminal::screen::Screen;

use super::directory::Directory;

/// The publisher that a new control plane trusts.
pub const PUBLISHER: &str = "development";

const CONFLICT_RETRIES: usize = 6;

pub async fn run(
    directory: &Directory,
    context: &Context,
    catalogue: &Catalogue,
    trust: &[String],
    screen: Screen,
) -> Result<(), Failure> {
    policy(directory, context, catalogue, trust, screen).await?;
    // The installed tools work without it.
    if let Err(failure) = Box::pin(replace_lost_key(directory, context, screen)).await {
        screen.note(
            "warning",
            &format!(
                "tools cannot be added or changed until the next start: {}",
                failure.chain()
            ),
        );
    }
    Ok(())
}

/// Activates the default bundle if none is active. An active bundle is kept, but any publishers in `trust` that it
/// lacks are added to its trusted keys.
async fn policy(
    directory: &Directory,
    context: &Context,
    catalogue: &Catalogue,
    trust: &[String],
    screen: Screen,
) -> Result<(), Failure> {
    let active = catalogue
        .active_policy(&context.workspace)
        .map(|it| it.bundle.as_ref().clone());
    let mut wanted: Vec<&str> = trust.iter().map(String::as_str).collect();
    let mut bundle = if let Some(bundle) = &active {
        bundle.clone()
    } else {
        wanted.push(PUBLISHER);
        policy::defaults::default_bundle()
    };
    for publisher in wanted {
        let file = directory.keys().join(format!("{publisher}.pem"));
        if !file.exists() {
            generate_key(&file)?;
        }
        if add_trusted_key(&mut bundle, publisher, &file)? {
            let text = format!(
                "accepting skills signed by `{publisher}` with {} (a development trust root)",
                file.display()
            );
            screen.detail("trust", &text);
        }
    }
    if active.as_ref() == Some(&bundle) {
        let hash = bundle.hash().map_err(anyhow::Error::new)?;
        screen.detail("policy", &format!("bundle {hash} is active"));
        return Ok(());
    }
    let admin = Api::new(context, "admin", ApiTransport::Http)?;
    let based_on = catalogue
        .policy_version(&context.workspace)
        .unwrap_or(NO_POLICY);
    let message = match active {
        Some(_) => "Trust new development keys",
        None => "Start with the default policy",
    };
    let hash = calls::activate_policy(&admin, bundle, Some(based_on), Some(message))
        .await?
        .hash;
    let text = match active {
        Some(_) => {
            format!("activated bundle {hash}: the previous bundle plus the new trusted keys")
        }
        None => format!("no bundle was active; activated the default bundle {hash}"),
    };
    screen.detail("policy", &text);
    Ok(())
}

/// Creates and trusts a development key if there is none. A restore does not bring it back, and no tool could be added or
/// changed without one.
async fn replace_lost_key(
    directory: &Directory,
    context: &Context,
    screen: Screen,
) -> Result<(), Failure> {
    let key = directory.development_key();
    if key.exists() {
        return Ok(());
    }
    let admin = Api::new(context, "admin", ApiTransport::Http)?;
    // It gets its name only once it is trusted, so that the next start completes an interrupted attempt.
    let new = key.with_extension("new");
    let mut backoff = Backoff::default();
    let mut retries = 0..CONFLICT_RETRIES;
    loop {
        let active = calls::policy(&admin, None, None).await?;
        let mut bundle = active.bundle;
        if !bundle.trust.is_development() || !trusts_development_key(&bundle) {
            return Ok(());
        }
        if !new.exists() {
            generate_key(&new)?;
        }
        if !add_trusted_key(&mut bundle, PUBLISHER, &new)? {
            break;
        }
        let message = Some("Trust a new development key");
        match calls::activate_policy(&admin, bundle, Some(active.summary.hash), message).await {
            // A restore leaves the later prohibitions as a policy for the verifier.
            Err(failure) if failure.has_code(Code::VersionConflict) && retries.next().is_some() => {
                backoff.wait().await;
            }
            activated => break activated.map(drop)?,
        }
    }
    fs::rename(&new, &key).with_context(|| format!("cannot write `{}`", key.display()))?;
    screen.note(
        "trust",
        &format!("new tools are signed with the new key {}", key.display()),
    );
    Ok(())
}

/// Returns the first policy of an additional workspace: the default bundle, which also trusts the development key if
/// the directory `keys` contains one.
pub fn initial_bundle(keys: Option<&std::path::Path>) -> Result<Bundle, Failure> {
    let mut bundle = policy::defaults::default_bundle();
    let key = keys.map(|keys| keys.join(format!("{PUBLISHER}.pem")));
    if let Some(key) = key.filter(|key| key.exists()) {
        add_trusted_key(&mut bundle, PUBLISHER, &key)?;
    }
    Ok(bundle)
}

/// Adds this control plane's development key to a bundle that trusts only those of others, such as one from git.
/// Returns true if the bundle changed.
pub fn adopt_bundle(bundle: &mut Bundle, keys: &std::path::Path) -> Result<bool, Failure> {
    let key = keys.join(format!("{PUBLISHER}.pem"));
    Ok(trusts_development_key(bundle) && key.exists() && add_trusted_key(bundle, PUBLISHER, &key)?)
}

fn trusts_development_key(bundle: &Bundle) -> bool {
    let mut publishers = bundle.trust.publishers.iter();
    publishers
        .any(|it| it.id == PUBLISHER && !it.keys.is_empty() && it.provenances.contains(PUBLISHER))
}

/// Adds a publisher's key to the keys that the bundle trusts. Returns true if the bundle changed.
fn add_trusted_key(
    bundle: &mut Bundle,
    publisher: &str,
    key: &std::path::Path,
) -> Result<bool, Failure> {
    let trusted = trusted_publisher(publisher, key)?;
    let publishers = &mut bundle.trust.publishers;
    let Some(known) = publishers.iter_mut().find(|known| known.id == publisher) else {
        publishers.push(trusted);
        return Ok(true);
    };
    let mut added = false;
    for key in trusted.keys {
        if !known.keys.iter().any(|it| it.public_key == key.public_key) {
            known.keys.push(key);
            added = true;
        }
    }
    for provenance in trusted.provenances {
        added |= known.provenances.insert(provenance);
    }
    Ok(added)
}
