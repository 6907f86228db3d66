//! Finds a data subject's data, for an erasure or a legal hold.

use std::collections::{BTreeMap, BTreeSet};

use client::{api::Api, failure::Failure};
use contracts::{
    ids::PrincipalId,
    operations::erasure::{ErasureCandidate, PreviewInput, PreviewOutput},
    registry::OperationName,
};
use erasure::search::SearchValue;

#[derive(Default)]
pub struct Preview {
    /// By ID.
    pub candidates: BTreeMap<String, ErasureCandidate>,
    /// The requesters and approvers that match a search.
    pub names: BTreeSet<PrincipalId>,
}

pub async fn containing(api: &Api, values: Vec<String>) -> Result<Vec<ErasureCandidate>, Failure> {
    let input = PreviewInput {
        containing: Some(values),
        targets: None,
        include_unresolved: None,
        cursor: None,
    };
    Ok(preview(api, input)
        .await?
        .candidates
        .into_values()
        .collect())
}

fn rank(candidate: &ErasureCandidate) -> (bool, Option<bool>) {
    (candidate.is_partial != Some(true), candidate.is_eligible)
}

/// Reads all pages, and keeps the best match of each candidate.
pub async fn preview(api: &Api, mut input: PreviewInput) -> Result<Preview, Failure> {
    for (number, value) in (1..).zip(input.containing.iter().flatten()) {
        if value.parse::<SearchValue>().is_ok_and(|it| it.is_short()) {
            eprintln!(
                "warning: search value {number} has fewer than 4 bytes, so it matches only the name of a user or an end user, and no text"
            );
        }
    }
    let mut candidates = BTreeMap::<_, ErasureCandidate>::new();
    let mut names = BTreeSet::new();
    let mut unmatched: Vec<u32> = (0..)
        .take(input.containing.as_ref().map_or(0, Vec::len))
        .collect();
    loop {
        let page: PreviewOutput = api.call(OperationName::ErasurePreview, &input).await?;
        unmatched.retain(|index| !page.matched_values.iter().flatten().any(|it| it == index));
        names.extend(page.names.into_iter().flatten());
        for item in page.items {
            if candidates
                .get(&item.id)
                .is_none_or(|it| rank(it) < rank(&item))
            {
                candidates.insert(item.id.clone(), item);
            }
        }
        input.cursor = page.next_cursor;
        if input.cursor.is_none() {
            if !candidates.is_empty() {
                for index in &unmatched {
                    eprintln!("warning: search value {} has no matches", index + 1);
                }
            }
            return Ok(Preview { candidates, names });
        }
    }
}
