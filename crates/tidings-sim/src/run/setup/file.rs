//! Deserializes a setup: the key `hosts` is read here, and all other keys as a [`Scenario`].
//!
//! `#[serde(flatten)]` would do the same, but its errors lose their line in the file.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, Visitor};

use super::Setup;
use crate::scenario::Scenario;
use crate::scenario::hosts::Hosts;

impl<'de> Deserialize<'de> for Setup {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Setup, D::Error> {
        deserializer.deserialize_map(Table)
    }
}

struct Table;

impl<'de> Visitor<'de> for Table {
    type Value = Setup;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a scenario")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Setup, A::Error> {
        let mut rest = WithoutHosts { map, hosts: None };
        let scenario = Scenario::deserialize(MapAccessDeserializer::new(&mut rest))?;
        Ok(Setup { scenario, hosts: rest.hosts })
    }
}

/// A map that extracts the key `hosts`, and passes all other keys on.
struct WithoutHosts<A> {
    map: A,
    hosts: Option<Hosts>,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for WithoutHosts<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, mut seed: K) -> Result<Option<K::Value>, A::Error> {
        loop {
            match self.map.next_key_seed(UnlessHosts(seed))? {
                None => return Ok(None),
                Some(Key::Other(key)) => return Ok(Some(key)),
                Some(Key::Hosts(unused)) => (self.hosts, seed) = (self.map.next_value()?, unused),
            }
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

/// Deserializes a key with the wrapped `DeserializeSeed`, unless the key is `hosts`.
struct UnlessHosts<K>(K);

enum Key<K, V> {
    Hosts(K),
    Other(V),
}

impl<'de, K: DeserializeSeed<'de>> DeserializeSeed<'de> for UnlessHosts<K> {
    type Value = Key<K, K::Value>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        match String::deserialize(deserializer)? {
            key if key == "hosts" => Ok(Key::Hosts(self.0)),
            key => self.0.deserialize(key.into_deserializer()).map(Key::Other),
        }
    }
}
