//! The gRPC messages and services, generated from `proto/*.proto`, which describe every field.
//!
//! A client needs [`kv_client::KvClient`] (or [`admin_client::AdminClient`]), [`Request`] and
//! [`Response`]. `cluster/docs/design.md` says which answers prove that an operation did or did not take
//! effect.
//!
//! The generated code is checked in, because a protobuf compiler takes long to build.
//! `proto/generate/src/main.rs` says how to update it.

#![allow(missing_docs, unreachable_pub, unused_qualifications)]
#![allow(clippy::all, clippy::too_many_lines)]

include!("../proto/generated/cluster.v1.rs");

#[cfg(test)]
mod tests {
    #[test]
    fn the_generated_code_is_current() {
        let sources = concat!(
            include_str!("../proto/kv.proto"),
            include_str!("../proto/peer.proto"),
            include_str!("../proto/admin.proto"),
            include_str!("../proto/backup.proto"),
            include_str!("../proto/members.proto"),
            include_str!("../proto/shards.proto"),
            include_str!("../proto/layers.proto"),
        );
        let checksum = crc32c::crc32c(sources.as_bytes());
        let expected = format!("// Checksum of the .proto files: {checksum:08x}\n");
        assert!(
            include_str!("../proto/generated/cluster.v1.rs").starts_with(&expected),
            "a .proto file has changed: run \
             `cargo run --locked --manifest-path cluster/proto/generate/Cargo.toml`"
        );
    }
}
