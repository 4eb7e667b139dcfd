//! A node's disk as a file system in a file, so that its power can be cut. It needs root.
//!
//! Only the node's own process has it mounted, so no mount outlives a run. The file has what the kernel has written to the disk. A copy
//! that is taken while the node is suspended lacks all that was only cached, and the next process starts from that copy.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Far above a node's reserve. The file is sparse.
const SIZE: &str = "4G";

/// Most attempts at a copy during which the kernel writes nothing. It does so every few seconds.
const COPIES: usize = 20;

/// The disk in one node's directory.
#[derive(Clone, Debug)]
pub(super) struct LoopDisk {
    pub(super) image: PathBuf,
}

impl LoopDisk {
    /// Formats the disk, and checks that it can be mounted. Blocks.
    pub(super) fn create(directory: &Path) -> io::Result<Self> {
        let disk = Self { image: directory.join("disk.img") };
        fs::create_dir(directory.join("data"))?;
        run(Command::new("mkfs.ext4").args(["-q", "-E", "lazy_journal_init=1"]).arg(&disk.image).arg(SIZE))?;
        run(disk.command(Path::new("rmdir")).arg(directory.join("data/lost+found")))?;
        Ok(disk)
    }

    /// Runs a program that has this disk at `data`.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new("unshare");
        command.args([
            "--mount",
            "sh",
            "-c",
            r#"mount -o loop,noinit_itable,discard "$0" "$1" && shift && exec "$@""#,
        ]);
        command.arg(&self.image).arg(self.image.with_file_name("data")).arg(program);
        command
    }

    /// Nothing that its suspended process has not synced reaches the disk from now on. Blocks.
    pub(super) fn cut(&self) -> io::Result<()> {
        let (copy, written) = (self.image.with_extension("cut"), || fs::metadata(&self.image)?.modified());
        for _ in 0..COPIES {
            let before = written()?;
            run(Command::new("cp").arg("--sparse=always").arg(&self.image).arg(&copy))?;
            if written()? == before {
                return fs::rename(copy, &self.image);
            }
        }
        Err(io::Error::other("the kernel does not stop writing to it"))
    }
}

fn run(command: &mut Command) -> io::Result<()> {
    let said = match command.output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!("{}: {said}", command.get_program().display())))
}
