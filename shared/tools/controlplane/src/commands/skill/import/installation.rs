//! Installs the skills of an import, and disables those that it makes obsolete.

use std::{collections::BTreeSet, path::Path};

use bridge::proposal::{Note, PreviousImport, Revision};
use client::failure::Failure;
use contracts::{
    ids::{SkillKey, SkillVersion},
    manifest::SkillManifest,
    operations::skill::{DisableInput, DisableOutput, SkillStatus},
    problem::Code,
    registry::OperationName,
};
use ops::keys;
use skills::signature::Validity;
use terminal::session::GlobalArgs;

use crate::{
    commands::skill::{all_versions, install_and_warn},
    manifests::publisher_key,
};

/// The failure of an installation that nevertheless has, or may still have, an effect. The import must write its
/// files, because nothing else can serve or update the skill.
pub struct Unfinished(Failure);

impl Unfinished {
    /// Reports that the files were written, and returns the failure.
    pub fn report(self, global: &GlobalArgs, written: &Path) -> Failure {
        let note = format!(
            "the skill may be installed despite this error, so `{}` was written: repeat this command to finish the \
             installation",
            written.display()
        );
        global.screen().with_notes_to_stderr().note("note", &note);
        self.0
    }
}

/// Installs the manifests. An error means that none of them was installed.
pub async fn sign_and_install(
    global: &GlobalArgs,
    manifests: &[SkillManifest],
) -> Result<Option<Unfinished>, Failure> {
    let session = global.session("admin")?;
    let versions = all_versions(&session.api).await?.into_iter();
    let disabled = versions.filter(|it| it.status == SkillStatus::Disabled);
    let disabled: BTreeSet<_> = disabled
        .map(|it| format!("{}@{}", it.skill_key, it.version))
        .collect();
    for SkillManifest { skill, .. } in manifests {
        let id = format!("{}@{}", skill.key, skill.version);
        if disabled.contains(&id) {
            return Err(Failure::Unsuccessful(format!(
                "`{id}` is disabled, and an import does not enable it: import without `--install`, then run \
                 `skill sign` and `skill install`"
            )));
        }
    }
    let mut all_signed = Vec::new();
    for manifest in manifests {
        let key = publisher_key(global, &manifest.publisher.id)?;
        all_signed.push(keys::sign_manifest(manifest, &key, Validity::default())?);
    }
    for (index, signed) in all_signed.into_iter().enumerate() {
        let digest = signed.artifact.digest.clone();
        let installed = install_and_warn(&session, signed, digest, None).await;
        if matches!(&installed, Err(Failure::Rejected(it)) if it.code == Code::SkillVersionConflict.as_str())
        {
            global.screen().with_notes_to_stderr().note(
                "hint",
                "to install your edits, pass a higher `--skill-version`",
            );
        }
        if installed.as_ref().is_err_and(Failure::is_lowering) {
            let hint = "import without `--install`, then run `skill sign` and `skill install --lower <reason>`";
            global.screen().with_notes_to_stderr().note("hint", hint);
        }
        match installed {
            Ok(_) => {}
            Err(failure) if index > 0 || failure.is_outcome_unknown() => {
                return Ok(Some(Unfinished(failure)));
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(None)
}

/// Reports the skills and versions from earlier imports that the new bridge file does not serve. If `disables` is
/// set, also disables them, so that their pending calls fail instead of waiting for a worker.
pub async fn retire(
    global: &GlobalArgs,
    revision: &Revision,
    previous: &PreviousImport,
    disables: bool,
) -> Result<Vec<Note>, Failure> {
    let mut obsolete = Vec::new();
    for SkillManifest { skill, .. } in previous.manifests.values() {
        if revision
            .manifests
            .iter()
            .all(|it| it.skill.key != skill.key)
        {
            let key: SkillKey = skill.key.parse().map_err(anyhow::Error::new)?;
            obsolete.push((key, None, "has no remaining actions"));
        }
    }
    for (key, version) in &revision.dropped {
        obsolete.push((
            key.clone(),
            Some(version.clone()),
            "was imported from another server",
        ));
    }
    let mut notes = Vec::new();
    for (key, version, reason) in obsolete {
        let (name, only) = match &version {
            Some(version) => (format!("{key}@{version}"), format!(" --only {version}")),
            None => (key.to_string(), String::new()),
        };
        let explanation = format!("`{name}` {reason}");
        notes.push(Note::general(
            if disables && disable(global, &key, version, &explanation).await? {
                format!("{explanation} and has been disabled: its pending calls will fail")
            } else {
                format!("{explanation}: if it is installed, run `skill disable {key}{only}`")
            },
        ));
    }
    Ok(notes)
}

/// Disables a skill or one of its versions. Returns `false` if it was never installed.
async fn disable(
    global: &GlobalArgs,
    key: &SkillKey,
    version: Option<SkillVersion>,
    reason: &str,
) -> Result<bool, Failure> {
    let api = global.session("admin")?.api;
    let input = DisableInput {
        skill_key: key.clone(),
        disabled_by: api.principal.clone(),
        version,
        reason: Some(reason.to_owned()),
    };
    match api
        .call::<DisableOutput>(OperationName::SkillDisable, &input)
        .await
    {
        Ok(_) => Ok(true),
        Err(Failure::Rejected(rejection)) if rejection.status == 404 => Ok(false),
        Err(failure) => Err(failure),
    }
}
