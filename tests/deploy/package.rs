//! Builds the release packages from the binary under test, unpacks them, and checks and runs their contents.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use quartet_tests::{LIMIT, quartet_binary, story};

use crate::deploy::tools::{content, deploy, python};

#[test]
fn a_release_holds_what_runs() -> Result<()> {
    story(3 * LIMIT, async {
        let directory = tempfile::tempdir()?;
        let at = directory.path();
        let binary = quartet_binary()?.display().to_string();
        let built = content(deploy("release/build.sh"), &[&binary, "dist"], at).await?;
        let file = |ending| {
            built
                .lines()
                .find(|path| path.ends_with(ending))
                .with_context(|| format!("no {ending} in {built}"))
        };
        let checked = content("sha256sum", &["--check", "--strict", "SHA256SUMS"], &at.join("dist")).await?;
        ensure!(checked.lines().count() == 3, "{checked}");

        content("dpkg-deb", &["--extract", file(".deb")?, "root"], at).await?;
        content("dpkg-deb", &["--control", file(".deb")?, "control"], at).await?;
        content("md5sum", &["--check", "--quiet", "../control/md5sums"], &at.join("root")).await?;
        for script in ["postinst", "prerm", "postrm"] {
            content("sh", &["-n", script], &at.join("control")).await?;
        }

        let root = at.join("root");
        let program = root.join("usr/bin/quartet");
        content(&program, &["config", "check", "--config", "usr/share/quartet/quartet.toml"], &root).await?;
        let unit = std::fs::read_to_string(root.join("lib/systemd/system/quartet.service"))?;
        let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).context("no ExecStart")?;
        ensure!(start == "/usr/bin/quartet server --config /etc/quartet/quartet.toml", "{start}");
        let completions = root.join("usr/share/bash-completion/completions/quartet");
        content("bash", &["-n", &completions.display().to_string()], &root).await?;
        let page = content("gzip", &["-dc", "usr/share/man/man1/quartet-server.1.gz"], &root).await?;
        ensure!(page.contains("config"), "the page of quartet server says nothing of --config: {page}");
        python("bill.py", &[&root.join("usr").display().to_string()]).await?;
        check_manual(&root.join("usr/share/doc/quartet"))?;

        content("tar", &["-xf", file(".tar.gz")?, "--strip-components=1"], at).await?;
        for same in
            ["bin/quartet", "share/doc/quartet/THIRD-PARTY.txt", "share/doc/quartet/RUST-LIBRARY.html"]
        {
            content("cmp", &[same, &format!("root/usr/{same}")], at).await?;
        }
        content("cmp", &[file(".cdx.json")?, "root/usr/share/doc/quartet/sbom.cdx.json"], at).await?;
        content(
            at.join("bin/quartet"),
            &["config", "check", "--config", "share/doc/quartet/one-node.toml"],
            at,
        )
        .await?;
        let unit = std::fs::read_to_string(at.join("lib/systemd/system/quartet.service"))?;
        ensure!(unit.contains("\nExecStart=/usr/local/bin/quartet server "), "{unit}");
        Ok(())
    })
}

/// Checks that every relative link in the packaged documentation points to a packaged file.
fn check_manual(manual: &Path) -> Result<()> {
    for file in ["README.md", "quartet.toml", "docs/production.md", "grafana/kustomization.yaml"] {
        ensure!(manual.join(file).exists(), "the manual has no {file}");
    }
    for directory in [manual, &manual.join("docs")] {
        for page in std::fs::read_dir(directory)? {
            let page = page?.path();
            if page.extension().is_none_or(|ending| ending != "md") {
                continue;
            }
            let text = std::fs::read_to_string(&page)?;
            let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
            for target in targets.filter(|target| !target.contains("://")) {
                ensure!(directory.join(target).exists(), "{} links to {target}", page.display());
            }
        }
    }
    Ok(())
}

/// Runs Debian's `postinst` script with stub commands that only print their arguments.
#[test]
fn package_upgrade_does_not_reset_group_and_mode_of_the_config_directory() -> Result<()> {
    story(LIMIT, async {
        let directory = tempfile::tempdir()?;
        let script = std::fs::read_to_string(deploy("debian/postinst"))?;
        let echoes = ["systemd-sysusers", "systemctl", "install", "chgrp", "chmod", "od", "tr", "tee"]
            .map(|program| format!("{program}() {{ echo {program} \"$@\"; }}\n"))
            .concat();
        for (before, has_override, is_set) in [("", false, true), ("0.3.0", false, false), ("", true, false)]
        {
            let script = format!("PATH=\n{echoes}dpkg-statoverride() {{ {has_override}; }}\n{script}");
            let said =
                content("bash", &["-c", &script, "postinst", "configure", before], directory.path()).await?;
            for line in ["chgrp quartet /etc/quartet", "chmod 0750 /etc/quartet"] {
                ensure!(said.contains(line) == is_set, "after {before:?}: {said}");
            }
            ensure!(
                before.is_empty() || !said.contains("/usr/share/quartet/quartet.toml"),
                "an upgrade copies it: {said}"
            );
        }
        Ok(())
    })
}
