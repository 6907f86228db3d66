//! A multi-part input: a first line, headers, an empty line and a body.

pub(crate) struct Message<'a> {
    pub first: &'a str,
    lines: Vec<&'a str>,
    pub body: &'a [u8],
}

impl<'a> Message<'a> {
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let (head, body) = split_once(bytes, b"\n\n");
        let mut lines = std::str::from_utf8(head).ok()?.split('\n');
        Some(Self {
            first: lines.next().unwrap_or_default(),
            lines: lines.collect(),
            body,
        })
    }

    /// Returns the header names and values, in order.
    pub fn headers(&self) -> Vec<(String, String)> {
        let pairs = self.lines.iter().map(|line| {
            let (name, value) = line.split_once(':').unwrap_or((line, ""));
            (
                name.to_owned(),
                value.strip_prefix(' ').unwrap_or(value).to_owned(),
            )
        });
        pairs.collect()
    }
}

/// Splits `bytes` at the first `separator`. The second part is empty if there is no separator.
pub(crate) fn split_once<'a>(bytes: &'a [u8], separator: &[u8]) -> (&'a [u8], &'a [u8]) {
    let end = bytes
        .windows(separator.len())
        .position(|it| it == separator);
    end.map_or((bytes, &[]), |end| {
        (&bytes[..end], &bytes[end + separator.len()..])
    })
}
