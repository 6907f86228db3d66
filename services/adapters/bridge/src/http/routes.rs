//! Detects a path parameter that would make the server run a different operation from the one that policy
//! evaluated.
//!
//! `POST /orders/{id}` with the ID `8/purge` is sent as `/orders/8%2Fpurge`, which many frameworks decode before
//! routing. With the ID `import`, any framework selects `POST /orders/import`.

use percent_encoding::percent_decode_str;

use crate::file::{HttpAction, HttpApi};

/// The longest path segment that is fully matched against a pattern such as `{id}.{format}`. To bound the cost, a
/// longer segment is compared only with the pattern's literal prefix and suffix.
const SEGMENT_BYTES_MAX: usize = 256;

/// All operations of an API, including those that the bridge does not serve.
pub struct Routes(Vec<Route>);

struct Route {
    method: String,
    path: String,
    segments: Vec<Vec<Piece>>,
    /// The number of segments plus the total length of the literal text. Routers prefer the route with the higher
    /// value.
    specificity: usize,
}

enum Piece {
    Literal(String),
    Text,
    Integer,
    OneOf(Vec<String>),
}

impl Routes {
    /// Returns the routes of an API. If `routes` is empty, uses the routes of its actions.
    pub fn of(api: &HttpApi) -> Self {
        if api.routes.is_empty() {
            let served = api.actions.values();
            return Self(served.map(|it| Route::new(&it.method, &it.path)).collect());
        }
        let listed = api.routes.iter().filter_map(|it| it.split_once(' '));
        Self(
            listed
                .map(|(method, path)| Route::new(method, path))
                .collect(),
        )
    }

    /// Checks that the server would route `path` to `action` and not to a more specific operation. `path` is
    /// percent-encoded and relative to the server's URL.
    pub fn check(&self, action: &HttpAction, path: &str) -> Result<(), String> {
        let own = Route::new(&action.method, &action.path);
        let decoded = percent_decode_str(path).decode_utf8_lossy();
        let segments: Vec<&str> = decoded.split('/').filter(|it| !it.is_empty()).collect();
        if segments.iter().any(|it| matches!(*it, "." | "..")) {
            return Err(
                "a path parameter contains the segment `.` or `..`: pass a normalized path"
                    .to_owned(),
            );
        }
        let mut others = self
            .0
            .iter()
            .filter(|it| it.method == own.method && it.specificity > own.specificity);
        match others.find(|other| other.matches_request(&own, &segments)) {
            Some(Route { method, path, .. }) => Err(format!(
                "with these path parameters, the server could run `{method} {path}` instead: call that operation \
                 directly"
            )),
            None => Ok(()),
        }
    }
}

impl Route {
    fn new(method: &str, path: &str) -> Self {
        let template = path.split(['?', '#']).next().unwrap_or_default();
        let segments = template.split('/').filter(|it| !it.is_empty());
        let segments: Vec<_> = segments.map(pieces).collect();
        let literals = segments.iter().flatten().filter_map(Piece::literal);
        Self {
            method: method.to_ascii_uppercase(),
            path: path.to_owned(),
            specificity: segments.len() + literals.map(str::len).sum::<usize>(),
            segments,
        }
    }

    /// Returns whether the path `segments`, built for the route `own`, also matches this route. OpenAPI does not
    /// specify which parameters may contain `/`, so this assumes that the last parameter of either route may.
    fn matches_request(&self, own: &Self, segments: &[&str]) -> bool {
        if segments.len() < self.segments.len() {
            return false;
        }
        let pair = |(pieces, segment): (&Vec<Piece>, &&str)| is_match(pieces, segment);
        let may_end_here = segments.len() == self.segments.len() || self.ends_with_text();
        if may_end_here && self.segments.iter().zip(segments).all(pair) {
            return true;
        }
        let Some((prefix, suffix)) = self.segments.split_at_checked(own.segments.len()) else {
            return false;
        };
        let is_alike = |(one, other): (&Vec<Piece>, &Vec<Piece>)| {
            one.iter()
                .map(Piece::literal)
                .eq(other.iter().map(Piece::literal))
        };
        own.ends_with_text()
            && prefix.iter().zip(&own.segments).all(is_alike)
            && matches!(prefix.last().map(Vec::as_slice), Some([Piece::Text]))
            && suffix.iter().rev().zip(segments.iter().rev()).all(pair)
    }

    fn ends_with_text(&self) -> bool {
        matches!(self.segments.last().map(Vec::as_slice), Some([Piece::Text]))
    }
}

impl Piece {
    fn parameter(text: &str) -> Self {
        match text.split_once('=') {
            Some((_, values)) => Self::OneOf(values.split(',').map(str::to_owned).collect()),
            None if text.ends_with(":integer") => Self::Integer,
            None => Self::Text,
        }
    }

    fn literal(&self) -> Option<&str> {
        match self {
            Self::Literal(text) => Some(text),
            Self::Text | Self::Integer | Self::OneOf(_) => None,
        }
    }

    fn accepts(&self, text: &str) -> bool {
        match self {
            Self::Literal(literal) => literal == text,
            Self::Text => true,
            // Servers accept more than plain digits as an integer: `+8`, `8.0`, `0x8`, `8abc`.
            Self::Integer => text
                .trim_start()
                .trim_start_matches(['+', '-'])
                .starts_with(char::is_numeric),
            Self::OneOf(values) => values.iter().any(|value| value.eq_ignore_ascii_case(text)),
        }
    }
}

fn pieces(segment: &str) -> Vec<Piece> {
    let mut pieces = Vec::new();
    for part in segment.split('{') {
        let (parameter, literal) = part
            .split_once('}')
            .map_or((None, part), |(it, after)| (Some(it), after));
        pieces.extend(parameter.map(Piece::parameter));
        pieces.extend((!literal.is_empty()).then(|| Piece::Literal(literal.to_owned())));
    }
    pieces
}

fn is_match(pieces: &[Piece], segment: &str) -> bool {
    match pieces {
        [] => segment.is_empty(),
        [only] => only.accepts(segment),
        [first, .., last] if segment.len() > SEGMENT_BYTES_MAX => {
            segment.starts_with(first.literal().unwrap_or_default())
                && segment.ends_with(last.literal().unwrap_or_default())
        }
        [first, rest @ ..] => (1..segment.len())
            .filter_map(|at| segment.split_at_checked(at))
            .any(|(head, tail)| first.accepts(head) && is_match(rest, tail)),
    }
}
