//! Generates tonic's clients and servers. The messages are written in Rust, so no protoc is needed.

use tonic_build::manual::{Builder, Method, Service};

/// The build script of tidings-tower's README.
mod greeter {
    include!("greeter/build.rs");

    pub(crate) fn build() {
        main();
    }
}

fn method(name: &str, input: &str, output: &str) -> Method {
    let method = Method::builder().name(name.to_lowercase()).route_name(name).codec_path("tonic_prost::ProstCodec");
    method.input_type(input).output_type(output).build()
}

fn main() {
    greeter::build();

    let store = Service::builder()
        .package("sharded")
        .name("Store")
        .method(method("Put", "super::Entries", "super::Nothing"))
        .method(method("Get", "String", "super::Entry"));
    Builder::new().compile(&[store.build()]);
}
