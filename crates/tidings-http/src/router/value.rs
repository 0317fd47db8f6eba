//! A key's value as JSON.

use serde::Serialize;
use tidings_tokio::{ValueStatus, VersionedValue};

#[derive(Serialize)]
pub(crate) struct ValueJson<'a> {
    pub(crate) value: &'a str,
    pub(crate) version: u64,
    pub(crate) status: &'static str,
}

impl<'a> ValueJson<'a> {
    pub(crate) fn of(held: &'a VersionedValue) -> ValueJson<'a> {
        let status = match held.status {
            ValueStatus::Set => "set",
            ValueStatus::Deleted => "deleted",
            ValueStatus::DeleteAfterTtl => "delete_after_ttl",
        };
        ValueJson { value: &held.value, version: held.version, status }
    }
}
