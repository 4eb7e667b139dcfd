//! The `[access]` section of the configuration, which names an ACL file.

use std::path::PathBuf;

use super::key::Applies::Restart;
use super::reader::ConfigReader;

/// Settings of the ACL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Config {
    pub(crate) file: Option<PathBuf>,
}

impl Config {
    /// Reads the `[access]` section.
    #[rustfmt::skip]
    pub(super) fn read(reader: &mut ConfigReader) -> Self {
        let file = reader.section("access").key("file", Restart,
            "An ACL that this node watches, and loads for the whole cluster whenever it changes. The node serves no client before the ACL \
             is in force. The last change wins, whether the file or `quartet acl load` made it. Name the file on one node, or keep the \
             same text on every node.").file();
        Self { file }
    }
}
