//! Links the prebuilt RocksDB if `scripts/cxx.sh` chose it instead of compiling RocksDB from source.

use std::path::Path;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let Some(compiled) = std::env::var_os("DEP_ROCKSDB_OUT_DIR") else { return };
    let choice = std::fs::read_to_string(Path::new(&compiled).join("prebuilt")).unwrap_or_default();
    let Some(directory) = choice.lines().next() else { return };
    if !Path::new(directory).exists() {
        println!(
            "cargo::error=the prebuilt RocksDB in {directory} is gone: `make setup` installs it again, \
             and after `cargo clean -p librocksdb-sys` RocksDB is compiled instead"
        );
    }
    println!("cargo::rerun-if-changed={directory}");
    println!("cargo::rustc-link-search=native={directory}");
    println!("cargo::rustc-link-lib=dylib=rocksdb-prebuilt");
}
