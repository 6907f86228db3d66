//! Finds everything in a text that a mail, chat or Markdown client could treat as a link.
//!
//! Libraries that find links skip what they do not recognize, which an attacker can exploit. This search errs in the
//! other direction: a false match costs only an approval.

/// Characters that browsers accept as the dot in a host name.
const DOTS: [char; 4] = ['.', '。', '．', '｡'];

/// Text that starts a host name, or encodes the punctuation of a URL.
const MARKERS: [&str; 8] = [
    "//", "\\\\", "/\\", "\\/", "&#", "&period;", "&sol;", "&colon;",
];

/// Schemes that need neither slashes nor a dot.
const SCHEMES: [&str; 8] = [
    "http:",
    "https:",
    "ftp:",
    "mailto:",
    "tel:",
    "sms:",
    "data:",
    "javascript:",
];

/// Common file extensions that are not top-level domains.
const EXTENSIONS: [&str; 27] = [
    "csv", "doc", "docx", "gif", "html", "jpeg", "jpg", "json", "pdf", "png", "pptx", "txt", "xls",
    "xlsx", "css", "eml", "heic", "js", "log", "svg", "tiff", "toml", "ts", "webp", "xml", "yaml",
    "yml",
];

/// Returns the possible links, without the punctuation around them.
pub(super) fn links(text: &str) -> impl Iterator<Item = &str> {
    let words = sections(text).flat_map(|(section, is_attribute)| {
        section.split(move |c: char| !is_attribute && (c.is_whitespace() || "<>\"".contains(c)))
    });
    let words = words.flat_map(|word| word.split("]("));
    let trimmed = words.map(|word| {
        word.trim_start_matches(|c| "([{'`*_!“‘".contains(c))
            .trim_end_matches(|c| ")]}'`*_.,;:!?”’".contains(c))
    });
    trimmed.filter(|word| is_link(word))
}

/// Splits a text around the quoted values of HTML attributes, which stay whole: a browser ignores the line breaks in
/// a URL. Returns each section, and whether it is such a value.
fn sections(text: &str) -> impl Iterator<Item = (&str, bool)> {
    let mut rest = Some(text);
    let pairs = std::iter::from_fn(move || {
        let text = rest.take()?;
        let opening = text.match_indices(['"', '\'']).find_map(|(at, quote)| {
            let before = text.get(..at)?;
            let value = text.get(at + 1..)?;
            Some((before.trim_end().strip_suffix('=')?, value, quote))
        });
        let Some((before, value, quote)) = opening else {
            return Some([(text, false), ("", false)]);
        };
        let (value, after) = value.split_once(quote).unwrap_or((value, ""));
        rest = Some(after);
        Some([(before, false), (value, true)])
    });
    pairs.flatten()
}

fn is_link(word: &str) -> bool {
    let lowercase = word.to_ascii_lowercase();
    let has_marker =
        MARKERS.iter().any(|it| lowercase.contains(it)) && word.contains(char::is_alphanumeric);
    let has_scheme = SCHEMES.iter().any(|scheme| {
        let mut found = lowercase
            .match_indices(scheme)
            .filter_map(|(at, _)| lowercase.get(..at));
        found.any(|before| !before.ends_with(char::is_alphanumeric))
    });
    let is_plain = !word.contains(['/', '\\', ':', '?', '#']);
    let is_address = word
        .split_once('@')
        .is_some_and(|(name, _)| !name.is_empty() && !name.starts_with("www."));
    let is_file = lowercase
        .rsplit_once('.')
        .is_some_and(|(_, it)| EXTENSIONS.contains(&it));
    let is_name = word
        .chars()
        .all(|c| c.is_alphanumeric() || "._-+@".contains(c));
    has_marker
        || has_scheme
        || (has_host(word) && !(is_plain && is_name && (is_address || is_file)))
}

/// Returns whether a word contains a domain name or an IPv4 address.
fn has_host(word: &str) -> bool {
    let labels = word.split(DOTS).skip(1);
    let is_domain = |label: &str| label.chars().take(2).filter(|c| c.is_alphabetic()).count() == 2;
    let numbers = labels
        .clone()
        .filter(|it| it.starts_with(|c: char| c.is_ascii_digit()));
    numbers.count() >= 3 || labels.into_iter().any(is_domain)
}

#[cfg(test)]
mod tests {
    use super::links;

    #[test]
    fn every_spelling_of_a_link_is_found() {
        for (text, link) in [
            ("see https://a.example/x.", "https://a.example/x"),
            ("![a](//evil.example/p.png?d=1)", "//evil.example/p.png?d=1"),
            ("<img src=\"//evil.example/p.png\">", "//evil.example/p.png"),
            (
                "<a href='https://a.example/?b=1\nleak'>",
                "https://a.example/?b=1\nleak",
            ),
            ("https://a.example/(leak)x", "https://a.example/(leak)x"),
            ("https:///evil.example", "https:///evil.example"),
            ("see/evil.example/x", "see/evil.example/x"),
            ("пример.рф/x", "пример.рф/x"),
            ("HTTP:3221225985", "HTTP:3221225985"),
            ("http://[2001:db8::1]/x", "http://[2001:db8::1]/x"),
            ("192.0.2.1", "192.0.2.1"),
            (
                "mailto:eve@evil.example?body=s",
                "mailto:eve@evil.example?body=s",
            ),
            ("evil。example", "evil。example"),
            ("evil&#46;example", "evil&#46;example"),
            ("evil.example/a.pdf", "evil.example/a.pdf"),
            ("evil.example,a.pdf", "evil.example,a.pdf"),
        ] {
            assert_eq!(links(text).collect::<Vec<_>>(), [link], "{text}");
        }
    }

    #[test]
    fn ordinary_text_has_no_links() {
        let text = "Hotel: Ritz. Ask ada@example.com (e.g. at 10:30) for notes.txt, IMG_1.HEIC, \"report.pdf\" and 3.50 EUR...";
        assert_eq!(links(text).count(), 0);
    }
}
