//! Tests how `scripts/setup.sh` reports missing packages on a system without dpkg. The script runs with a `PATH` that holds only stub
//! programs.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::deploy::tools::deploy;

/// All programs and libraries that the build needs. `libclang.so` is found through `LIBCLANG_PATH`.
const ALL: [&str; 5] = ["c++", "libclang.so", "make", "perl", "pkg-config"];

/// Runs `setup.sh` on a fake `system` on which only the programs in `present` exist. Returns its stderr if it fails, and `None` if it
/// succeeds.
fn complaint(system: &str, present: &[&str]) -> Result<Option<String>> {
    let directory = tempfile::tempdir()?;
    let at = directory.path();
    let path = std::env::var_os("PATH").context("no PATH")?;
    let real = |name: &str| {
        let found =
            std::env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.exists());
        found.with_context(|| format!("{name} is not on the PATH"))
    };
    for name in ["bash", "dirname"] {
        symlink(real(name)?, at.join(name))?;
    }
    for name in present.iter().chain(&["cargo"]) {
        symlink(real("true")?, at.join(name))?;
    }
    // Fake `uname` with a shell function rather than a script. A freshly written script cannot be executed while a child process of another
    // test still has it open.
    fs::write(at.join("uname.bash"), format!("uname() {{ echo {system}; }}"))?;
    let output = Command::new(deploy("../scripts/setup.sh"))
        .env_clear()
        .env("PATH", at)
        .env("LIBCLANG_PATH", at)
        .env("BASH_ENV", at.join("uname.bash"))
        .output()?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(output.status.success() == said.is_empty(), "{}: {said}", output.status);
    Ok((!output.status.success()).then_some(said))
}

#[test]
fn setup_names_all_missing_packages_at_once() -> Result<()> {
    for (manager, command) in [
        ("dnf", "sudo dnf install gcc-c++ clang-devel make perl pkgconf-pkg-config openssl-devel"),
        ("pacman", "sudo pacman -S --needed gcc clang make perl pkgconf openssl"),
        ("apk", "sudo apk add g++ clang-dev make perl pkgconf openssl-dev"),
        ("zypper", "sudo zypper install gcc-c++ clang-devel make perl pkg-config libopenssl-devel"),
        ("brew", "brew install gcc llvm make perl pkgconf openssl@3"),
        ("an-unknown-one", "then run this again"),
    ] {
        let said = complaint("Linux", &[manager])?.context("nothing is missed")?;
        ensure!(
            said.contains(": a C++ compiler, libclang, make, Perl, pkg-config, OpenSSL's headers\n"),
            "{said}"
        );
        ensure!(said.contains(&format!(" {command}\n")), "{manager}: {said}");
    }
    Ok(())
}

#[test]
fn setup_names_only_what_is_missing() -> Result<()> {
    let said = complaint("Linux", &["dnf", "c++", "make", "pkg-config"])?.context("nothing is missed")?;
    ensure!(
        said.contains(": libclang, Perl\n") && said.contains(" dnf install clang-devel perl\n"),
        "{said}"
    );
    let said = complaint("Linux", &ALL)?;
    ensure!(said.is_none(), "{said:?}");
    Ok(())
}

#[test]
fn setup_on_macos_asks_only_for_the_tools_of_xcode() -> Result<()> {
    let said = complaint("Darwin", &["brew", "dpkg-query", "perl"])?.context("nothing is missed")?;
    ensure!(
        said.contains(": a C++ compiler, libclang, make\n") && said.contains(" xcode-select --install\n"),
        "{said}"
    );
    let said = complaint("Darwin", &["c++", "libclang.so", "make", "perl"])?;
    ensure!(said.is_none(), "{said:?}");
    Ok(())
}
