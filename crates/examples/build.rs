//! Generates tonic's clients and servers. The messages are written in Rust, so no protoc is needed.

use tonic_build::manual::{Builder, Method, Service};

fn method(name: &str, input: &str, output: &str) -> Method {
    let method = Method::builder().name(name.to_lowercase()).route_name(name).codec_path("tonic_prost::ProstCodec");
    method.input_type(input).output_type(output).build()
}

fn main() {
    let greeter =
        Service::builder().package("balanced").name("Greeter").method(method("Greet", "super::Nothing", "String"));
    let store = Service::builder()
        .package("sharded")
        .name("Store")
        .method(method("Put", "super::Entries", "super::Nothing"))
        .method(method("Get", "String", "super::Entry"));
    Builder::new().compile(&[greeter.build(), store.build()]);
}
