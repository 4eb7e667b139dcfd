//! The fuzz target for the WebSocket transport. The checks are in `quartet_fuzz_support::websocket`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quartet_fuzz_support::websocket::judge(bytes));
