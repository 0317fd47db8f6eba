//! Generates `tidings-core`'s protobuf types from the schemas in `proto`, without `protoc`.
//!
//! The output is checked in, so that users of tidings need no build script. The tests check that it is up to date, and
//! that the packets' schema is compatible with aiocluster's.

use std::fs;

use anyhow::{Context, Result};
use protox::prost_reflect::prost_types::FileDescriptorSet;
use tidings_harness::repository;

/// The command that regenerates the code. Test failures name it.
const COMMAND: &str = "cargo xtask codegen";

const PACKETS: Schema = Schema { source: "proto/tidings.proto", output: "crates/tidings-core/src/wire/generated.rs" };

const SHARED_MAP: Schema =
    Schema { source: "proto/shared_map.proto", output: "crates/tidings-core/src/shared_map/replica/wire/generated.rs" };

const SCHEMAS: [Schema; 2] = [PACKETS, SHARED_MAP];

/// Writes the generated code. Fails if a schema does not parse or prost rejects it.
pub fn run() -> Result<()> {
    for schema in SCHEMAS {
        fs::write(repository().join(schema.output), schema.generate()?)?;
    }
    Ok(())
}

/// A schema and its generated code, as paths in the repository.
struct Schema {
    source: &'static str,
    output: &'static str,
}

impl Schema {
    fn parse(&self) -> Result<FileDescriptorSet> {
        let mut compiler = protox::Compiler::new([repository().join("proto")])?;
        compiler.include_source_info(true).open_file(repository().join(self.source))?;
        Ok(compiler.file_descriptor_set())
    }

    /// Returns the Rust code for the whole schema.
    fn generate(&self) -> Result<String> {
        let module = prost_build::Module::from_protobuf_package_name("");
        let files = self.parse()?.file.into_iter().map(|file| (module.clone(), file)).collect();
        let mut modules = prost_build::Config::new().generate(files)?;
        let code = modules.remove(&module).with_context(|| format!("{} defines no type", self.source))?;
        Ok(format!("// Made from {} by `{COMMAND}`; edit the schema, not this file.\n\n{code}", self.source))
    }
}

#[cfg(test)]
mod tests;
