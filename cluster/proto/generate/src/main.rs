//! Generates `cluster/proto/generated/cluster.v1.rs` from the `.proto` files. Run it after a change
//! to one of them, or after an update of `prost` or `tonic`:
//!
//! ```text
//! cargo run --locked --manifest-path cluster/proto/generate/Cargo.toml
//! ```
//!
//! It uses protox, so no `protoc` is needed. The first line of the output has a checksum of the
//! `.proto` files, which a test in `cluster/src/proto.rs` compares.

use std::error::Error;
use std::{env, fs};

const FILES: [&str; 5] = ["kv.proto", "peer.proto", "admin.proto", "backup.proto", "members.proto"];
const OUTPUT: &str = "generated/cluster.v1.rs";

fn main() -> Result<(), Box<dyn Error>> {
    env::set_current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))?;
    tonic_prost_build::configure()
        .codec_path("crate::codec::Codec")
        .bytes(".")
        .out_dir("generated")
        .compile_fds(protox::compile(FILES, ["."])?)?;

    let mut checksum = 0;
    for file in FILES {
        checksum = crc32c::crc32c_append(checksum, &fs::read(file)?);
    }
    let code = fs::read_to_string(OUTPUT)?;
    fs::write(OUTPUT, format!("// Checksum of the .proto files: {checksum:08x}\n{code}"))?;
    Ok(())
}
