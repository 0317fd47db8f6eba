//! Generates `tidings-core`'s `wire/generated.rs` from `proto/tidings.proto`, without `protoc`.
//!
//! The output is checked in, so that users of tidings need no build script. The tests check that it is up to date, and
//! that the schema is compatible with aiocluster's.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use protox::prost_reflect::prost_types::FileDescriptorSet;
use tidings_harness::repository;

/// The command that regenerates the file at [`generated_path`]. Test failures name it.
const COMMAND: &str = "cargo xtask codegen";

/// Writes the generated code. Fails if the schema does not parse or prost rejects it.
pub fn run() -> Result<()> {
    Ok(fs::write(generated_path(), generate()?)?)
}

/// Returns the path of the checked-in output of [`generate`].
fn generated_path() -> PathBuf {
    repository().join("crates/tidings-core/src/wire/generated.rs")
}

/// Parses `proto/tidings.proto`.
fn schema() -> Result<FileDescriptorSet> {
    let folder = repository().join("proto");
    let mut compiler = protox::Compiler::new([&folder])?;
    compiler.include_source_info(true).open_file(folder.join("tidings.proto"))?;
    Ok(compiler.file_descriptor_set())
}

/// Returns the Rust code for the whole schema.
fn generate() -> Result<String> {
    let module = prost_build::Module::from_protobuf_package_name("");
    let files = schema()?.file.into_iter().map(|file| (module.clone(), file)).collect();
    let mut modules = prost_build::Config::new().generate(files)?;
    let code = modules.remove(&module).context("the schema gave no code; it must have no package")?;
    Ok(format!("// Made from proto/tidings.proto by `{COMMAND}`; edit the schema, not this file.\n\n{code}"))
}

#[cfg(test)]
mod tests;
