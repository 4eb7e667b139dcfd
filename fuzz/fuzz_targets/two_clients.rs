//! The fuzz target for two interacting clients. The checks are in `quartet_fuzz_support::two_clients`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quartet_fuzz_support::two_clients::judge(bytes));
