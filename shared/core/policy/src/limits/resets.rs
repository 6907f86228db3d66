//! Finds the budgets whose current totals a new bundle would reset.

use contracts::{bundle::Bundle, limit::Limit, time::Timestamp};

use super::window;

/// Returns a warning for each budget of `new` that would restart at zero if `new` replaced `active` now.
pub fn warnings(active: &Bundle, new: &Bundle, now: Timestamp) -> Vec<String> {
    let warning = |(name, limit): (&String, &Limit)| {
        let cause = match active.limits.get(name) {
            Some(old) if old.by != limit.by => "its `by` changes".to_owned(),
            Some(old) if old.per != limit.per => "its `per` changes".to_owned(),
            Some(old) if old.exact_keys != limit.exact_keys => "its `exactKeys` changes".to_owned(),
            Some(_) => {
                let [from, to] = [active, new]
                    .map(|it| window::name_at(&window::bundle_zone(it), limit.per, now));
                (from != to)
                    .then(|| format!("`timeZone` changes its window from {from} to {to}"))?
            }
            None => {
                let mut removed = active
                    .limits
                    .iter()
                    .filter(|(id, _)| !new.limits.contains_key(*id));
                let (old, _) = removed.find(|(_, old)| old.overlaps(limit))?;
                format!("it replaces `{old}`")
            }
        };
        Some(format!(
            "budget `{name}` restarts at zero because {cause}: the amount already spent can be spent again"
        ))
    };
    new.limits.iter().filter_map(warning).collect()
}
