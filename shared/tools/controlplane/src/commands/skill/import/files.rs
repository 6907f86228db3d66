//! The files that an import writes: one manifest per skill (a large import is split into several skills), the
//! bridge file, and the unedited proposal.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use bridge::{
    file::BridgeFile,
    proposal::{PreviousImport, Revision},
};
use client::{failure::Failure, input::InputText};
use contracts::{ids::SkillKey, manifest::SkillManifest};
use domain::skill::{part_key, part_number};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

pub struct Files<'a> {
    pub directory: &'a Path,
    pub key: &'a SkillKey,
}

impl Files<'_> {
    pub fn manifest(&self, key: &str) -> PathBuf {
        self.directory.join(format!("{key}.skill.json"))
    }

    pub fn bridge(&self) -> PathBuf {
        self.directory.join(format!("{}.bridge.json", self.key))
    }

    fn proposed(&self) -> PathBuf {
        self.directory.join(format!("{}.import.json", self.key))
    }

    pub fn read_bridge(&self) -> Result<Option<BridgeFile>, Failure> {
        read(&self.bridge(), &BridgeFile::schema())
    }

    /// Reads the files of the previous import. An invalid file stops the import, because
    /// overwriting it would lose its edits.
    pub fn read(&self) -> Result<PreviousImport, Failure> {
        let mut previous = PreviousImport {
            bridge: self.read_bridge()?,
            proposed: read(&self.proposed(), &json!({}))?,
            ..PreviousImport::default()
        };
        let entries = fs::read_dir(self.directory.join(".")).into_iter().flatten();
        let numbers = entries.flatten().filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            part_number(self.key, name.strip_suffix(".skill.json")?)
        });
        for number in numbers.chain([1]) {
            let file = self.manifest(&part_key(self.key, number));
            let manifest = read(&file, &SkillManifest::schema())?;
            previous.manifests.extend(manifest.map(|it| (number, it)));
        }
        Ok(previous)
    }

    /// Writes the files. The previous content of a changed file is kept as `<file>.bak`.
    pub fn write(&self, revision: &Revision, previous: &PreviousImport) -> Result<(), Failure> {
        fs::create_dir_all(self.directory)
            .with_context(|| format!("cannot create `{}`", self.directory.display()))?;
        let mut written = Vec::new();
        for manifest in &revision.manifests {
            let file = self.manifest(&manifest.skill.key);
            replace(&file, manifest)?;
            written.push(file);
        }
        let old = previous.manifests.keys();
        let old = old.map(|number| self.manifest(&part_key(self.key, *number)));
        for file in old.filter(|file| !written.contains(file)) {
            fs::rename(&file, backup(&file))
                .with_context(|| format!("cannot rename `{}`", file.display()))?;
        }
        replace(&self.bridge(), &revision.bridge)?;
        let proposed = serde_json::to_string(&revision.proposed).map_err(anyhow::Error::new)?;
        write(&self.proposed(), &proposed)
    }
}

pub fn read<T: DeserializeOwned>(file: &Path, schema: &Value) -> Result<Option<T>, Failure> {
    if fs::metadata(file).is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        return Ok(None);
    }
    InputText::read_file(file)?.document(schema).map(Some)
}

pub fn replace(file: &Path, content: &impl Serialize) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(content).map_err(anyhow::Error::new)? + "\n";
    if fs::read(file).is_ok_and(|old| old != text.as_bytes()) {
        fs::copy(file, backup(file))
            .with_context(|| format!("cannot back up `{}`", file.display()))?;
    }
    write(file, &text)
}

fn write(file: &Path, text: &str) -> Result<(), Failure> {
    Ok(fs::write(file, text).with_context(|| format!("cannot write `{}`", file.display()))?)
}

fn backup(file: &Path) -> PathBuf {
    file.with_extension("json.bak")
}
