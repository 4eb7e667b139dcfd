#!/bin/sh
# The compiler of `make lint` for our own crates: what `cargo clippy -- -D warnings` runs.
# As a wrapper it also serves `cargo doc`, which then uses the crates that clippy has checked, and does not check them again.
exec clippy-driver "$@" -D warnings
