//! Simulates the machines of an example configuration, each with a loopback address and a directory.
//!
//! Example files contain strings such as `10.0.0.1:1883` or `/var/lib/quartet`. [`Machines::here`] replaces only such strings, so the tests
//! run the same files that users copy.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use anyhow::Result;
use tempfile::TempDir;

use crate::story::{keep_fault, keep_log_tail};
use crate::{Loopback, NodeProcess};

/// A set of simulated machines. Their nodes are killed when this value is dropped.
#[derive(Debug)]
pub struct Machines {
    addresses: Vec<Loopback>,
    nodes: Vec<Option<NodeProcess>>,
    directory: TempDir,
    words: Vec<(String, String)>,
}

impl Machines {
    /// Creates one simulated machine for each name. `here` replaces each name in a text with that machine's loopback address.
    ///
    /// # Errors
    ///
    /// Fails if no loopback address is free, or a directory cannot be created.
    pub fn new(names: &[&str]) -> Result<Self> {
        let addresses = names.iter().map(|_| Loopback::take()).collect::<Result<Vec<_>>>()?;
        let directory = tempfile::Builder::new().prefix("quartet-test-").tempdir()?;
        let played = names.iter().zip(&addresses);
        let words = played.map(|(name, own)| ((*name).to_owned(), own.port(0).ip().to_string())).collect();
        let nodes = names.iter().map(|_| None).collect();
        let machines = Self { addresses, nodes, directory, words };
        (0..names.len()).try_for_each(|machine| std::fs::create_dir_all(machines.directory(machine)))?;
        Ok(machines)
    }

    /// A socket address of a machine.
    pub fn address(&self, machine: usize, port: u16) -> SocketAddr {
        self.addresses[machine].port(port)
    }

    /// The directory that stands for a machine's disk.
    pub fn directory(&self, machine: usize) -> PathBuf {
        self.directory.path().join(format!("machine-{machine}"))
    }

    /// Registers another substitution: `here` will replace `word` with `by`.
    pub fn play(&mut self, word: &str, by: &str) {
        self.words.push((word.to_owned(), by.to_owned()));
    }

    /// Adapts a configuration text to `machine`. Applies all registered substitutions, longest first, and replaces `0.0.0.0` with the
    /// machine's address.
    pub fn here(&self, machine: usize, text: &str) -> String {
        let own: IpAddr = self.address(machine, 0).ip();
        let mut words: Vec<_> = self.words.iter().map(|(word, by)| (word.as_str(), by.clone())).collect();
        words.push(("0.0.0.0", own.to_string()));
        words.sort_by_key(|(word, _)| std::cmp::Reverse(word.len()));
        words.into_iter().fold(text.to_owned(), |text, (word, by)| text.replace(word, &by))
    }

    /// Prepares a node on a machine, with a given configuration and environment.
    pub fn node(&mut self, machine: usize, name: &str, config: PathBuf, environment: Vec<(String, String)>) {
        let log = self.directory(machine).join("log");
        self.nodes[machine] = Some(NodeProcess::new(name, config, log, environment));
    }

    /// The node of a machine.
    ///
    /// # Panics
    ///
    /// Panics if no node was prepared on this machine.
    pub fn process(&mut self, machine: usize) -> &mut NodeProcess {
        self.nodes[machine].as_mut().expect("a node was prepared on this machine")
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        let words: Vec<String> = self.nodes.iter().flatten().map(NodeProcess::log_tail).collect();
        keep_log_tail(words.join("\n"));
        self.nodes.iter().flatten().flat_map(NodeProcess::faults).for_each(keep_fault);
    }
}
