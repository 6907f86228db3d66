//! Fuzz target for policy bundles and Cedar policy text.

use contracts::bundle::{Bundle, Trust};
use edge::http::body;
use policy::{defaults::default_bundle, engine::Engine};
use serde_json::Value;

use crate::Reached;

pub const PROPERTIES: &[&str] = &["a bundle", "a schema", "policies"];

/// The input is a JSON bundle, a Cedar schema preceded by the line `schema`, or Cedar policies.
pub fn holds(bytes: &[u8]) -> Reached {
    let Some((kind, bundle)) = bundle(bytes) else {
        return Reached::new();
    };
    match Engine::load(&bundle) {
        Ok(_) => {
            let hash = bundle.hash().expect("a bundle that loads has a hash");
            let serialized = serde_json::to_value(&bundle).unwrap();
            let reparsed: Bundle = serde_json::from_value(serialized).unwrap();
            assert_eq!(reparsed.hash(), Ok(hash));
            Reached::from([kind])
        }
        Err(findings) => {
            assert!(!findings.is_empty(), "rejected without a finding");
            assert!(findings.is_sorted(), "{findings:?}");
            assert_eq!(Engine::load(&bundle).err(), Some(findings));
            Reached::new()
        }
    }
}

/// Parses the input into a bundle. Also returns the entry of [`PROPERTIES`] for the input's form.
fn bundle(bytes: &[u8]) -> Option<(&'static str, Bundle)> {
    if let Ok(fields) = body::parse_object(bytes) {
        let bundle = serde_json::from_value(Value::Object(fields)).ok()?;
        return Some(("a bundle", bundle));
    }
    let text = std::str::from_utf8(bytes).ok()?;
    let shipped = default_bundle();
    if let Some(schema) = text.strip_prefix("schema\n") {
        let schema = schema.to_owned();
        return Some(("a schema", Bundle { schema, ..shipped }));
    }
    let bundle = Bundle {
        policies: [("corpus.cedar".to_owned(), text.to_owned())].into(),
        trust: Trust::default(),
        ..shipped
    };
    Some(("policies", bundle))
}
