//! The fuzz target for `noex_cluster::fuzzing::lane`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| noex_cluster::fuzzing::lane(bytes));
