//! Serialization of values that are always represented as strings: identifiers, digests and timestamps.

use std::{
    fmt::{self, Display, Write},
    marker::PhantomData,
    str::FromStr,
};

use serde::{
    Deserializer, Serializer,
    de::{self, Visitor},
};

/// The size of the stack buffer. It fits a skill `Pin`, the longest string that is written frequently.
const BUFFER_BYTES: usize = 192;

struct StackBuffer {
    bytes: [u8; BUFFER_BYTES],
    len: usize,
}

impl Write for StackBuffer {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = self.len + text.len();
        let target = self.bytes.get_mut(self.len..end).ok_or(fmt::Error)?;
        target.copy_from_slice(text.as_bytes());
        self.len = end;
        Ok(())
    }
}

/// Serializes a value as a string, allocating only if it is long.
pub(crate) fn serialize<T: Display, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    let mut buffer = StackBuffer {
        bytes: [0; BUFFER_BYTES],
        len: 0,
    };
    let written = write!(buffer, "{value}").ok();
    let bytes = written.and_then(|()| buffer.bytes.get(..buffer.len));
    match bytes.map(str::from_utf8) {
        Some(Ok(text)) => to.serialize_str(text),
        Some(Err(_)) | None => to.collect_str(value),
    }
}

/// Deserializes a value from a string, without allocating an intermediate `String`.
pub(crate) fn deserialize<'de, T, D>(from: D) -> Result<T, D::Error>
where
    T: FromStr<Err: Display>,
    D: Deserializer<'de>,
{
    struct Text<T>(PhantomData<T>);

    impl<T: FromStr<Err: Display>> Visitor<'_> for Text<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string")
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
            text.parse().map_err(E::custom)
        }
    }

    from.deserialize_str(Text(PhantomData))
}
