//! An API description in one or more local files, and the references between its parts.

use std::{
    collections::{BTreeSet, HashMap},
    fs,
    path::{Path, PathBuf},
};

use contracts::{canonical::parsing::text, pointer::join};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::yaml;

/// The maximum file size. The largest public API descriptions are about 40 MiB.
const FILE_BYTES_MAX: u64 = 128 * 1024 * 1024;

/// The maximum length of a chain of references to other references.
const HOPS_MAX: usize = 64;

/// A root file and every file that it references, directly or indirectly.
pub struct Document {
    files: Vec<File>,
    /// The schemas that have an `$id`: their file and JSON pointer.
    ids: HashMap<String, (usize, String)>,
}

struct File {
    /// The file name without extension.
    stem: String,
    value: Value,
    /// The files that this file references, or the error for each unreadable one. An error affects only the
    /// operations that use that file.
    links: HashMap<String, Result<usize, String>>,
    /// The JSON pointers of schemas with an `$anchor`.
    anchors: HashMap<String, String>,
}

/// A JSON value and the file that contains it. References in the value are resolved relative to that file.
#[derive(Clone, Copy)]
pub struct Node<'a> {
    document: &'a Document,
    file: usize,
    pub value: &'a Value,
}

impl Document {
    /// Reads an API description. References may point only to files under `root`, because file contents can end up
    /// in a manifest. `root` defaults to the description's directory.
    pub fn read(path: &Path, root: Option<&Path>) -> Result<Self, String> {
        let canonical = |path: &Path| {
            fs::canonicalize(path)
                .map_err(|error| format!("cannot read `{}`: {error}", path.display()))
        };
        let mut pending = vec![parse(path)?];
        // A pipe has no canonical path and no sibling files.
        let path = canonical(path).unwrap_or_else(|_| path.to_owned());
        let root = match root {
            Some(root) => canonical(root)?,
            None => path.parent().unwrap_or(&path).to_owned(),
        };
        let mut known: HashMap<PathBuf, Result<usize, String>> = HashMap::new();
        known.insert(path.clone(), Ok(0));
        let mut paths = vec![path];
        let mut document = Self {
            files: Vec::new(),
            ids: HashMap::new(),
        };
        while let Some(path) = paths.get(document.files.len()).cloned() {
            let number = document.files.len();
            let value = pending.get_mut(number).map(Value::take).unwrap_or_default();
            let mut index = Index::default();
            index.add(&value, &mut Vec::new());
            let mut links = HashMap::new();
            for location in index.locations {
                let link = locate(&path, &location, &root).and_then(|target| {
                    let entry = known.entry(target).or_insert_with_key(|target| {
                        pending.push(parse(target)?);
                        paths.push(target.clone());
                        Ok(paths.len() - 1)
                    });
                    entry.clone()
                });
                links.insert(location, link);
            }
            let ids = index.ids.into_iter();
            document.ids.extend(ids.map(|(id, at)| (id, (number, at))));
            document.files.push(File {
                stem: path.file_stem().unwrap_or_default().display().to_string(),
                value,
                links,
                anchors: index.anchors,
            });
        }
        Ok(document)
    }

    /// Parses a description that has no location, without reading any file.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        let value = decode(bytes, "the document")?;
        let mut index = Index::default();
        index.add(&value, &mut Vec::new());
        let links = index.locations.into_iter().map(|location| {
            let error =
                format!("`{location}` is another file: combine the files into one document");
            (location, Err(error))
        });
        Ok(Self {
            ids: index
                .ids
                .into_iter()
                .map(|(id, at)| (id, (0, at)))
                .collect(),
            files: vec![File {
                stem: "document".to_owned(),
                value,
                links: links.collect(),
                anchors: index.anchors,
            }],
        })
    }

    pub fn root(&self) -> Node<'_> {
        Node {
            document: self,
            file: 0,
            value: self.files.first().map_or(&Value::Null, |file| &file.value),
        }
    }
}

impl<'a> Node<'a> {
    pub fn get(self, name: &str) -> Option<Self> {
        self.value.get(name).map(|value| Self { value, ..self })
    }

    /// Returns a string field, which may be a reference to a string.
    pub fn text(self, name: &str) -> Option<&'a str> {
        self.get(name)?.resolved().ok()?.value.as_str()
    }

    pub fn flag(self, name: &str) -> Option<bool> {
        self.value.get(name)?.as_bool()
    }

    pub fn is_true(self, name: &str) -> bool {
        self.flag(name) == Some(true)
    }

    /// Returns a field with its references resolved. Documents use references even where OpenAPI does not allow
    /// them.
    pub fn section(self, name: &str) -> Result<Option<Self>, String> {
        self.get(name).map(Self::resolved).transpose()
    }

    /// Returns the items of an array field. Use [`Self::section`] to detect a broken reference.
    pub fn items(self, name: &str) -> impl Iterator<Item = Self> + use<'a> {
        self.section(name)
            .ok()
            .flatten()
            .into_iter()
            .flat_map(|list| {
                let items = list.value.as_array().into_iter().flatten();
                items.map(move |value| Self { value, ..list })
            })
    }

    /// Returns the entries of this object.
    pub fn fields(self) -> impl Iterator<Item = (&'a str, Self)> {
        let fields = self.value.as_object().into_iter().flatten();
        fields.map(move |(name, value)| (name.as_str(), Self { value, ..self }))
    }

    /// Returns the entries of an object field. Use [`Self::section`] to detect a broken reference.
    pub fn entries(self, name: &str) -> impl Iterator<Item = (&'a str, Self)> + use<'a> {
        let section = self.section(name).ok().flatten();
        section.into_iter().flat_map(Self::fields)
    }

    pub fn reference(self) -> Option<&'a str> {
        let reference = self.value.get("$ref");
        reference
            .or_else(|| self.value.get("$dynamicRef"))?
            .as_str()
    }

    /// Follows references until it reaches a value that is not a reference.
    pub fn resolved(self) -> Result<Self, String> {
        let mut node = self;
        for _ in 0..HOPS_MAX {
            match node.reference() {
                Some(reference) => node = node.follow(reference)?,
                None => return Ok(node),
            }
        }
        let reference = self.reference().unwrap_or_default();
        Err(format!("the reference `{reference}` is circular"))
    }

    /// Returns the target of a reference that appears in this value.
    pub fn follow(self, reference: &str) -> Result<Self, String> {
        let missing = || format!("the reference `{reference}` has no target");
        let files = &self.document.files;
        let (location, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let link = files.get(self.file).and_then(|it| it.links.get(location));
        let (number, base) = match (link, self.document.ids.get(location)) {
            (None, _) => (self.file, ""),
            (Some(Ok(number)), _) => (*number, ""),
            (Some(Err(_)), Some((number, base))) => (*number, base.as_str()),
            (Some(Err(reason)), None) => return Err(reason.clone()),
        };
        let file = files.get(number).ok_or_else(missing)?;
        let decoded = percent_decode_str(fragment).decode_utf8_lossy();
        let pointer = match file.anchors.get(decoded.as_ref()) {
            Some(pointer) => pointer.clone(),
            None if decoded.is_empty() || decoded.starts_with('/') => format!("{base}{decoded}"),
            None => return Err(missing()),
        };
        Ok(Self {
            document: self.document,
            file: number,
            value: file.value.pointer(&pointer).ok_or_else(missing)?,
        })
    }

    pub fn file_stem(self) -> &'a str {
        let file = self.document.files.get(self.file);
        file.map_or("", |file| &file.stem)
    }

    /// Returns an ID that is unique to this value within the document.
    pub fn id(self) -> usize {
        std::ptr::from_ref(self.value).addr()
    }
}

/// The `$id` and `$anchor` names that one file defines, and the other files that it references.
#[derive(Default)]
struct Index {
    locations: BTreeSet<String>,
    ids: Vec<(String, String)>,
    anchors: HashMap<String, String>,
}

impl Index {
    fn add(&mut self, value: &Value, path: &mut Vec<String>) {
        let mut descend = |index: &mut Self, token: String, child: &Value| {
            path.push(token);
            index.add(child, path);
            path.pop();
        };
        let is_container = |value: &Value| value.is_object() || value.is_array();
        let items = value.as_array().into_iter().flatten().enumerate();
        for (number, item) in items.filter(|(_, item)| is_container(item)) {
            descend(self, number.to_string(), item);
        }
        let fields = || value.as_object().into_iter().flatten();
        for (name, field) in fields().filter(|(_, field)| is_container(field)) {
            descend(self, name.clone(), field);
        }
        let pointer = || path.iter().fold(String::new(), |at, it| join(&at, it));
        for (name, text) in fields().filter_map(|(name, it)| Some((name, it.as_str()?))) {
            let location = text.split('#').next().filter(|it| !it.is_empty());
            match name.as_str() {
                "$ref" | "$dynamicRef" => self.locations.extend(location.map(str::to_owned)),
                "$id" => self
                    .ids
                    .extend(location.map(|it| (it.to_owned(), pointer()))),
                "$anchor" | "$dynamicAnchor" => drop(self.anchors.insert(text.into(), pointer())),
                _ => {}
            }
        }
    }
}

/// Resolves the file that a reference in the file `from` points to.
fn locate(from: &Path, location: &str, root: &Path) -> Result<PathBuf, String> {
    if location.contains("://") || location.starts_with("//") {
        return Err(format!(
            "`{location}` is not a local file: download it and change the reference"
        ));
    }
    let relative = percent_decode_str(location).decode_utf8_lossy();
    let path = fs::canonicalize(from.parent().unwrap_or(from).join(relative.as_ref()))
        .map_err(|error| format!("cannot read `{location}`: {error}"))?;
    if !path.starts_with(root) {
        return Err(format!(
            "`{location}` is outside `{}`: allow its directory with `--ref-root`",
            root.display()
        ));
    }
    if !path.is_file() {
        return Err(format!("`{location}` is not a regular file"));
    }
    Ok(path)
}

fn parse(path: &Path) -> Result<Value, String> {
    let name = path.display();
    if fs::metadata(path).is_ok_and(|file| file.len() > FILE_BYTES_MAX) {
        return Err(format!("`{name}` is larger than {FILE_BYTES_MAX} bytes"));
    }
    let bytes = fs::read(path).map_err(|error| format!("cannot read `{name}`: {error}"))?;
    decode(&bytes, &format!("`{name}`"))
}

fn decode(bytes: &[u8], name: &str) -> Result<Value, String> {
    let text = text::decode_text(bytes).map_err(|error| format!("cannot read {name}: {error}"))?;
    // YAML parsers reject some valid JSON, such as escaped surrogate pairs.
    serde_json::from_str(&text).or_else(|json_error| {
        yaml::parse(&text).map_err(|yaml_error| {
            if text.trim_start().starts_with('{') {
                format!("{name} is invalid JSON: {json_error}")
            } else {
                format!("{name} is invalid YAML: {yaml_error}")
            }
        })
    })
}
