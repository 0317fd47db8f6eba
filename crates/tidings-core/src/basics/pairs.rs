//! Serializes a `LiteMap` as a sequence of pairs, which in a recording has the same bytes as a `BTreeMap`. The map's
//! own deserializer would preallocate for the length that the input claims.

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
    use alloc::collections::BTreeMap;

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Table(#[serde(with = "super")] LiteMap<u8, u8>);

    #[test]
    fn sorted_vector_has_the_bytes_of_a_tree() {
        let bytes = postcard::to_vec(&BTreeMap::from([(1_u8, 7_u8), (2, 5)])).unwrap();
        let table: Table = postcard::from_bytes(&bytes).unwrap();
        assert_eq!(postcard::to_vec(&table).unwrap(), bytes);
    }

    #[test]
    fn false_length_and_unsorted_keys_are_errors() {
        assert!(postcard::from_bytes::<Table>(&postcard::to_vec(&usize::MAX).unwrap()).is_err());
        assert!(postcard::from_bytes::<Table>(&[2, 9, 0, 8, 0]).is_err());
    }
}
