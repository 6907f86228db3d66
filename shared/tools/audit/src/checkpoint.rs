//! Verifies the signature of a checkpoint against the trusted keys.

use std::path::Path;

use client::failure::Failure;
use contracts::operations::evidence::GetOutput;
use domain::evidence::checkpoint::{Checkpoint, Verifier};
use terminal::session::GlobalArgs;

/// The trusted checkpoint keys.
#[derive(Debug, Clone, clap::Args)]
pub struct Keys {
    /// Public key of the log's signer, as `<name>+<8 digits>+<key>`; repeat it if the key was rotated [default: the
    /// key in a context created by `up`]
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<Verifier>,
}

impl Keys {
    pub fn is_specified(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Returns the keys given on the command line, or else the context's key.
    pub fn trusted(&self, global: &GlobalArgs) -> Vec<Verifier> {
        if !self.keys.is_empty() {
            return self.keys.clone();
        }
        let own = || global.context().ok()?.checkpoint_key?.parse().ok();
        own().into_iter().collect()
    }

    /// Reads a checkpoint and verifies that one of the keys signed it.
    pub fn open(&self, global: &GlobalArgs, file: &Path) -> Result<Checkpoint, Failure> {
        let note = client::input::read_normalized(file)?;
        // An evidence file also contains a checkpoint.
        let evidence = serde_json::from_str::<GetOutput>(&note);
        let note = evidence.map_or(note, |evidence| evidence.checkpoint);
        let trusted_keys = self.require_trusted(global)?;
        verify_note(&trusted_keys, &note, &file.display().to_string())
    }

    pub fn require_trusted(&self, global: &GlobalArgs) -> Result<Vec<Verifier>, Failure> {
        let trusted_keys = self.trusted(global);
        if trusted_keys.is_empty() {
            return Err(Failure::Usage(
                "specify the log's public key with `--key`: you can get it from the control plane's operator"
                    .to_owned(),
            ));
        }
        Ok(trusted_keys)
    }
}

pub fn verify_note(
    trusted_keys: &[Verifier],
    note: &str,
    subject: &str,
) -> Result<Checkpoint, Failure> {
    let mut cause = "no key is available".to_owned();
    for verifier in trusted_keys {
        match verifier.open(note) {
            Ok(checkpoint) => return Ok(checkpoint),
            Err(error) => cause = error.to_string(),
        }
    }
    Err(Failure::Unsuccessful(format!("{subject}: {cause}")))
}
