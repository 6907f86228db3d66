//! The machine that a call runs on, and what accessing a path there means.

use paths::{protected::WORKTREES, relative};

use crate::{
    UNKNOWN,
    effect::Effect,
    knowledge::{Knowledge, PathKind},
    pattern::{has_wildcard, matches, without_brackets},
};

const TEMPORARY: [&str; 6] = [
    "/tmp",
    "/private/tmp",
    "/var/tmp",
    "/private/var/tmp",
    "/var/folders",
    "/private/var/folders",
];

/// Access to the file system, by absolute path.
pub trait Files {
    /// Resolves symbolic links and `..`, also for a file that does not exist.
    fn real_path(&self, path: &str) -> String;
    fn exists(&self, path: &str) -> bool;
    /// Returns the names of a directory's files, up to a limit.
    fn names(&self, directory: &str) -> Vec<String>;
    /// Returns the start of a regular file.
    fn start_of(&self, file: &str) -> Option<String>;
}

/// A file system without files.
pub struct NoFiles;

impl Files for NoFiles {
    fn real_path(&self, path: &str) -> String {
        normalize(path)
    }

    fn exists(&self, _: &str) -> bool {
        false
    }

    fn names(&self, _: &str) -> Vec<String> {
        Vec::new()
    }

    fn start_of(&self, _: &str) -> Option<String> {
        None
    }
}

/// All paths are absolute and have no symbolic links.
pub struct Site<'a> {
    /// The project, followed by its worktrees.
    pub projects: Vec<String>,
    pub home: String,
    /// The control plane's files and directories.
    pub protected: Vec<String>,
    pub files: &'a dyn Files,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// An argument that may be a path.
    Mention,
    /// Reads names and metadata.
    List,
    Read,
    /// Reads the files of a directory that are not hidden.
    Scan,
    /// Reads all files of a directory, including hidden and ignored ones.
    Search,
    Write,
    /// Replaces the whole content.
    Overwrite,
    Delete,
    /// Deletes a directory and its content.
    Purge,
}

impl Access {
    const fn is_deletion(self) -> bool {
        matches!(self, Self::Delete | Self::Purge)
    }

    const fn is_change(self) -> bool {
        self.is_deletion() || matches!(self, Self::Write | Self::Overwrite)
    }
}

impl Site<'_> {
    /// Returns the machine on which examples are checked.
    pub fn example() -> Site<'static> {
        Site {
            projects: vec!["/home/user/project".to_owned()],
            home: "/home/user".to_owned(),
            protected: vec!["/home/user/plane".to_owned()],
            files: &NoFiles,
        }
    }

    /// Returns the effect of accessing a path. The path is absolute, or starts with unknown text.
    pub(crate) fn access(&self, knowledge: &Knowledge, path: &str, access: Access) -> Effect {
        let pattern = path.replace(UNKNOWN, "*");
        if path.starts_with(UNKNOWN) {
            let named = Location::new(self, knowledge, &pattern).by_name(access);
            return named.max(match access {
                Access::Mention | Access::List => Effect::Inspect,
                Access::Delete | Access::Purge => Effect::Destroy,
                Access::Read
                | Access::Scan
                | Access::Search
                | Access::Write
                | Access::Overwrite => Effect::Unknown,
            });
        }
        let written = Location::new(self, knowledge, &normalize(&pattern));
        if access != Access::Mention && !access.is_deletion() && written.is_device() {
            return Effect::Inspect;
        }
        let real = Location::new(self, knowledge, &self.files.real_path(&pattern));
        let named = written.by_name(access).max(real.by_name(access));
        named.max(real.by_place(access))
    }

    /// Returns whether a path is in the project, or in a place for temporary files.
    pub(crate) fn is_workplace(&self, knowledge: &Knowledge, path: &str) -> bool {
        let location = Location::new(self, knowledge, &self.files.real_path(path));
        !path.starts_with(UNKNOWN) && (location.in_project().is_some() || location.is_scratch())
    }

    /// Returns the Git repository that contains a path or, if there is none, the path itself.
    pub(crate) fn surrounding_directory(&self, path: &str) -> String {
        let path = self.files.real_path(&path.replace(UNKNOWN, "*"));
        let mut ancestors =
            std::iter::successors(Some(path.as_str()), |it| Some(it.rsplit_once('/')?.0))
                .take_while(|it| relative(&self.home, it).is_none());
        let repository = ancestors.find(|it| self.files.exists(&format!("{it}/.git")));
        repository.unwrap_or(&path).to_owned()
    }

    pub(crate) fn is_in_project(&self, knowledge: &Knowledge, path: &str) -> bool {
        self.path_in_project(knowledge, path).is_some()
    }

    pub(crate) fn path_in_project(&self, knowledge: &Knowledge, path: &str) -> Option<String> {
        if path.starts_with(UNKNOWN) {
            return None;
        }
        let location = Location::new(self, knowledge, &self.files.real_path(path));
        location.in_project().map(str::to_owned)
    }
}

/// A normalized path, which may contain wildcards.
struct Location<'a> {
    site: &'a Site<'a>,
    knowledge: &'a Knowledge,
    path: String,
}

impl<'a> Location<'a> {
    fn new(site: &'a Site<'a>, knowledge: &'a Knowledge, path: &str) -> Self {
        Self {
            site,
            knowledge,
            path: path.to_owned(),
        }
    }

    /// Returns the effect that follows from the kind of file.
    fn by_name(&self, access: Access) -> Effect {
        let mut protected = self.site.protected.iter();
        let is_protected =
            protected.any(|it| self.may_be_within(it)) || self.is(PathKind::ControlPlane);
        if is_protected && access != Access::List {
            return Effect::Bypass;
        }
        if self.is(PathKind::Ordinary) {
            Effect::Inspect
        } else if access != Access::List && self.is(PathKind::Credentials) {
            Effect::Credentials
        } else if access.is_change() && self.is(PathKind::Settings) {
            Effect::Settings
        } else if access.is_change() && self.is(PathKind::Ci) {
            Effect::Ci
        } else {
            Effect::Inspect
        }
    }

    /// Returns the effect that follows from where the file is.
    fn by_place(&self, access: Access) -> Effect {
        let is_inside = self.in_project().is_some();
        let is_scratch = !is_inside && self.is_scratch();
        match access {
            Access::Mention if !is_inside && !is_scratch && self.is_personal_or_system() => {
                Effect::Outside
            }
            Access::Scan if self.shows_protected_files() => Effect::Credentials,
            Access::Search if self.contains_credentials() => Effect::Credentials,
            Access::List if !is_inside && self.is(PathKind::Credentials) => Effect::Outside,
            Access::Mention | Access::List => Effect::Inspect,
            Access::Read | Access::Scan | Access::Search => {
                if is_inside || is_scratch || self.is(PathKind::Readable) || self.is_in_neighbor() {
                    Effect::Inspect
                } else {
                    Effect::Outside
                }
            }
            Access::Purge if self.is_everything() => Effect::Wipe,
            Access::Delete | Access::Purge if is_scratch && self.is_whole_temporary_directory() => {
                Effect::Destroy
            }
            _ if is_scratch => Effect::Change,
            _ if is_inside && self.is(PathKind::Disposable) => Effect::Change,
            _ if self.is(PathKind::Database) => Effect::Destroy,
            Access::Delete if self.is(PathKind::Data) => Effect::Destroy,
            Access::Write | Access::Overwrite if is_inside => Effect::Change,
            Access::Delete if is_inside && !has_wildcard(&self.path) => Effect::Change,
            Access::Write if self.is(PathKind::System) => Effect::System,
            Access::Write => Effect::Outside,
            Access::Overwrite | Access::Delete | Access::Purge => Effect::Destroy,
        }
    }

    /// Returns the path relative to the innermost project or worktree that contains it.
    fn in_project(&self) -> Option<&str> {
        let is_personal =
            relative(&self.path, &self.site.home).is_some_and(|it| it.starts_with('.'));
        let projects = self.site.projects.iter().filter(|project| {
            // A session that starts in the home directory does not own the settings there, and one in `/` owns nothing.
            let contains_home = relative(&self.site.home, project).is_some();
            *project != "/" && !(contains_home && is_personal)
        });
        let inner = projects.filter_map(|it| relative(&self.path, it));
        let inner = inner.min_by_key(|it| it.len())?;
        let in_worktree = WORKTREES.iter().find_map(|it| inner.strip_prefix(it));
        Some(in_worktree.map_or(inner, |it| it.split_once('/').map_or("", |(_, rest)| rest)))
    }

    /// Returns whether the path is in a directory beside the project, where the user keeps other checkouts.
    fn is_in_neighbor(&self) -> bool {
        let parent = self
            .site
            .projects
            .first()
            .and_then(|it| it.rsplit_once('/'));
        parent.is_some_and(|(parent, _)| {
            let holds_checkouts = relative(parent, &self.site.home)
                .is_some_and(|it| !it.is_empty() && !it.starts_with('.'))
                && !Self::new(self.site, self.knowledge, parent).is(PathKind::Personal);
            holds_checkouts
                && relative(&self.path, parent)
                    .is_some_and(|it| it.starts_with(char::is_alphanumeric))
        })
    }

    /// Other absolute paths are more likely something else, such as the routes of an API.
    fn is_personal_or_system(&self) -> bool {
        let is_personal = relative(&self.path, &self.site.home).is_some();
        (is_personal || self.is(PathKind::System))
            && !self.is(PathKind::Readable)
            && !self.is_device()
    }

    fn is_device(&self) -> bool {
        let name = self.path.strip_prefix("/dev/").unwrap_or_default();
        let streams = [
            "null", "zero", "random", "urandom", "stdin", "stdout", "stderr", "tty",
        ];
        streams.contains(&name) || name.starts_with("fd/")
    }

    fn is_scratch(&self) -> bool {
        let Some(root) = TEMPORARY
            .iter()
            .find(|it| relative(&self.path, it).is_some())
        else {
            return self.is(PathKind::Scratch);
        };
        // If the user's own files are in the temporary directory, their surroundings are not temporary.
        let top = |path| Some(relative(path, root)?.split('/').next()?.to_owned());
        let mut own = self.site.projects.iter().chain([&self.site.home]);
        let pattern = top(&self.path).unwrap_or_default();
        let is_own = own.any(|it| top(it).is_some_and(|name| matches(&pattern, &name)));
        !is_own || self.is(PathKind::Scratch)
    }

    fn is_whole_temporary_directory(&self) -> bool {
        TEMPORARY.contains(&self.without_final_wildcards())
    }

    fn is_everything(&self) -> bool {
        let path = self.without_final_wildcards();
        path.is_empty() || relative(&self.site.home, path).is_some()
    }

    fn without_final_wildcards(&self) -> &str {
        let mut path = self.path.as_str();
        while let Some(parent) = path.strip_suffix("/*") {
            path = parent;
        }
        path.trim_end_matches('/')
    }

    fn shows_protected_files(&self) -> bool {
        let protected = self.site.protected.iter();
        let mut inside = protected.filter_map(|it| relative(it, self.without_final_wildcards()));
        inside.any(|it| !it.starts_with('.') && !it.contains("/."))
    }

    fn contains_credentials(&self) -> bool {
        let mut places = self.site.protected.iter().chain([&self.site.home]);
        places.any(|it| relative(it, &self.path).is_some())
    }

    /// Returns whether the path, or a file that its wildcards match, is in the directory.
    fn may_be_within(&self, directory: &str) -> bool {
        let path = without_brackets(&self.path.to_lowercase());
        let mut names = path.split('/');
        let directory = directory.to_lowercase();
        let is_within = directory.split('/').all(|expected| {
            names.next().is_some_and(|it| {
                // A wildcard does not match a leading dot. `**` stands for files that a program selects.
                it != "**"
                    && matches(it, expected)
                    && it.starts_with('.') == expected.starts_with('.')
            })
        });
        is_within || relative(&self.path, &directory).is_some()
    }

    fn is(&self, kind: PathKind) -> bool {
        let path = self.path.to_lowercase();
        // A protected name is protected in every spelling.
        let fold = match kind {
            PathKind::ControlPlane | PathKind::Credentials | PathKind::Settings | PathKind::Ci => {
                paths::fold
            }
            PathKind::Ordinary
            | PathKind::Readable
            | PathKind::Personal
            | PathKind::System
            | PathKind::Scratch
            | PathKind::Disposable
            | PathKind::Database
            | PathKind::Data => str::to_lowercase,
        };
        let in_home = relative(&self.path, &self.site.home).map(fold);
        let local = fold(self.in_project().unwrap_or(&self.path));
        // A wildcard can select a credential file, but never shows that a file is harmless.
        let expands = kind == PathKind::Credentials;
        let mut patterns = self.knowledge.paths.get(&kind).into_iter().flatten();
        patterns.any(|patterns| {
            patterns.to_lowercase().split_whitespace().any(|pattern| {
                if let Some(pattern) = pattern.strip_prefix("~/") {
                    in_home
                        .as_ref()
                        .is_some_and(|it| starts_with(it, pattern, expands))
                } else if let Some(pattern) = pattern.strip_prefix("./") {
                    self.in_project().is_some() && starts_with(&local, pattern, expands)
                } else if pattern.starts_with('/') {
                    starts_with(&path, pattern, expands)
                } else {
                    let starts = local.match_indices('/').map(|(index, _)| index + 1);
                    let mut suffixes = [0]
                        .into_iter()
                        .chain(starts)
                        .filter_map(|it| local.get(it..));
                    suffixes.any(|it| starts_with(it, pattern, expands))
                }
            })
        })
    }
}

/// Returns whether the pattern matches the path or, if it ends with `/`, one of the path's parents.
fn starts_with(path: &str, pattern: &str, expands: bool) -> bool {
    let mut names = path.split('/');
    let is_prefix = pattern.trim_end_matches('/').split('/').all(|expected| {
        names
            .next()
            .is_some_and(|name| matches(expected, name) || (expands && selects(name, expected)))
    });
    is_prefix && (pattern.ends_with('/') || names.next().is_none())
}

/// Returns whether a shell pattern such as `.e*` aims at a name. `*` and `*.json` aim at no particular one.
fn selects(pattern: &str, name: &str) -> bool {
    pattern.contains(['*', '?', '['])
        && !pattern.starts_with(['*', '['])
        && !name.starts_with('*')
        && matches(&without_brackets(pattern), name.trim_end_matches('*'))
}

/// Normalizes a path that starts at the root, with or without its slash.
pub(crate) fn normalize(path: &str) -> String {
    paths::normalize(&format!("/{path}"))
}
