//! Detects a path parameter that would make the server run another operation than the one that policy evaluated.
//!
//! `POST /orders/{id}` with the id `8/purge` is sent as `/orders/8%2Fpurge`, and many frameworks decode that before
//! routing. With the id `import`, any framework selects `POST /orders/import`.

use std::collections::BTreeSet;

use percent_encoding::percent_decode_str;

use crate::file::{HttpAction, HttpApi};

/// All operations of an API, including those that the bridge does not serve.
pub struct Routes(Vec<Route>);

struct Route {
    method: String,
    path: String,
    /// For each segment, the literal text before, between and after its parameters.
    segments: Vec<Vec<String>>,
    /// The length of all literal text. A router prefers the route that has more.
    specificity: usize,
}

impl Routes {
    pub fn of(api: &HttpApi) -> Self {
        let listed = api.routes.iter().filter_map(|it| it.split_once(' '));
        let served = api.actions.values().map(|it| (&*it.method, &*it.path));
        let all: BTreeSet<_> = listed.chain(served).collect();
        Self(
            all.into_iter()
                .map(|(method, path)| Route::new(method, path))
                .collect(),
        )
    }

    /// Checks the path of a request, which is percent-encoded and relative to the server's URL.
    pub fn check(&self, action: &HttpAction, path: &str) -> Result<(), String> {
        let own = Route::new(&action.method, &action.path);
        let decoded = percent_decode_str(path).decode_utf8_lossy();
        let segments: Vec<&str> = decoded.split('/').filter(|it| !it.is_empty()).collect();
        if segments.iter().any(|it| matches!(*it, "." | "..")) {
            return Err(
                "a path parameter contains the segment `.` or `..`: pass a normalised path"
                    .to_owned(),
            );
        }
        let mut others = self
            .0
            .iter()
            .filter(|it| it.method == own.method && it.specificity > own.specificity);
        match others.find(|other| other.is_reached(&own, &segments)) {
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
        let literals = |segment: &str| {
            let parts = segment.split('{');
            let parts = parts.map(|part| part.split_once('}').map_or(part, |(_, after)| after));
            parts.map(str::to_owned).collect::<Vec<_>>()
        };
        let segments: Vec<_> = template
            .split('/')
            .filter(|it| !it.is_empty())
            .map(literals)
            .collect();
        Self {
            method: method.to_ascii_uppercase(),
            path: path.to_owned(),
            specificity: segments.len() + segments.iter().flatten().map(String::len).sum::<usize>(),
            segments,
        }
    }

    /// Returns whether a request for `own` matches this route. A document does not specify which parameters span
    /// several segments, so the last one of either route may.
    fn is_reached(&self, own: &Self, segments: &[&str]) -> bool {
        if segments.len() < self.segments.len() {
            return false;
        }
        let pair = |(literals, segment): (&Vec<String>, &&str)| is_match(literals, segment);
        let may_end_here = segments.len() == self.segments.len() || self.ends_with_parameter();
        if may_end_here && self.segments.iter().zip(segments).all(pair) {
            return true;
        }
        let suffix = self.segments.strip_prefix(own.segments.as_slice());
        let suffix = suffix.filter(|_| own.ends_with_parameter());
        suffix.is_some_and(|suffix| suffix.iter().rev().zip(segments.iter().rev()).all(pair))
    }

    fn ends_with_parameter(&self) -> bool {
        self.segments
            .last()
            .is_some_and(|literals| *literals == ["", ""])
    }
}

fn is_match(literals: &[String], segment: &str) -> bool {
    let [first, middle @ .., last] = literals else {
        return literals == [segment];
    };
    let inner = segment
        .strip_prefix(first)
        .and_then(|rest| rest.strip_suffix(last));
    let after = |rest: &'_ str, literal: &String| rest.find(literal).map(|at| at + literal.len());
    let rest = inner.and_then(|inner| {
        middle
            .iter()
            .try_fold(inner, |rest, literal| rest.get(after(rest, literal)?..))
    });
    rest.is_some()
}
