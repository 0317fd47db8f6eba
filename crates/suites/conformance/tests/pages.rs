//! Compiles the Rust snippets of the docs that appear in no example. A test in `xtask` checks that both copies match.
#![allow(clippy::print_stdout, reason = "the page prints, too")]

use std::error::Error;
use std::time::Duration;

use tidings_tokio::{Cluster, EventKind, MessageKind, Tls};

type Result = std::result::Result<(), Box<dyn Error>>;

#[allow(dead_code, reason = "its hosts exist on the page only")]
async fn start() -> Result {
    let node = Cluster::builder("web-1")
        .listen("0.0.0.0:7000")
        .advertise("web-1.example:7000")
        .seeds(["web-1.example:7000", "web-2.example:7000"])
        .cluster_id("shop")
        .key_file("cluster.key")
        .key_value("role", "web")
        .key_value("address", "10.0.0.7:8080")
        .start()
        .await?;
    node.leave().await;
    Ok(())
}

#[allow(dead_code, reason = "its hosts exist on the page only")]
async fn span_hosts() -> Result {
    let node = Cluster::builder("web-1")
        .key_file("cluster.key")
        .listen("0.0.0.0:7000")
        .advertise("auto")
        .seed("db-1.example:7000")
        .start()
        .await?;
    node.leave().await;
    Ok(())
}

#[allow(dead_code, reason = "its hosts exist on the page only")]
async fn keep_out() -> Result {
    let node = Cluster::builder("node1").key_file("/etc/service/key").seed("node2.example:7000").start().await?;
    node.reload_key()?; // after a change of the file, without a restart
    Ok(())
}

#[allow(dead_code, reason = "its hosts exist on the page only")]
async fn go_on_alone(node: &Cluster) -> Result {
    let map = node.shared_map()?;
    node.set_seeds([""; 0])?;
    map.wait_until_open(Duration::from_secs(90)).await?;
    node.set_seeds(["members.example:7000"])?;
    Ok(())
}

mod in_a_test {
    use std::time::Duration;

    use tidings_tokio::Cluster;

    #[tokio::test]
    async fn a_server_is_found() -> Result<(), Box<dyn std::error::Error>> {
        let node = |name| Cluster::builder(name).cluster_id("a_server_is_found").local();
        let server = node("server").key_value("port", 8080).start().await?;
        let client = node("client").seed(server.local_addr()).start().await?;
        let (_, port) = client.wait_for_key("server", "port", Duration::from_secs(30)).await?;
        assert_eq!(&*port, "8080");
        Ok(())
    }
}

#[allow(dead_code, reason = "its hosts exist on the page only")]
async fn encrypt() -> Result {
    let tls = Tls::from_pem_files("node1.crt", "node1.key", "authorities.crt");
    let node = Cluster::builder("node1").tls_name("node1.example").tls(tls).seed("node2.example:7000").start().await?;
    node.reload_tls()?; // after a renewal, without a restart
    Ok(())
}

fn look(node: &Cluster) {
    let web = node.group(|member| member.get("role") == Some("web")).hold(Duration::from_secs(3600));

    for member in &web.load() {
        println!("{} serves {}", member.name(), member.get("address").unwrap_or("nothing"));
    }
}

async fn say(node: &Cluster) -> Result {
    let worker = node.member("worker-1").ok_or("no member named worker-1")?;
    node.send(&worker.id, "take job 7").await?;
    node.broadcast("the cache is stale")?;
    let mut answers = node.query("who has job 7?", Duration::from_secs(2))?;
    while let Some(answer) = answers.next().await {
        println!("{} says {}", answer.from.name(), String::from_utf8_lossy(&answer.body));
    }
    Ok(())
}

#[allow(dead_code, reason = "never returns")]
async fn follow(node: &Cluster) -> Result {
    let mut events = node.subscribe();
    while let Some(event) = events.next().await {
        let Ok(event) = event else {
            // Some were lost. From here on, events.snapshot() shows the state before the next one.
            events.resubscribe();
            continue;
        };
        match event.kind {
            EventKind::NodeJoined { node } => println!("{} joined", node.name()),
            EventKind::NodeLeft { node } => println!("{} left", node.name()),
            EventKind::NodeDied { node, evidence } => println!("{} died: {evidence}", node.name()),
            // The old run still counted as live; else NodeForgotten comes. NodeJoined follows.
            EventKind::NodeRestarted { old, .. } => println!("{} restarted", old.name()),
            // The same run, with another id.
            EventKind::NodeMoved { new, .. } => println!("{} has another address", new.name()),
            // A key is an `Arc<str>`: `&*key` can be compared with text.
            EventKind::KeyChanged { node, key, new, .. } if &*key == "port" && new.is_readable() => {
                println!("{} serves port {}", node.name(), new.value);
            }
            _ => {}
        }
    }
    Ok(())
}

async fn listen(node: &Cluster) -> Result {
    while let Some(message) = node.receive().await {
        match message.kind {
            MessageKind::Query { .. } => {
                // The time may be over, or the asker gone.
                if let Err(error) = node.answer(&message, "I do") {
                    println!("no answer to {}: {error}", message.from.name());
                }
            }
            _ => println!("{} says {}", message.from.name(), String::from_utf8_lossy(&message.body)),
        }
    }
    Ok(())
}

#[tokio::test]
async fn documented_messaging_snippets_run() -> Result {
    let worker = Cluster::builder("worker-1").key_value("role", "web").start().await?;
    let node = Cluster::builder("web-1").seed(worker.local_addr()).start().await?;
    let limit = Duration::from_secs(60);
    node.wait_for_members(2, limit).await?;
    worker.wait_for_members(2, limit).await?;
    look(&node);
    let heard = tokio::spawn(async move { listen(&worker).await.map_err(|error| error.to_string()) });
    say(&node).await?;
    heard.abort();
    Ok(())
}

/// The snippet in the README of `tidings-tokio`.
#[tokio::test]
async fn tokio_readme_snippet_runs() -> Result {
    use std::time::Duration;

    use tidings_tokio::Cluster;

    let db = Cluster::builder("db-1").key_value("database", "10.0.0.5:5432").start().await?;
    let web = Cluster::builder("web-1").seed(db.local_addr()).start().await?;

    // The node keeps this group current. If all its members seem gone, it keeps them for up to an hour.
    let databases = web.group(|member| member.get("database").is_some()).hold(Duration::from_secs(3600));
    web.wait_until_synced(Duration::from_secs(30)).await?;

    // This is cheap enough to do for each request.
    for member in &databases.load() {
        println!("{} serves the database at {}", member.name(), member.get("database").unwrap_or_default());
    }
    Ok(())
}

/// The snippets in docs/testing.md.
mod testing {
    use std::time::Duration;

    use tidings_sim::runtime::{Simulated, each_seed};

    #[allow(unreachable_pub, reason = "on the page it is a library")]
    mod service {
        use tidings_driver::{Cluster, Runtime, StartError};

        pub struct Service<R: Runtime> {
            cluster: Cluster<R>,
        }

        impl<R: Runtime> Service<R> {
            pub async fn start(name: &str, listen: &str, seeds: &[&str]) -> Result<Service<R>, StartError> {
                let builder = Cluster::builder(name).listen(listen).seeds(seeds.iter().copied());
                Ok(Service { cluster: builder.key_value("role", "web").start().await? })
            }
        }

        impl<R: Runtime> Service<R> {
            pub async fn run(&self) -> Result<(), Box<dyn std::error::Error>> {
                while self.cluster.receive().await.is_some() {}
                Ok(())
            }
        }
    }

    #[allow(unused_imports, reason = "the imports only have to resolve")]
    mod alias {
        #[cfg(test)]
        use tidings_sim::runtime::{Cluster, Simulated as Rt};
        #[cfg(not(test))]
        use tidings_tokio::{Cluster, Tokio as Rt};
    }

    use service::Service;

    #[test]
    fn three_servers_run_in_virtual_time() {
        each_seed(0..20, |sim| {
            for name in ["web-1", "web-2", "web-3"] {
                sim.host(name, move || async move {
                    let seeds = ["web-1:7000", "web-2:7000", "web-3:7000"];
                    Service::<Simulated>::start(name, &format!("{name}:7000"), &seeds).await?.run().await
                });
            }
            sim.set_loss(0.3);
            let wait = sim.random().duration(Duration::ZERO, Duration::from_secs(30));
            sim.run_for(wait);
            sim.crash("web-3");
        });
    }
}
