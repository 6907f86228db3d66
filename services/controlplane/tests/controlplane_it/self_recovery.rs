//! Recovery from exhausted resources without an operator.
