//! The fuzz target for Sparkplug B payloads. The checks are in `quartet_fuzz_support::sparkplug`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quartet_fuzz_support::sparkplug::judge(bytes));
