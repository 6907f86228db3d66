//! Fuzz target for log subjects, and for encoding arbitrary strings as subject tokens.

use contracts::subject::{AggregateId, InvalidSubject, Subject, decode_token, encode_token};

use crate::{Reached, name::is_token};

pub const PROPERTIES: &[&str] = &["a subject", "an aggregate", "a token"];

pub fn holds(bytes: &[u8]) -> Reached {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return Reached::new();
    };
    let mut reached = Reached::new();
    match text.parse::<Subject>() {
        Ok(subject) => {
            assert_eq!(
                subject.to_string(),
                text,
                "a subject must have exactly one representation"
            );
            assert!(text.split('.').all(is_token), "a wildcard in {text:?}");
            assert!(text.starts_with(subject.aggregate.prefix()));
            assert_eq!(
                AggregateId::from_prefix(subject.aggregate.prefix()),
                Ok(subject.aggregate)
            );
            reached.insert("a subject");
        }
        Err(
            InvalidSubject::Shape(reported)
            | InvalidSubject::Aggregate(reported)
            | InvalidSubject::Shard(reported)
            | InvalidSubject::UnknownEvent(reported),
        ) => assert_eq!(reported, text),
    }
    if let Ok(aggregate) = AggregateId::from_prefix(text) {
        assert_eq!(aggregate.prefix(), text);
        reached.insert("an aggregate");
    }
    if let Some(decoded) = decode_token(text) {
        assert!(is_token(text), "not a valid subject token: {text:?}");
        assert_eq!(encode_token(&decoded), text);
        reached.insert("a token");
    }
    if !text.is_empty() {
        let token = encode_token(text);
        assert!(is_token(&token), "{text:?} becomes {token:?}");
        assert_eq!(decode_token(&token).as_deref(), Some(text));
    }
    reached
}
