use tonic_build::manual::{Builder, Method, Service};

fn main() {
    let greet = Method::builder().name("greet").route_name("Greet").codec_path("tonic_prost::ProstCodec");
    let greet = greet.input_type("String").output_type("String").build();
    Builder::new().compile(&[Service::builder().package("hello").name("Greeter").method(greet).build()]);
}
