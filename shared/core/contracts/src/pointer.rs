//! JSON Pointers (RFC 6901), which locate inputs, findings and claims.

/// Escapes a field name for use as one token of a pointer.
pub fn escape(name: &str) -> String {
    // `~` goes first, because the escape of `/` contains it.
    name.replace('~', "~0").replace('/', "~1")
}

/// Returns the field name that a token stands for.
pub fn unescape(token: &str) -> String {
    // `~0` goes last, or `~01` would become `/` instead of `~1`.
    token.replace("~1", "/").replace("~0", "~")
}

/// Appends a field name to a pointer.
pub fn join(pointer: &str, name: &str) -> String {
    format!("{pointer}/{}", escape(name))
}

/// Returns the field names and array indexes on the path of a pointer.
pub fn tokens(pointer: &str) -> impl Iterator<Item = String> {
    pointer.split('/').skip(1).map(unescape)
}
