//! Lists a crate's public API in the format of its `api.txt`.

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result};

/// Prints the public items in rustdoc's JSON file `json`, without blanket, auto-trait and derived implementations.
///
/// # Errors
/// Returns an error if the file is missing, or has a format that the crate public-api does not know.
pub fn run(json: &Path) -> Result<()> {
    let api = public_api::Builder::from_rustdoc_json(json)
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true)
        .omit_auto_derived_impls(true)
        .build()
        .with_context(|| format!("cannot read {}; after an update of Rust, update public-api too", json.display()))?;
    Ok(write!(std::io::stdout(), "{api}")?)
}
