//! See `quartet_fuzz_support::one_connection`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quartet_fuzz_support::one_connection::judge(bytes));
