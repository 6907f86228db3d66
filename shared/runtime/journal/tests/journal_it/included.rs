//! The keys under which an account of an existing server includes the imports of callers.

use std::{collections::BTreeSet, iter::repeat_n};

use journal::broker::included::assign_keys;

#[test]
fn the_keys_of_callers_differ_from_each_other_and_from_the_usual_ones() {
    let keys: BTreeSet<_> = assign_keys(repeat_n(None, 126)).into_iter().collect();
    assert_eq!(keys.len(), 126);
    assert!(keys.iter().all(|it| it.eq_ignore_ascii_case("imports")));
    assert!(!keys.contains("imports") && !keys.contains("Imports"));
}

#[test]
fn a_new_caller_does_not_take_the_key_of_another() {
    let earlier = "# Generated\n    IMPORTS: [\n    ]\n".to_owned();
    assert_eq!(
        assign_keys([None, Some(&earlier), None].into_iter()),
        ["IMPORTs", "IMPORTS", "IMPORtS"]
    );
}
