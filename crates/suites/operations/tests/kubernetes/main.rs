//! Checks the Kubernetes manifest: each document against the types generated from Kubernetes' schema, and the
//! references between documents.

mod parts;
#[cfg(feature = "kubernetes")]
mod schema;
