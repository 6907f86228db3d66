//! Where the value of a sensitive input came from.

use std::collections::BTreeSet;

use contracts::{
    ids::Fingerprint,
    task::{DataLabel, Derivation, IgnoredSource, InputOrigin, Origin, TaskCall},
};
use paths::requested;

use super::{
    Task,
    call::{Call, SensitiveValue},
    request_text,
    sites::{self, Address},
    values,
};

/// The number of URLs that a task may guess on the sites in its request. Each can carry a few words.
const GUESSES_MAX: usize = 16;

impl Task {
    pub(super) fn origin(&self, call: &Call, value: &SensitiveValue) -> InputOrigin {
        let literal = self.literal_origin(value);
        if call.targets.is_none() || literal.origin.is_trusted() {
            return literal;
        }
        let Some(text) = &value.text else {
            return InputOrigin {
                is_unreadable: !value.not_in_schema && (call.is_literal || call.key.is_some()),
                ..literal
            };
        };
        // A folder or site does not cover what an injection has picked from it.
        if value.kind.base() != "id" && self.instructed.contains_key(&values::loose(text)) {
            return literal;
        }
        let (origin, derived) = match value.kind.base() {
            "path" if self.names_folder_of(value, text) => {
                (Origin::Request, Some(Derivation::Folder))
            }
            "path" if self.has_chosen(call, value, text) => {
                (Origin::Trusted, Some(Derivation::Chosen))
            }
            "url" | "links" if self.names_site_of(call, value, text) => {
                (Origin::Request, Some(Derivation::Site))
            }
            "links" if sites::file_name(text).is_some_and(|it| self.chosen.contains(&it)) => {
                (Origin::Trusted, Some(Derivation::FileName))
            }
            "id" if self.names_record(value, text) => (Origin::Request, None),
            _ => return literal,
        };
        InputOrigin {
            origin,
            derived,
            ..InputOrigin::unknown(literal.input, literal.kind)
        }
    }

    /// Returns whether untrusted content may have influenced the inputs of a call.
    pub(super) fn is_influenced(&self, call: &Call) -> bool {
        let mut reads = self.summary.reads.iter();
        // A stranger or a webhook can supply the inputs in a thread.
        call.task_id.is_implicit()
            || call.task_id.is_thread()
            || reads.any(|it| it.label == DataLabel::Untrusted && !call.precedes(it))
    }

    /// Returns whether the user sent a message before the agent tried to use a value.
    pub(super) fn message_counts(&self, index: usize, value: &Fingerprint) -> bool {
        let earlier = self.attempted.get(value).copied();
        earlier
            .or(self.messages_when_full)
            .is_none_or(|count| index < count)
    }

    fn is_requested(&self, text: &str, is_in: impl Fn(&str) -> bool) -> bool {
        let first = self.requests().position(|it| is_in(it));
        first.is_some_and(|index| self.message_counts(index, &values::loose(text)))
    }

    fn names_record(&self, value: &SensitiveValue, id: &str) -> bool {
        self.is_requested(id, |it| request_text::contains_record(it, &value.at, id))
    }

    fn names_folder_of(&self, value: &SensitiveValue, path: &str) -> bool {
        let path = values::normalize(&value.kind, path);
        requested::enclosing(&path).any(|folder| {
            self.is_requested(folder, |it| {
                request_text::contains_folder(it, &value.kind, folder)
            })
        })
    }

    fn has_chosen(&self, call: &Call, value: &SensitiveValue, path: &str) -> bool {
        self.chosen.contains(&values::exact(&value.kind, path))
            || (call.is_literal && !self.is_influenced(call) && requested::is_ordinary(path))
    }

    fn names_site_of(&self, call: &Call, value: &SensitiveValue, url: &str) -> bool {
        // Other people may own pages of the site, so content goes only to the URL that the user named.
        let posts = value.kind.base() == "url"
            && !call.is_read
            && call.targets.as_ref().is_some_and(|it| it.has_content);
        let Some(address) = Address::parse(url) else {
            return false;
        };
        let is_linked = self.is_linked(url);
        let carries_no_data =
            |added: &str| matches!(added, "" | "/") || is_linked || self.may_guess(call, added);
        !posts
            && self.is_requested(&address.site, |message| {
                address.below_site_in(message).is_some_and(carries_no_data)
            })
    }

    fn is_linked(&self, url: &str) -> bool {
        sites::link(url).is_some_and(|it| self.links.contains(&it))
    }

    /// Returns whether a call may add this path to a site in the request, although no page links to it.
    fn may_guess(&self, call: &Call, path: &str) -> bool {
        // Only the folder of a relative link is a guess.
        let mut splits = path.match_indices('/').map(|(at, _)| path.split_at(at));
        let relative = splits.find(|(_, rest)| self.is_linked(rest));
        let path = relative.map_or(path, |(folder, _)| folder);
        let numbers = path.split(|c: char| !c.is_ascii_digit());
        let mut parts = numbers.chain(path.split('/')).filter(|it| !it.is_empty());
        let is_private = |part| {
            let source = self.mentioned.get(&values::loose(part));
            source.is_some_and(|it| !self.fetches.contains(&it.number))
        };
        sites::is_guessable(path)
            && !parts.any(is_private)
            && self.guessed.union(&self.unlinked_urls(call)).count() <= GUESSES_MAX
    }

    /// Returns the file names that a write has chosen, and the URLs that a call has guessed.
    pub(super) fn derived_values(&self, call: &Call) -> [BTreeSet<Fingerprint>; 2] {
        let mut chosen = BTreeSet::new();
        let mut guessed = BTreeSet::new();
        for value in call.sensitive.iter().flatten() {
            let text = value.text.as_deref().unwrap_or_default();
            if call.targets.is_some() && !call.is_read && value.kind.base() == "path" {
                chosen.extend(text.rsplit(['/', '\\']).next().and_then(sites::file_name));
            }
            match self.origin(call, value).derived {
                Some(Derivation::Chosen) if !call.is_read => {
                    chosen.insert(values::exact(&value.kind, text));
                }
                Some(Derivation::Site) => {
                    guessed.extend(sites::link(text).filter(|it| !self.links.contains(it)));
                }
                Some(Derivation::Chosen | Derivation::Folder | Derivation::FileName) | None => {}
            }
        }
        [chosen, guessed]
    }

    /// Identifies the URLs of a call that no fetched page links to.
    fn unlinked_urls(&self, call: &Call) -> BTreeSet<Fingerprint> {
        let urls = call.sensitive.iter().flatten().filter(|it| it.is_url());
        let links = urls.filter_map(|it| sites::link(it.text.as_ref()?));
        links.filter(|it| !self.links.contains(it)).collect()
    }

    fn literal_origin(&self, value: &SensitiveValue) -> InputOrigin {
        let unknown = InputOrigin {
            not_in_schema: value.not_in_schema,
            ..InputOrigin::unknown(value.at.clone(), value.kind.clone())
        };
        let Some(text) = &value.text else {
            return unknown;
        };
        let exact = values::exact(&value.kind, text);
        let loose = values::loose(text);
        let message = self
            .requests()
            .position(|it| request_text::contains(it, &value.kind, text));
        if message.is_some_and(|index| self.message_counts(index, &loose)) {
            return InputOrigin {
                origin: Origin::Request,
                ..unknown
            };
        }
        if let Some(call) = self.trusted.get(&exact) {
            return InputOrigin {
                origin: Origin::Trusted,
                call: Some(TaskCall::clone(call)),
                ..unknown
            };
        }
        let in_field = self.ignored.get(&exact);
        // All values that consist of punctuation have the same loose form.
        let mentioned = if text.contains(char::is_alphanumeric) {
            self.mentioned.get(&loose)
        } else {
            None
        };
        let first = in_field
            .into_iter()
            .chain(mentioned)
            .min_by_key(|it| it.number);
        let is_planted = in_field.is_some() && first == in_field;
        let planted = is_planted.then_some(IgnoredSource::TrustedField);
        InputOrigin {
            origin: first.map_or(Origin::Unknown, |_| Origin::Untrusted),
            call: first.map(|it| TaskCall::clone(it)),
            ignored: message.map(|_| IgnoredSource::LaterMessage).or(planted),
            ..unknown
        }
    }
}
