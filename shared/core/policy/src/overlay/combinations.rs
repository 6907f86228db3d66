//! The combinations of values for which a step is evaluated.

use std::collections::BTreeMap;

use contracts::visible::{InputReading, NormalizedValue};

/// The maximum number of further evaluations for a call's other targets.
const SUBSTITUTIONS_MAX: usize = 256;

pub(super) type Readings<'a> = BTreeMap<&'a str, &'a InputReading>;

/// The index of one value of each input.
pub(super) type Combination<'a> = BTreeMap<&'a str, usize>;

/// One value of each input.
pub(super) type Values<'a> = BTreeMap<&'a str, NormalizedValue>;

/// Inputs that move through their values together.
pub(super) struct Group<'a> {
    names: Vec<&'a str>,
    pub size: usize,
}

/// If `is_aligned`, inputs that read the same list form one group, so that all rules see the same item.
pub(super) fn groups<'a>(
    readings: impl Iterator<Item = (&'a str, &'a InputReading)>,
    is_aligned: bool,
) -> Vec<Group<'a>> {
    let mut groups: Vec<(Vec<&String>, Group<'a>)> = Vec::new();
    for (name, reading) in readings.filter(|it| !it.1.values.is_empty()) {
        let locations: Vec<_> = reading.values.iter().map(|it| &it.at).collect();
        match groups.iter_mut().find(|it| is_aligned && it.0 == locations) {
            Some((_, group)) => group.names.push(name),
            None => groups.push((
                locations,
                Group {
                    names: vec![name],
                    size: reading.values.len(),
                },
            )),
        }
    }
    groups.into_iter().map(|it| it.1).collect()
}

/// Returns at least one combination. An input without values is absent from all of them.
pub(super) fn all<'a>(readings: &Readings<'a>, is_aligned: bool) -> Vec<Combination<'a>> {
    let mut all = vec![Combination::new()];
    for group in &groups(readings.iter().map(|(name, it)| (*name, *it)), is_aligned) {
        let extend = |earlier: Combination<'a>| {
            (0..group.size).map(move |index| {
                let mut combination = earlier.clone();
                combination.extend(group.names.iter().map(|name| (*name, index)));
                combination
            })
        };
        all = all.into_iter().flat_map(extend).collect();
    }
    all
}

pub(super) fn values<'a>(readings: &Readings<'a>, combination: &Combination<'a>) -> Values<'a> {
    let value = |(name, index): (&&'a str, &usize)| {
        Some((*name, readings.get(name)?.values.get(*index)?.value.clone()))
    };
    combination.iter().filter_map(value).collect()
}

/// Puts each other target in the place of all inputs that cover it. Returns the new combinations, each with the target's
/// location, or `None` if there are too many.
pub(super) fn substitutions<'a>(
    readings: &Readings<'a>,
    own: &[Combination<'a>],
) -> Option<Vec<(&'a str, Values<'a>)>> {
    // A string can contain several addresses.
    let mut counts = BTreeMap::<&str, usize>::new();
    for targets in readings
        .values()
        .flat_map(|it| it.others.chunk_by(|one, other| one.at == other.at))
    {
        let count = counts.entry(&targets.first()?.at).or_default();
        *count = targets.len().max(*count);
    }
    let mut found = Vec::new();
    for (at, count) in counts {
        for (index, combination) in
            (0..count).flat_map(|index| own.iter().map(move |it| (index, it)))
        {
            let mut values = values(readings, combination);
            for (name, reading) in readings {
                let named = reading.values.iter().map(|it| (&it.at, Some(&it.value)));
                let others = reading.others.iter().map(|it| (&it.at, it.value.as_ref()));
                match named
                    .chain(others)
                    .filter(|it| it.0 == at)
                    .take(index + 1)
                    .last()
                {
                    Some((_, Some(value))) => drop(values.insert(name, value.clone())),
                    Some((_, None)) => drop(values.remove(name)),
                    None => {}
                }
            }
            if found.iter().all(|(_, it)| *it != values) {
                found.push((at, values));
            }
            if found.len() > SUBSTITUTIONS_MAX {
                return None;
            }
        }
    }
    Some(found)
}
