//! Tests for Merkle trees and checkpoints, against the examples published in their standards.

use contracts::{canonical::Digest, position::StreamId, time::Timestamp};
use domain::evidence::{
    checkpoint::{Checkpoint, CheckpointSigner, InvalidCheckpoint, Tree, Verifier},
    completeness::CompletenessClaim,
    consistency::{Contradiction, Inconsistency, Proofs, find_inconsistencies},
    tree::{self, IncrementalTree},
};
use ed25519_dalek::SigningKey;
use proptest::prelude::*;

fn event(number: u64) -> Digest {
    Digest::of(&number.to_be_bytes())
}

/// Computes the root by the recursive definition of RFC 6962, without reusing earlier results.
fn root(events: &[Digest]) -> Digest {
    match events {
        [] => Digest::of(&[]),
        [one] => tree::leaf(one.bytes()),
        _ => {
            let left = events.len().next_power_of_two() / 2;
            let (left, right) = events.split_at(left);
            tree::parent(&root(left), &root(right))
        }
    }
}

/// Uses the Certificate Transparency test leaves, and the roots of the first 1 to 8 of them.
#[test]
fn roots_match_the_certificate_transparency_vectors() {
    let leaves = [
        vec![],
        vec![0x00],
        vec![0x10],
        vec![0x20, 0x21],
        vec![0x30, 0x31],
        (0x40..0x44).collect(),
        (0x50..0x58).collect(),
        (0x60..0x70).collect(),
    ];
    let roots = [
        "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d",
        "fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125",
        "aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77",
        "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
        "4e3bbb1f7b478dcfe71fb631631519a3bca12c9aefca1612bfce4c13a86264d4",
        "76e67dadbcdf1e10e1b74ddc608abd2f98dfb16fbce75277b5232a127f2087ef",
        "ddb89be403809e325750d3d263cd78929c2942b7942a34b77e122c9594a74c8c",
        "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328",
    ];
    let leaves: Vec<_> = leaves.iter().map(|leaf| tree::leaf(leaf)).collect();
    for (size, expected) in (1..).zip(roots) {
        let nodes = tree::nodes(0..size).into_iter().map(|node| {
            let first = usize::try_from(node.number << node.height).unwrap();
            tree::hash_subtree(leaves[first..first + (1 << node.height)].to_vec()).unwrap()
        });
        let nodes: Vec<_> = nodes.collect();
        assert_eq!(
            tree::combine_subtrees(&nodes).to_string(),
            expected,
            "size {size}"
        );
    }
}

proptest! {
    /// Every proof verifies with the hashes of the specified ranges, and with no others.
    #[test]
    fn inclusion_and_consistency_proofs_verify(old in 0_u64..80, more in 0_u64..80, index in 0_u64..160) {
        let new = old + more;
        let events: Vec<_> = (0..new).map(event).collect();
        let at = |range: std::ops::Range<u64>| {
            root(&events[usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap()])
        };
        let (old_root, new_root) = (at(0..old), at(0..new));
        let mut growing = IncrementalTree::default();
        for event in &events {
            if growing.size() == old {
                prop_assert_eq!(growing.root(), old_root);
            }
            growing.add(event);
        }
        prop_assert_eq!(growing.root(), new_root);

        let proof: Vec<_> = tree::inclusion_ranges(index, new).into_iter().map(at).collect();
        let includes = |event: &Digest, proof: &[Digest]| {
            tree::verify_inclusion(&new_root, new, index, event, proof)
        };
        prop_assert_eq!(includes(&event(index), &proof), index < new);
        prop_assert!(!includes(&event(index + 1), &proof));

        let proof: Vec<_> = tree::consistency_ranges(old, new).into_iter().map(at).collect();
        let grew = |old_root: &Digest, proof: &[Digest]| {
            tree::verify_consistency((old, old_root), (new, &new_root), proof)
        };
        prop_assert!(grew(&old_root, &proof));
        prop_assert!(!grew(&event(7), &proof));
        if let [first @ .., _last] = proof.as_slice() {
            prop_assert!(!grew(&old_root, first));
            let mut changed = proof.clone();
            changed[0] = event(7);
            prop_assert!(!grew(&old_root, &changed));
        }
        if more > 0 {
            prop_assert!(!tree::verify_consistency((new, &new_root), (old, &old_root), &proof));
        }
    }
}

fn signer(name: &str) -> CheckpointSigner {
    let key = SigningKey::from_bytes(&[7; 32]);
    CheckpointSigner::new(name.parse().unwrap(), key)
}

fn checkpoint() -> Checkpoint {
    let tree = |size, of: u64| Tree {
        size,
        root: event(of),
    };
    Checkpoint {
        at: Timestamp::from_millis(1_760_000_000_000),
        trees: [
            (StreamId::Log(0), tree(1500, 1)),
            (StreamId::Catalogue, tree(2, 2)),
        ]
        .into(),
        claim: None,
    }
}

/// Uses the example from the signed note specification.
#[test]
fn signed_notes_from_other_implementations_are_verified() {
    let key = "example.com/foo+530d903a+AekyeRrm56hApGFkyQR4ZCbV54Id2LKaANYcrnKv3U2k";
    let verifier: Verifier = key.parse().unwrap();
    assert_eq!(verifier.to_string(), key);
    let note = "This is an example message.\n\n\u{2014} example.com/foo \
                Uw2QOkn8srV1yJGh2VYRlL1Tnagv1YEq6TfXppzi2ONncAlTgK7Ztg1ERYNZXsYjOBH3mFXmRKuwHjG1Yu72IneyaQM=\n";
    // The signature is valid, but the signed text is not a checkpoint.
    assert_eq!(verifier.open(note), Err(InvalidCheckpoint::Malformed));
    let other = note.replace("an example", "no example");
    let unsigned = InvalidCheckpoint::Unsigned {
        name: "example.com/foo".to_owned(),
    };
    assert_eq!(verifier.open(&other), Err(unsigned));
    let renamed = key.replace("foo", "bar");
    assert!(
        renamed.parse::<Verifier>().is_err(),
        "the key ID also covers the name"
    );
}

#[test]
fn only_correctly_signed_checkpoints_are_accepted() {
    let (signer, checkpoint) = (signer("control-plane.example"), checkpoint());
    let note = signer.sign(&checkpoint);
    let verifier: Verifier = signer.verifier().to_string().parse().unwrap();
    assert_eq!(verifier.open(&note), Ok(checkpoint.clone()));
    expect_test::expect![[r"
        control-plane.example
        control plane checkpoint v1
        2025-10-09T08:53:20.000Z
        CONTROL_PLANE_00 1500 zSZiFU5tdrKyuS5wwMrDzPU0+bdOtbiYGexQkIPQClA=
        CONTROL_PLANE_CATALOGUE 2 zQSkdUSY4G21oTxfNx8fBP9tJHDySqm9iGVA5dznf3A=

        — control-plane.example 0yN6a3RLkCDbdfmaPmehocL1FdHwnqfLpe15tjZF8yNzR8QoLos/v8xi7NFL7jqoYy8fuHPxuX7Tjw5f3he5wcwcHwc=
    "]].assert_eq(&note);

    let witnessed = note.clone() + "\u{2014} witness.example AAAA\n";
    assert_eq!(verifier.open(&witnessed), Ok(checkpoint));
    for changed in [
        note.replace("1500", "1501"),
        note.replace("\n\n", "\n"),
        note.replace("\u{2014} control", "\u{2014} uncontrol"),
        String::new(),
    ] {
        assert!(verifier.open(&changed).is_err(), "{changed}");
    }
    let other = self::signer("another.example").verifier();
    assert!(other.open(&note).is_err());
    let shown = Checkpoint {
        claim: Some(CompletenessClaim::new(
            "acme".parse().unwrap(),
            "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192".parse().unwrap(),
            &[event(1), event(2)],
        )),
        ..self::checkpoint()
    };
    assert_eq!(verifier.open(&signer.sign(&shown)), Ok(shown));
    // A missing stream would go unnoticed, and an impossibly large size would take forever to process.
    let mut lacking = self::checkpoint();
    lacking.trees.remove(&StreamId::Catalogue);
    let mut endless = self::checkpoint();
    endless.trees.get_mut(&StreamId::Log(0)).unwrap().size = u64::MAX;
    for faulty in [lacking, endless] {
        let opened = verifier.open(&signer.sign(&faulty));
        assert_eq!(opened, Err(InvalidCheckpoint::Malformed));
    }
    for name in ["", "two words", "a+b", "line\nbreak"] {
        assert!(name.parse::<domain::evidence::checkpoint::Name>().is_err());
    }
}

#[test]
fn a_contradicting_log_is_distinguished_from_an_unproven_one() {
    let before = checkpoint();
    assert_eq!(find_inconsistencies(&before, &before, &Proofs::new()), []);
    let stream = StreamId::Catalogue;
    let changed = |change: fn(&mut Tree)| {
        let mut now = checkpoint();
        change(now.trees.get_mut(&StreamId::Catalogue).unwrap());
        find_inconsistencies(&before, &now, &Proofs::new())
    };
    let shrunk = Contradiction::Shrunk {
        stream,
        before: 2,
        now: 1,
    };
    assert_eq!(
        changed(|tree| tree.size = 1),
        [Inconsistency::Contradicts(shrunk)]
    );
    let exchanged = Contradiction::Rewritten { stream, size: 2 };
    assert_eq!(
        changed(|tree| tree.root = event(7)),
        [Inconsistency::Contradicts(exchanged)]
    );
    assert_eq!(
        changed(|tree| tree.size = 3),
        [Inconsistency::Unproved(stream)]
    );
    let mut other = checkpoint();
    other.trees.remove(&StreamId::Log(0));
    let other = find_inconsistencies(&before, &other, &Proofs::new());
    assert_eq!(
        other,
        [Inconsistency::Contradicts(Contradiction::StreamsChanged)]
    );
}
