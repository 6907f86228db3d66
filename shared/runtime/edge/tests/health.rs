//! Tests of a module that is private to the library. The library has no test binary of its own.

#[path = "../src/probes/cache.rs"]
mod shared;
