//! `skill keygen` and `skill sign`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::time::Timestamp;
use host::clock::{Ambient as _, System};
use ops::{
    keys::{generate_key, sign_manifest},
    manifest::read_manifest,
};
use serde_json::json;
use skills::{
    review::{self, Review},
    signature::Validity,
};
use terminal::{screen::print_line, session::GlobalArgs};

use super::print_findings;
use crate::manifests::publisher_key;

pub fn keygen(global: &GlobalArgs, out: &Path) -> Result<(), Failure> {
    if out.exists() {
        return Err(Failure::Usage(format!(
            "`{}` already exists: keys are never overwritten",
            out.display()
        )));
    }
    let public_key = generate_key(out)?;
    let report = json!({ "privateKeyFile": out, "publicKey": public_key });
    global.screen().print_result(&report, || {
        format!(
            "private key  {}\npublic key   {public_key}\ntrust it by adding it to a publisher in \
             the bundle's `trust`, as `{{\"publicKey\": \"…\"}}`",
            out.display()
        )
    });
    Ok(())
}

pub fn sign(
    global: &GlobalArgs,
    manifest: &Path,
    key: Option<PathBuf>,
    out: Option<&Path>,
    expires_at: Option<Timestamp>,
) -> Result<(), Failure> {
    let unsigned = read_manifest(manifest)?;
    // Sign despite review errors, because the manifest may be intended for another control plane.
    let Review {
        errors: faults,
        warnings,
    } = review::full_review(&unsigned);
    print_findings(global.screen(), "fault", &faults);
    print_findings(global.screen(), "warning", &warnings);
    let key = match key {
        Some(key) => key,
        None => publisher_key(global, &unsigned.publisher.id)?,
    };
    let validity = Validity {
        issued_at: Some(System.now()),
        expires_at,
    };
    let signed = sign_manifest(&unsigned, &key, validity)?;
    let text = serde_json::to_string_pretty(&signed).map_err(anyhow::Error::new)?;
    let Some(out) = out else {
        print_line(&text);
        return Ok(());
    };
    fs::write(out, text + "\n").with_context(|| format!("cannot write `{}`", out.display()))?;
    let report = json!({ "manifest": out, "publisher": signed.publisher.id });
    global.screen().print_result(&report, || {
        format!("signed for `{}`: {}", signed.publisher.id, out.display())
    });
    Ok(())
}
