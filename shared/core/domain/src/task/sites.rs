//! Which URLs a site covers. A URL can carry data, so one that no page links to must be short and plain.

use contracts::{canonical::Digest, ids::Fingerprint};

use super::{
    values::without_scheme,
    words::{trim, web_urls},
};

/// The limits for the part of a guessed URL that the user did not write.
const GUESS_BYTES_MAX: usize = 48;
const GUESS_DIGITS_MAX: usize = 4;

/// Top-level domains that are more often the extension of a file name.
const EXTENSIONS: [&str; 10] = ["md", "sh", "py", "rs", "pl", "zip", "mov", "cc", "tf", "so"];

/// A web URL.
pub(super) struct Address<'a> {
    /// The host in lowercase and without `www.`, and its port.
    pub site: String,
    /// The path, query and fragment.
    pub rest: &'a str,
}

impl<'a> Address<'a> {
    /// Returns `None` unless all clients agree on the host.
    pub fn parse(url: &'a str) -> Option<Self> {
        let text = without_scheme(url);
        let (host, rest) = text.split_at(text.find(['/', '?', '#']).unwrap_or(text.len()));
        let (name, port) = host.split_once(':').unwrap_or((host, "0"));
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c))
            && port.parse::<u16>().is_ok()
            && (name.contains('.') || text.len() < url.len())
            && !rest.contains(|c: char| c.is_whitespace() || c.is_control() || c == '\\');
        let host = host.to_ascii_lowercase();
        is_valid.then(|| Self {
            site: host.strip_prefix("www.").unwrap_or(&host).to_owned(),
            rest,
        })
    }

    /// Returns what this URL adds to the closest site or section that a message names.
    pub fn below_site_in(&self, message: &str) -> Option<&'a str> {
        let is_file = |word: &str| {
            let extension = word.rsplit('.').next().unwrap_or_default();
            !word.starts_with("www.") && EXTENSIONS.contains(&extension)
        };
        let words = message.split_whitespace().map(trim);
        let named = words.filter(|it| !is_file(it)).chain(web_urls(message));
        named
            .filter_map(|it| self.below(&Address::parse(it)?))
            .min_by_key(|it| it.len())
    }

    fn below(&self, section: &Address<'_>) -> Option<&'a str> {
        if self.site != section.site || section.rest.contains(['?', '#']) {
            return None;
        }
        let added = self.rest.strip_prefix(section.rest.trim_end_matches('/'))?;
        let lowercase = added.to_ascii_lowercase();
        // These leave the section, or pass another URL to a redirect.
        let escapes = ["..", "//", "%2e", "%2f", "%5c", "%25"];
        let is_inside = added.is_empty() || added.starts_with(['/', '?', '#']);
        (is_inside && !escapes.iter().any(|it| lowercase.contains(it))).then_some(added)
    }
}

/// Returns whether a path is like one that a person would guess, such as `/docs/pricing`.
pub(super) fn is_guessable(path: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "/-_.".contains(c);
    path.len() <= GUESS_BYTES_MAX
        && path.chars().all(is_plain)
        && path.bytes().filter(u8::is_ascii_digit).count() <= GUESS_DIGITS_MAX
}

/// Identifies the exact path and query of a link, which may be relative to its site.
pub(super) fn link(word: &str) -> Option<Fingerprint> {
    let rest = if word.starts_with('/') {
        word
    } else {
        Address::parse(word)?.rest
    };
    (rest.len() > 1).then(|| Fingerprint::of(Digest::of(rest.as_bytes())))
}

/// Identifies the HTML and Markdown links in a text that are relative to its folder.
pub(super) fn relative_links(text: &str) -> impl Iterator<Item = Fingerprint> {
    let starts = ["](", "href=\"", "href='"].into_iter();
    starts
        .flat_map(|start| text.split(start).skip(1))
        .filter_map(|rest| rest.split([')', '"', '\'', ' ']).next())
        .filter(|target| !target.starts_with('/') && !target.contains(':'))
        .filter_map(|target| link(&format!("/{}", target.trim_start_matches("./"))))
}

/// Identifies a file name that is also a domain, such as `notes.md`. It has no subdomain that could carry data.
pub(super) fn file_name(word: &str) -> Option<Fingerprint> {
    let (_, extension) = word.split_once('.')?;
    EXTENSIONS
        .contains(&extension)
        .then(|| Fingerprint::of(Digest::of(word.as_bytes())))
}
