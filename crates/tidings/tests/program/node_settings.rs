//! Tests of `NodeSettings`, with which a service reads the agent's settings for its own node.

use std::error::Error;
use std::process::Command;
use std::time::Duration;

use tidings_tokio::{Address, Builder, Cluster, Config, NodeSettings};

fn parse(text: &str) -> NodeSettings {
    toml::from_str(text).unwrap()
}

/// Starts a node, and returns its `Config` with a fixed id.
async fn config_of(builder: Builder) -> Config {
    let node = builder.start().await.unwrap();
    let mut config = node.config();
    node.shutdown().await;
    config.node_id = tidings_tokio::NodeId::new("one", 1, Address::new("127.0.0.1", 1));
    config
}

fn one() -> Builder {
    Cluster::builder("one")
}

/// The code of docs/library.md.
async fn start_service() -> Result<(Cluster, String), Box<dyn Error>> {
    use tidings_tokio::{Builder, NodeSettings};

    #[derive(serde::Deserialize)]
    struct Service {
        database: String,
        cluster: NodeSettings,
    }

    let service: Service = toml::from_str(&std::fs::read_to_string("service.toml")?)?;
    let node = Builder::from_settings(service.cluster.with_env()?).start().await?;
    Ok((node, service.database))
}

/// A test cannot safely change its own environment, so this one runs itself again.
#[tokio::test]
async fn service_reads_the_manuals_file_and_the_environment() {
    const NAME: &str = "node_settings::service_reads_the_manuals_file_and_the_environment";
    if std::env::var_os("IS_THE_SERVICE").is_some() {
        let (node, _) = start_service().await.unwrap();
        let config = node.config();
        assert_eq!((node.name(), &*config.cluster_id), ("web-2", "shop"));
        assert_eq!(config.seeds, [Address::new("127.0.0.1", 1), Address::new("127.0.0.1", 2)]);
        assert_eq!(config.detection.suspicion_time, Duration::from_secs(10), "the file overrides any preset");
        assert_eq!(config.gossip_interval, Duration::from_millis(200), "the variable's preset counts");
        assert_eq!((node.get("role").as_deref(), node.get("zone").as_deref()), (Some("web"), Some("a")));
        assert_eq!(node.get("rack").as_deref(), Some("7"), "the variable adds to the file's key-values");
        return assert!(!node.is_open());
    }

    let page = include_str!("../../../../docs/library.md");
    let folder = tempfile::tempdir().unwrap();
    let file = page.split("```toml\n").nth(1).unwrap().split("```").next().unwrap();
    let file = format!("{file}key_values = {{ rack = 7, zone = 'b' }}");
    std::fs::write(folder.path().join("service.toml"), file).unwrap();
    crate::support::write_secret(folder.path().join("cluster.key"), tidings_conformance::key::OLD);

    let run = |more: &[(&str, &str)]| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", NAME]).current_dir(folder.path()).env_clear().envs([
            ("IS_THE_SERVICE", "1"),
            ("TIDINGS_NAME", "web-2"),
            ("TIDINGS_LISTEN", "127.0.0.1:0"),
            ("TIDINGS_SEEDS", "127.0.0.1:1,127.0.0.1:2"),
            ("TIDINGS_PRESET", "local"),
            ("TIDINGS_KEY_VALUES", "role=web,zone=a"),
            ("TIDINGS_CLUSTER_ID", ""),
        ]);
        command.envs(more.iter().copied());
        crate::support::tidings::with_input(command, b"").out
    };
    assert!(run(&[]).contains("1 passed"), "{}", run(&[]));
    assert!(run(&[("TIDINGS_KEY_FILE", "")]).contains("fill it in, or unset it"));
}

#[tokio::test]
async fn only_what_is_set_is_applied() {
    assert_eq!(config_of(one().settings(parse(""))).await, config_of(one()).await);

    let own = || one().cluster_id("shop").seed("127.0.0.1:1").wan().transfer_rate(1 << 20);
    let from_file = config_of(own().settings(parse("gossip_count = 4\nseeds = ['127.0.0.1:2']"))).await;
    assert_eq!(from_file, config_of(own().seed("127.0.0.1:2").config(|config| config.gossip_count = 4)).await);

    let error = one().event_buffer(0).settings(parse("transport = 'tcp'")).check().unwrap_err().to_string();
    assert!(error.starts_with("event_buffer"), "{error}");
    one().event_buffer(0).settings(parse("event_buffer = 5")).check().unwrap();
}

#[tokio::test]
async fn other_formats_give_the_same_node() {
    let json = r#"{"detection": {"refusals": false}, "preset": "wan", "packet_timeout": "9s", "dialect": null,
                   "key_values": {"service": {"orders": "a:1"}, "port": 80}, "tls": null, "shared": true}"#;
    let settings = || serde_json::from_str::<NodeSettings>(json).unwrap();
    let expected = one().wan().detect_refusals(false).packet_timeout(Duration::from_secs(9));
    assert_eq!(config_of(one().settings(settings())).await, config_of(expected).await);

    let node = one().settings(settings()).settings(parse("key_values.since = 2026-01-31")).start().await.unwrap();
    assert_eq!(
        ["service.orders", "port", "since"].map(|key| node.get(key).unwrap().to_string()),
        ["a:1", "80", "2026-01-31"]
    );
    assert!(node.shared_map().is_ok());
}

#[test]
fn error_names_line_setting_and_remedy() {
    for (text, words) in [
        (
            "name = 'a'\ngossip_intervall = '1s'",
            &["line 2", "unknown setting `gossip_intervall`", "gossip_interval"][..],
        ),
        ("[detection]\nsuspicion = '1s'", &["line 2", "`detection.suspicion`", "suspicion_time, threshold"]),
        ("[limits.decode]\nmax_key_bytes = 'x'", &["line 2", "limits.decode.max_key_bytes is \"x\"", "in digits"]),
        ("\n\ngossip_interval = 1", &["line 3", "gossip_interval is 1", "with its unit"]),
        ("data_dir = '/x'", &["unknown setting `data_dir`"]),
        ("tls = true", &["a table with some of the settings certificates, key"]),
        ("key_values.version = 1.10", &["\"version\" as one text in quotes"]),
        ("'tls.watch' = true\ntls.watch = false", &["duplicate", "tls.watch"]),
    ] {
        let error = toml::from_str::<NodeSettings>(text).unwrap_err().to_string();
        assert!(words.iter().all(|word| error.contains(word)), "{text}: {error}");
    }

    let error = one().settings(parse("tls.key = 'node.key'")).check().unwrap_err().to_string();
    assert!(error.starts_with("tls.certificates is not set") || cfg!(not(feature = "tls")), "{error}");
    let error = one().settings(parse("listen = '0.0.0.0:7000'\nallow_plaintext = true")).check().unwrap_err();
    assert!(matches!(error, tidings_tokio::StartError::Plaintext(_)), "{error}");
    let open =
        "listen = '0.0.0.0:7000'\nadvertise = 'localhost:0'\nallow_plaintext = true\ncluster_id = 'default-cluster'";
    one().settings(parse(open)).check().unwrap();
}

#[tokio::test]
async fn node_from_settings_alone_needs_their_name() {
    let error = Builder::from_settings(parse("preset = 'wan'")).start().await.unwrap_err().to_string();
    assert!(error.starts_with("name is not set") && error.contains("TIDINGS_NAME"), "{error}");
    Builder::from_settings(parse("name = ' '")).check().unwrap_err();

    let named = config_of(Builder::from_settings(parse("name = 'one'\npreset = 'wan'"))).await;
    assert_eq!(named, config_of(one().wan()).await);
}

#[test]
fn id_and_seeds_of_the_builder_cannot_be_overwritten() {
    let refusal = |builder: Builder| builder.check().unwrap_err().to_string();
    let replace = |config: &mut Config| *config = Config::new(config.node_id.clone());

    let error = refusal(one().cluster_id("shop").seed("127.0.0.1:1").wan().config(replace));
    assert!(error.starts_with("cluster_id is \"default-cluster\"") && error.contains("\"shop\""), "{error}");
    let error = refusal(one().config(replace).seed("127.0.0.1:1"));
    assert!(error.starts_with("seeds") && error.contains("127.0.0.1:1"), "{error}");
    assert!(refusal(one().cluster_id("shop").settings(parse("cluster_id = 'test'"))).contains("\"shop\""));
    assert!(refusal(one().settings(parse("cluster_id = 'shop'")).config(replace)).contains("\"shop\""));

    one().config(replace).cluster_id("shop").check().unwrap();
    one().cluster_id("shop").cluster_id("test").settings(parse("cluster_id = 'test'")).check().unwrap();
    one().seed("127.0.0.1:1").config(|config| config.seeds.push(Address::new("127.0.0.1", 2))).check().unwrap();
}
