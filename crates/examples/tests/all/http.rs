//! A service with axum under turmoil, which mounts the router of tidings-http.

use std::time::Duration;

use axum::Router;
use serde_json::{Value, json};
use tidings_http::Api;
use tidings_turmoil::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;
use turmoil::net::TcpStream;

use crate::network::Listener;

async fn service(name: &str) -> turmoil::Result {
    let cluster = Cluster::builder(name).listen(format!("{name}:7000")).seed("a:7000").start().await?;
    let api = Api::builder(&cluster).allow_anonymous().build()?;
    api.announce(8000)?;
    Ok(axum::serve(Listener::bind(8000).await?, Router::new().merge(api.router())).await?)
}

async fn get(host: &str, path: &str) -> turmoil::Result<Value> {
    let (mut stream, mut response) = (TcpStream::connect((host, 8000)).await?, String::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes()).await?;
    stream.read_to_string(&mut response).await?;
    Ok(serde_json::from_str(response.split_once("\r\n\r\n").ok_or("no body")?.1)?)
}

/// Collects `field` from each object of a JSON array.
fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

#[test]
fn the_routes_show_a_partition_in_virtual_time() -> turmoil::Result {
    let mut sim = tidings_turmoil::simulation(1).simulation_duration(Duration::from_secs(120)).build();
    for name in ["a", "b", "c"] {
        sim.host(name, move || service(name));
    }
    sim.client("test", async {
        sleep(Duration::from_secs(10)).await;
        assert_eq!(column(&get("b", "/v1/state").await?["members"], "state"), json!(["live", "live", "live"]));
        // Node b asks the others over the simulated network.
        assert_eq!(column(&get("b", "/v1/views").await?["asked"], "problem"), json!([null, null]));

        turmoil::partition("a", "b");
        turmoil::partition("a", "c");
        sleep(Duration::from_secs(20)).await;
        let members = get("b", "/v1/members").await?;
        assert_eq!(column(&members["members"], "state"), json!(["dead", "live", "live"]));
        assert!(members["seeds"][0]["answered"].as_f64() >= Some(19.0), "{members}");
        assert!(get("b", "/v1/stats").await?["uptime_ms"].as_u64() >= Some(30_000));
        assert_eq!(column(&get("a", "/v1/owners/key?count=3").await?["owners"], "name"), json!(["a"]));
        Ok(())
    });
    sim.run()
}
