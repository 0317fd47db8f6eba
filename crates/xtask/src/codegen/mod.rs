//! Turns `proto/tidings.proto` into the Rust of `tidings-core`'s `wire/aiocluster/generated.rs`, without `protoc`.
//!
//! The output is checked in, so that nobody who uses tidings pays for a build script. This module's tests compare it
//! with what the schema gives, and the schema with the wire that aiocluster speaks.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use protox::prost_reflect::prost_types::FileDescriptorSet;
use tidings_harness::repository;

/// The command that writes [`generated_path`] anew; test failures name it.
const COMMAND: &str = "cargo xtask codegen";

/// Writes the generated code. Fails if the schema does not parse, or the generator does not take it.
pub fn run() -> Result<()> {
    Ok(fs::write(generated_path(), generate()?)?)
}

/// The checked-in file that [`generate`] gives the content of.
fn generated_path() -> PathBuf {
    repository().join("crates/tidings-core/src/wire/aiocluster/generated.rs")
}

/// Parses `proto/tidings.proto`.
fn schema() -> Result<FileDescriptorSet> {
    let folder = repository().join("proto");
    let mut compiler = protox::Compiler::new([&folder])?;
    compiler.include_source_info(true).open_file(folder.join("tidings.proto"))?;
    Ok(compiler.file_descriptor_set())
}

/// The Rust for the whole schema.
fn generate() -> Result<String> {
    let module = prost_build::Module::from_protobuf_package_name("");
    let files = schema()?.file.into_iter().map(|file| (module.clone(), file)).collect();
    let mut modules = prost_build::Config::new().generate(files)?;
    let code = modules.remove(&module).context("the schema gave no code; it must have no package")?;
    Ok(format!("// Made from proto/tidings.proto by `{COMMAND}`; edit the schema, not this file.\n\n{code}"))
}

#[cfg(test)]
mod tests;
