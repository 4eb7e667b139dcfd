//! Maintains a directory that `quartet init` has written: renews its certificates, and rotates its CA in three steps.
//!
//! ```text
//!   add      certs/next/ gets the new CA; authority.pem has both
//!   switch   certs/previous/ gets the old CA's files; the new CA signs
//!   finish   authority.pem has only the new CA
//! ```
//! Each step can be interrupted and run again. If there is an `authority.crl`, it has a list of each CA in `authority.pem`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use quartet_edge::tls::ends::OPERATOR_FILE;
use quartet_edge::tls::holder::HolderRole;

use super::directory::{AUTHORITY_DAYS, NODE_DAYS};
use crate::certificate::authority::{Authority, NEXT, PREVIOUS};
use crate::certificate::files::{replace, rewrite};
use crate::commands::shell::quoted;
use crate::new_file;

const AUTHORITY: &str = "authority.pem";
const AUTHORITY_KEY: &str = "authority.key";
const LISTS: &str = "authority.crl";
const REPLACED: &str = "authority.replaced";

pub(crate) struct WrittenCluster {
    root: PathBuf,
    certs: PathBuf,
    /// The directories of the nodes. There are none for Kubernetes.
    pub(super) nodes: Vec<PathBuf>,
    /// An exclusive lock on the directory, because two concurrent rotations could lose the key of a CA.
    _lock: fs::File,
}

pub(super) fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| path.display().to_string())
}

pub(super) fn entries(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let all = fs::read_dir(directory).with_context(|| directory.display().to_string())?;
    let mut all = all.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    all.sort();
    Ok(all)
}

impl WrittenCluster {
    pub(crate) fn open(root: &Path) -> anyhow::Result<Self> {
        let certs = root.join("certs");
        ensure!(
            certs.join(AUTHORITY).is_file(),
            "{} has no certs/{AUTHORITY}; name the directory that quartet init has written",
            root.display()
        );
        // Wait for the lock, which another command holds only briefly. A failure is ignored, because not every file system has locks.
        let lock = fs::File::open(root).with_context(|| root.display().to_string())?;
        lock.lock().ok();
        let nodes = entries(root)?
            .into_iter()
            .filter(|node| ["quartet.toml", AUTHORITY].iter().all(|name| node.join(name).is_file()))
            .collect();
        Ok(Self { root: root.to_owned(), certs, nodes, _lock: lock })
    }

    /// Opens the `quartet init` directory that contains the CA directory `certs`. `None` if it has no node directories that trust this CA.
    pub(crate) fn around(certs: &Path) -> Option<Self> {
        let certs = certs.canonicalize().ok()?;
        let mut cluster = Self::open(certs.parent()?).ok().filter(|cluster| cluster.certs == certs)?;
        let (authority, is_compose) = (cluster.authority().ok()?, cluster.root.join("compose.yaml").exists());
        cluster.nodes.retain(|node| {
            (is_compose || node.join("install").exists())
                && authority.is_in(&node.join(AUTHORITY)).unwrap_or(false)
        });
        (!cluster.nodes.is_empty()).then_some(cluster)
    }

    pub(crate) fn authority(&self) -> anyhow::Result<Authority> {
        Authority::open(&self.certs)
    }

    /// Lists the node and operator certificates that have their key beside them. Client certificates and the certificate from a public CA
    /// are left out.
    pub(crate) fn certificates(&self) -> anyhow::Result<Vec<PathBuf>> {
        let (authority, mut found) = (self.authority()?, Vec::new());
        for directory in self.nodes.iter().chain([&self.certs]) {
            for file in entries(directory)? {
                if file.extension().is_some_and(|ending| ending == "pem")
                    && file.with_extension("key").is_file()
                    && authority.examine(&file)?.0.role != HolderRole::Client
                {
                    found.push(file);
                }
            }
        }
        Ok(found)
    }

    /// Updates each node's directory with the revocation lists, and a copy of the operator's certificate, whose expiry the node watches.
    pub(crate) fn hand_out(&self) -> anyhow::Result<()> {
        let operator = read(&self.certs.join(OPERATOR_FILE)).ok();
        let lists = self.authority()?.carry_lists()?.map(|file| read(&file)).transpose()?;
        for node in &self.nodes {
            if let Some(lists) = &lists {
                replace(&node.join(LISTS), lists)?;
                // Give the revocation lists the mode of the CA file whatever the umask is, because a container reads both as another user.
                fs::set_permissions(node.join(LISTS), fs::metadata(node.join(AUTHORITY))?.permissions())?;
            }
            // Do not overwrite the file if it has a key beside it: it is then the certificate of a node with the operator's name.
            let copy = node.join(OPERATOR_FILE);
            operator
                .iter()
                .filter(|_| !copy.with_extension("key").exists())
                .try_for_each(|text| replace(&copy, text))?;
        }
        Ok(())
    }

    /// Applies `change` to the text of every `authority.pem`, the list of trusted CAs. CAs that an operator has added stay.
    fn change_trust(&self, change: impl Fn(String) -> String) -> anyhow::Result<()> {
        self.nodes
            .iter()
            .chain([&self.certs])
            .map(|directory| directory.join(AUTHORITY))
            .try_for_each(|file| rewrite(&file, &change(read(&file)?)))
    }

    pub(crate) fn add_authority(&self) -> anyhow::Result<()> {
        let (next, old) = (self.certs.join(NEXT), self.authority()?.pem());
        if !next.exists() {
            let unfinished = self.certs.join("next.unfinished");
            fs::remove_dir_all(&unfinished).ok();
            Authority::make(&unfinished, AUTHORITY_DAYS)?;
            replace(&unfinished.join("old.pem"), &old)?;
            fs::rename(unfinished, &next)?;
        }
        let new = read(&next.join(AUTHORITY))?;
        self.change_trust(|trusted| trusted.replace(&new, "") + &new)
    }

    pub(crate) fn switch_authority(&self) -> anyhow::Result<()> {
        let (next, key, trusted) =
            (self.certs.join(NEXT), self.certs.join(AUTHORITY_KEY), read(&self.certs.join(AUTHORITY))?);
        ensure!(
            read(&next.join(AUTHORITY)).is_ok_and(|new| trusted.contains(&new)),
            "there is no new CA; begin with the step add"
        );
        let new_key = read(&next.join(AUTHORITY_KEY))?;
        if read(&key)? != new_key {
            // Keep the old CA in `previous/`, because it may still have to revoke device certificates.
            let previous = self.certs.join(PREVIOUS);
            let lists = self.authority()?.carry_lists()?;
            fs::create_dir_all(&previous)?;
            // Remove the key in `previous/` first and write it last, so that an interruption leaves no usable mixture of two CAs.
            fs::remove_file(previous.join(AUTHORITY_KEY)).ok();
            fs::copy(next.join("old.pem"), previous.join(AUTHORITY))?;
            if let Some(lists) = lists {
                fs::copy(lists, previous.join(LISTS))?;
            }
            if self.certs.join(REPLACED).exists() {
                fs::rename(self.certs.join(REPLACED), previous.join(REPLACED))?;
            }
            new_file::replace(&previous.join(AUTHORITY_KEY), &read(&key)?, new_file::PRIVATE)?;
            rewrite(&key, &new_key)?;
        }
        let authority = self.authority()?;
        self.certificates()?.iter().try_for_each(|file| authority.take_over(file, NODE_DAYS))
    }

    pub(crate) fn drop_old_authority(&self) -> anyhow::Result<()> {
        let (next, gone) = (self.certs.join(NEXT), self.certs.join("next.unfinished"));
        if !next.exists() {
            ensure!(self.certs.join(PREVIOUS).exists(), "there is no new CA; begin with the step add");
            return Ok(());
        }
        let (new, old) = (Authority::open(&next)?, read(&next.join("old.pem"))?);
        for file in self.certificates()? {
            ensure!(
                new.examine(&file)?.1,
                "{} is still of the old CA; run the step switch first",
                file.display()
            );
        }
        self.change_trust(|trusted| trusted.replace("\r\n", "\n").replace(&old, ""))?;
        fs::rename(next, &gone)?;
        Ok(fs::remove_dir_all(gone)?)
    }

    /// The instruction that tells the operator how the changed files get to the nodes on this platform.
    pub(crate) fn next_step(&self) -> String {
        if self.root.join("kustomization.yaml").exists() {
            format!(
                "Now run: kubectl apply -k {}. The pods have the files within two minutes.",
                quoted(&self.root)
            )
        } else if self.root.join("compose.yaml").exists() {
            "The nodes take the files up within ten seconds.".to_owned()
        } else {
            "Now copy each node's directory to its machine, and run its install there. No node restarts."
                .to_owned()
        }
    }
}
