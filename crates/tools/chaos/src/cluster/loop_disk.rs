//! Gives a node a file system in an image file, on a loop device, so that a power cut can be simulated. This needs root.
//!
//! The image is mounted only in the node's own process, so no mount outlives a run. The image file holds only what the kernel has written
//! to the device. A copy taken while the node is suspended thus lacks all cached writes, and the next process starts from that copy.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The size of the disk image, far above the free space that a node keeps in reserve. The file is sparse.
const SIZE: &str = "4G";

/// The maximum number of attempts to copy the image without the kernel writing to it meanwhile, which it does every few seconds.
const COPIES: usize = 20;

/// The disk image file in one node's directory.
#[derive(Clone, Debug)]
pub(super) struct LoopDisk {
    pub(super) image: PathBuf,
}

impl LoopDisk {
    /// Creates and formats the disk image, and checks that it can be mounted. This call blocks.
    pub(super) fn create(directory: &Path) -> io::Result<Self> {
        let disk = Self { image: directory.join("disk.img") };
        fs::create_dir(directory.join("data"))?;
        run(Command::new("mkfs.ext4").args(["-q", "-E", "lazy_journal_init=1"]).arg(&disk.image).arg(SIZE))?;
        run(disk.command(Path::new("rmdir")).arg(directory.join("data/lost+found")))?;
        Ok(disk)
    }

    /// Builds a command that runs `program` in its own mount namespace, with this image mounted on the node's `data` directory.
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

    /// Simulates a power cut for the suspended node: replaces the image with a copy, so that cached writes never reach it. This call
    /// blocks.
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
