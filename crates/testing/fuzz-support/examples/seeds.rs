//! Writes the seeds of every target to `fuzz/corpus/<target>/`, where the fuzzer begins. Run it from the root of the repository.

use std::path::Path;
use std::{fs, io};

fn main() -> io::Result<()> {
    let corpus = Path::new("fuzz/corpus");
    for target in quartet_fuzz_support::TARGETS {
        let directory = corpus.join(target.name);
        fs::create_dir_all(&directory)?;
        for (place, seed) in (target.seeds)().iter().enumerate() {
            fs::write(directory.join(format!("seed-{place:02}")), seed)?;
        }
    }
    Ok(())
}
