//! Sets `cfg(quick_build)` for the less optimised development profiles (see `src/build_kind.rs`).

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(quick_build, pgo_build)");
    // Cargo says `debug` for the profile `dev`, and for each profile that inherits from it.
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=quick_build");
    }
}
