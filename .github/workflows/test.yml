# Runs the README's test command on each push and pull request.
#
# NOT RUN: this file has only been checked with actionlint.
name: test

on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      # The oldest Rust that Cargo.toml allows.
      RUSTUP_TOOLCHAIN: "1.95"
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal

      # The runner's conda brings the prebuilt RocksDB. Without it, the build compiles RocksDB.
      - run: CONDA_EXE="${CONDA:-}/bin/conda" make test
