//! Size limits of the inputs and results of steps.

const MIB: usize = 1024 * 1024;

/// The maximum size of a step's inputs as JSON. An 8 MiB binary takes 10.7 MiB in base64.
pub const INPUT_BYTES_MAX: usize = 12 * MIB;

/// The maximum size of a worker's reply as JSON. A reply may contain the same data twice: in its
/// output and in its native result.
pub const RESULT_BYTES_MAX: usize = 2 * INPUT_BYTES_MAX;

/// The maximum size of an HTTP request that carries inputs or an output: those values, and 1 MiB
/// for all other fields.
pub const REQUEST_BYTES_MAX: usize = INPUT_BYTES_MAX + MIB;

/// The maximum number of JSON values in a request that carries inputs or an output. The planner and verifier visit
/// each value several times, and process no other execution in the meantime.
pub const INPUT_VALUES_MAX: usize = 250_000;

/// The maximum number of JSON values in a result. It bounds memory use, because a small value takes up to fifty
/// times more space in memory than as JSON.
pub const VALUES_MAX: usize = 1_000_000;
