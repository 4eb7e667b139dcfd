//! Mends one file of librdkafka. Version 2.16 skips to a wrong place behind a batch with a wrong checksum, and aborts the process. Each
//! node would take the link in turn, and die.
//!
//! The mended file is linked whole, before the library. So the linker never needs the library's own copy.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

const FILE: &str = "rdkafka_msgset_reader.c";
const WRONG: &str = "rd_kafka_buf_skip_to(rkbuf, crc_len)";
const RIGHT: &str = "rd_kafka_buf_skip_to(rkbuf, len_start + hdr.Length)";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let library = PathBuf::from(env::var("DEP_RDKAFKA_ROOT")?);
    let source = fs::read_to_string(library.join("src").join(FILE))?.replace(WRONG, RIGHT);
    if !source.contains(RIGHT) {
        return Err(format!(
            "the patch for Kafka checksums does not apply to {FILE}; build with --locked, or adapt it"
        )
        .into());
    }
    let mended = PathBuf::from(env::var("OUT_DIR")?).join(FILE);
    fs::write(&mended, source)?;
    let configuration = fs::read_to_string(library.join("Makefile.config"))?;
    cc::Build::new()
        .file(mended)
        .include(library.join("src"))
        .includes(configuration.split_whitespace().filter_map(|flag| flag.strip_prefix("-I")))
        .warnings(false)
        .link_lib_modifier("+whole-archive")
        .try_compile("rdkafka-mended")?;
    Ok(())
}
