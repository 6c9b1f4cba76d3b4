//! The encoding of a cluster configuration, in the log on disk and in the header of a snapshot.
//!
//! ```text
//! configuration = set(voters) set(outgoing) set(learners) count:u32 (id:u64 length:u32 address)*
//! set           = count:u32 id:u64*
//! ```

use crate::encoding::{put_field, put_length, put_number, take_list, take_number, take_slice};
use crate::raft::Configuration;

/// Encodes a configuration.
pub(crate) fn encode(configuration: &Configuration) -> Vec<u8> {
    let Configuration { voters, outgoing, learners, addresses } = configuration;
    let mut bytes = Vec::new();
    for set in [voters, outgoing, learners] {
        put_length(&mut bytes, set.len());
        set.iter().for_each(|id| put_number(&mut bytes, *id));
    }
    put_length(&mut bytes, addresses.len());
    for (id, address) in addresses {
        put_number(&mut bytes, *id);
        put_field(&mut bytes, address.as_bytes());
    }
    bytes
}

/// Decodes a configuration. Returns `None` if `bytes` contains anything else.
pub(crate) fn decode(mut bytes: &[u8]) -> Option<Configuration> {
    let mut set = || Some(take_list(&mut bytes, take_number)?.into_iter().collect());
    let voters = set()?;
    let outgoing = set()?;
    let learners = set()?;
    let address = |input: &mut &[u8]| {
        let id = take_number(input)?;
        let text = str::from_utf8(take_slice(input)?).ok()?;
        Some((id, text.into()))
    };
    let addresses = take_list(&mut bytes, address)?.into_iter().collect();
    bytes.is_empty().then_some(Configuration { voters, outgoing, learners, addresses })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_survives_and_nothing_else_passes_for_one() {
        let configuration = Configuration {
            voters: [1, 2, 4].into(),
            outgoing: [1, 2, 3].into(),
            learners: [9].into(),
            addresses: [(4, "127.0.0.1:7004".into()), (9, "".into())].into(),
        };
        let bytes = encode(&configuration);
        assert_eq!(decode(&bytes), Some(configuration));
        assert!(
            (0..bytes.len()).all(|end| decode(&bytes[..end]).is_none()),
            "a part of the encoding"
        );
        assert_eq!(decode(&[bytes, vec![0]].concat()), None, "a byte after the end");
        assert_eq!(decode(&[255; 12]), None, "a count without its numbers");
    }
}
