//! The fuzz target for MQTT packets. The checks are in `quartet_fuzz_support::packets`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quartet_fuzz_support::packets::judge(bytes));
