//! The fuzz target for a single client connection. The checks are in `quartet_fuzz_support::one_connection`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quartet_fuzz_support::one_connection::judge(bytes));
