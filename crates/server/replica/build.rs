//! With the feature `generate`, checks that `proto/peer.rs` is what `proto/peer.proto` compiles to. `make lint` does that.
//!
//! The generated code is in the repository, since its generator would lengthen each first build. `make proto` writes it anew.

#[cfg(not(feature = "generate"))]
fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}

#[cfg(feature = "generate")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    use std::path::Path;

    // The path is relative to the package directory, in which cargo runs this script.
    let directory = Path::new("../../../proto");
    println!("cargo::rerun-if-changed={}", directory.display());
    println!("cargo::rerun-if-env-changed=QUARTET_BLESS");
    let descriptors = protox::compile(["peer.proto"], [directory])?;
    tonic_prost_build::configure()
        .bytes(".")
        .codec_path("crate::peers::codec::SizedCodec")
        .emit_rerun_if_changed(false)
        .compile_fds(descriptors)?;
    let generated = std::fs::read(Path::new(&std::env::var("OUT_DIR")?).join("quartet.peer.v1.rs"))?;
    let stored = directory.join("peer.rs");
    if std::env::var_os("QUARTET_BLESS").is_some() {
        std::fs::write(stored, generated)?;
    } else if std::fs::read(stored)? != generated {
        println!("cargo::error=proto/peer.rs is not what proto/peer.proto compiles to: run `make proto`");
    }
    Ok(())
}
