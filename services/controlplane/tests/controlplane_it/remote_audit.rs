//! Auditing through the API, with only a login.
