//! Serializes a `LiteMap` as a sequence of pairs. The map's own deserializer would preallocate for the length that the
//! input claims.

use alloc::vec::Vec;

use litemap::LiteMap;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) fn serialize<K, V, S>(map: &LiteMap<K, V>, serializer: S) -> Result<S::Ok, S::Error>
where
    K: Serialize,
    V: Serialize,
    S: Serializer,
{
    serializer.collect_seq(map)
}

pub(crate) fn deserialize<'de, K, V, D>(deserializer: D) -> Result<LiteMap<K, V>, D::Error>
where
    K: Deserialize<'de> + Ord,
    V: Deserialize<'de>,
    D: Deserializer<'de>,
{
    let mut map = LiteMap::new();
    for (key, value) in Vec::deserialize(deserializer)? {
        if map.try_append(key, value).is_some() {
            return Err(D::Error::custom("the keys of a map are out of order"));
        }
    }
    Ok(map)
}

#[cfg(test)]
mod tests {
    use cbor4ii::serde::{from_slice, to_vec};

    use super::*;

    #[derive(Deserialize)]
    struct Table(#[serde(with = "super")] LiteMap<u8, u8>);

    #[test]
    fn false_length_and_unsorted_keys_are_errors() {
        let read = |pairs: [(u8, u8); 2]| from_slice::<Table>(&to_vec(Vec::new(), &pairs).unwrap());
        assert_eq!(read([(8, 1), (9, 2)]).unwrap().0.get(&9), Some(&2));
        assert!(read([(9, 2), (8, 1)]).is_err());
        // An array that claims the highest length.
        assert!(from_slice::<Table>(b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff").is_err());
    }
}
