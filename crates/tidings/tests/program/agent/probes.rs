//! Tests of what checks send, and which answers they accept.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread;

use super::Agent;
use super::checks::{Service, answer, is_published, request_head, waits_for_key};
use crate::support::{DEADLINE, run};

/// Asserts that a service stays published while it gives this response and leaves the connection open.
fn passes_with(response: &str) {
    let service = Service::new();
    let agent = service.agent("timeout = '10s', failures = 1");

    let mut probe = service.probe();
    probe.write_all(response.as_bytes()).unwrap();
    let _next = service.probe();
    assert!(is_published(&agent), "{}", agent.get("/v1/keys"));
}

#[test]
fn folded_and_invalid_headers_pass() {
    passes_with(
        "HTTP/1.1 103 Hints\r\nlink: x\r\n\r\nHTTP/1.1 200 OK\r\npolicy: a;\n  b\r\nx y : z\r\ncontent-length: 0\r\n\r\n",
    );
}

#[test]
fn body_that_never_ends_passes() {
    passes_with("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nok");
}

#[test]
#[ignore = "runs alone"]
fn server_that_answers_without_reading_never_flaps() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = thread::spawn(move || {
        for stream in listener.incoming().take(50) {
            stream.unwrap().write_all(b"HTTP/1.0 200 OK\n\nok").unwrap();
        }
        listener
    });

    let fields = "value = 'v', interval = '10ms', timeout = '1m', failures = 1";
    let agent = Agent::start("one", &["--checks", &format!("{{ k = {{ http = 'http://{address}', {fields} }} }}")]);
    let _listener = server.join().unwrap();
    assert_eq!(agent.get("/v1/keys")["k"]["version"], 1, "{}", agent.get("/v1/keys"));
}

#[test]
fn server_that_waits_for_its_client_to_hang_up_is_released() {
    let service = Service::new();
    let _agent = Agent::start("one", &["--checks", &service.check("timeout = '1h'").replace("20ms", "1h")]);

    let mut probe = service.probe();
    answer(probe.try_clone().unwrap(), 200);
    probe.set_read_timeout(Some(DEADLINE)).unwrap();
    assert_eq!(probe.read(&mut [0]).unwrap(), 0);
}

#[test]
fn answer_in_another_protocol_fails() {
    let service = Service::new();
    let agent = service.agent("timeout = '1m', failures = 1");
    service.probe().write_all(b"220 200 mail.example\r\n").unwrap();
    waits_for_key(&agent, "agent.failing.service.orders", "the answer is not HTTP");
}

#[test]
fn request_accepts_any_content_type() {
    let service = Service::new();
    let _agent = service.agent("timeout = '1m'");
    assert!(request_head(service.accept()).contains(&"accept: */*".to_owned()));
}

#[test]
fn headers_replace_the_defaults_and_credentials_are_never_shown() {
    let service = Service::new();
    let fields = "timeout = '1m', headers = { Host = 'orders.example', Authorization = 'Bearer sesame' }";
    let _agent = service.agent(fields);
    let head = request_head(service.accept()).join("\n").to_lowercase();
    assert!(head.contains("\nauthorization: bearer sesame") && head.contains("\nhost: orders.example"), "{head}");
    assert_eq!(head.matches("\nhost:").count(), 1);

    let file = tempfile::NamedTempFile::new().unwrap();
    for (more, expected) in [("", 0), (", failures = 0", 2)] {
        std::fs::write(&file, format!("checks = {}", service.check(&format!("{fields}{more}")))).unwrap();
        let (code, out, err) = run(&["agent", "--print-config", "--config", file.path().to_str().unwrap()]);
        assert!(code == Some(expected) && !out.contains("sesame") && !err.contains("sesame"), "{out}{err}");
    }
}

#[test]
fn placeholder_is_an_address_although_the_agent_advertises_a_name() {
    let service = Service::new();
    let port = service.address().port();
    let checks = format!(
        "{{ a = {{ value_template = '{{ip}}:80', http = 'http://{{ip}}:{port}', timeout = '1m' }}, \
            b = {{ value = '{{ip}}:80', tcp = '{{ip}}:{{other}}' }} }}"
    );
    let other = Service::new();
    let checks = checks.replace("{other}", &other.address().port().to_string());
    let agent = Agent::start("one", &["--advertise", "localhost:0", "--checks", &checks]);

    let probe = service.accept();
    assert!(request_head(&probe).contains(&format!("host: 127.0.0.1:{port}")));
    answer(probe, 200);
    waits_for_key(&agent, "a", "127.0.0.1:80");
    waits_for_key(&agent, "b", "{ip}:80");
    agent.process.logs("write value_template");
}

#[cfg(feature = "tls")]
mod https {
    use std::sync::{Arc, mpsc};

    use tidings_conformance::certificates::{Authority, Identity};
    use tidings_tokio::rustls::pki_types::pem::PemObject;
    use tidings_tokio::rustls::{ServerConfig, ServerConnection, StreamOwned};

    use super::*;
    use crate::support::eventually;

    /// Serves the status 200, and returns the port.
    fn serve(identity: &Identity) -> u16 {
        let config = server_config(identity);
        serve_with(move || Arc::clone(&config))
    }

    fn server_config(identity: &Identity) -> Arc<ServerConfig> {
        let chain = vec![PemObject::from_pem_slice(identity.certificate.as_bytes()).unwrap()];
        let key = PemObject::from_pem_slice(identity.key.as_bytes()).unwrap();
        #[allow(deprecated, reason = "ring is the only provider here")]
        Arc::new(ServerConfig::builder().with_no_client_auth().with_single_cert(chain, key).unwrap())
    }

    /// Calls `config` for each connection.
    fn serve_with(mut config: impl FnMut() -> Arc<ServerConfig> + Send + 'static) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();

        thread::spawn(move || {
            for stream in listener.incoming() {
                let mut tls = StreamOwned::new(ServerConnection::new(config()).unwrap(), stream.unwrap());
                if !request_head(&mut tls).is_empty() {
                    let _ = tls.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
                }
            }
        });
        port
    }

    #[test]
    fn self_signed_certificate_fails_with_advice_that_makes_it_pass() {
        use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

        let named = || vec!["127.0.0.1".to_owned()];
        for (is_ca, names, key, expected) in [
            (IsCa::Ca(BasicConstraints::Unconstrained), named(), "agent.failing.k", "CA:FALSE"),
            (IsCa::ExplicitNoCa, Vec::new(), "agent.failing.k", "subjectAltName"),
            (IsCa::ExplicitNoCa, named(), "k", "passes"),
        ] {
            let (mut params, pair) = (CertificateParams::new(names).unwrap(), KeyPair::generate().unwrap());
            params.is_ca = is_ca;
            let identity =
                Identity { certificate: params.self_signed(&pair).unwrap().pem(), key: pair.serialize_pem() };
            let ca_file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&ca_file, &identity.certificate).unwrap();

            let (port, ca) = (serve(&identity), ca_file.path().display());
            let fields =
                format!("value = 'passes', http = 'https://127.0.0.1:{port}', ca_file = '{ca}', timeout = '1m'");
            let agent = Agent::start("one", &["--checks", &format!("{{ k = {{ {fields} }} }}")]);
            let said = eventually(key, || agent.get("/v1/keys")[key]["value"].as_str().map(str::to_owned));
            assert!(said.contains(expected), "{said}");
        }
    }

    #[test]
    fn ca_file_that_is_renewed_with_the_certificate_fails_no_probe() {
        let [old, new, last] = ["old", "new", "last"].map(Authority::new);
        let ca_file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&ca_file, old.pem()).unwrap();

        // Each connection waits for its certificate.
        let (sender, configs) = mpsc::sync_channel(0);
        let fallback = server_config(&last.certify(&["127.0.0.1"]));
        let port = serve_with(move || configs.recv().unwrap_or_else(|_| Arc::clone(&fallback)));
        let accept_thrice = |authority: &Authority| {
            (0..3).for_each(|_| sender.send(server_config(&authority.certify(&["127.0.0.1"]))).unwrap());
        };

        let timing = "interval = '10ms', timeout = '1m', failures = 1";
        let ca = ca_file.path().display();
        let check =
            format!("{{ k = {{ value = 'v', http = 'https://127.0.0.1:{port}', ca_file = '{ca}', {timing} }} }}");
        let agent = Agent::start("one", &["--checks", &check]);
        accept_thrice(&old);
        waits_for_key(&agent, "k", "v");
        let published = agent.get("/v1/keys")["k"].take();

        // A service takes up its new certificate some time after the files have changed.
        std::fs::write(&ca_file, new.pem()).unwrap();
        accept_thrice(&old);
        accept_thrice(&new);
        assert_eq!(agent.get("/v1/keys")["k"]["version"], published["version"], "{}", agent.get("/v1/keys"));

        std::fs::write(&ca_file, "").unwrap();
        drop(sender);
        let reason =
            "TLS: no CA in ca_file has issued the certificate; cannot read ca_file again: it holds no certificate";
        waits_for_key(&agent, "agent.failing.k", reason);
        std::fs::write(&ca_file, last.pem()).unwrap();
        waits_for_key(&agent, "k", "v");
    }

    #[test]
    fn check_verifies_issuer_name_and_expiry_and_a_reload_takes_a_new_ca() {
        let [ours, theirs] = ["ours", "theirs"].map(Authority::new);
        let ca_file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&ca_file, ours.pem()).unwrap();
        let checks = [
            ("by_ip", ours.certify(&["127.0.0.1"]), ""),
            ("by_name", ours.certify(&["orders.example"]), ", server_name = 'orders.example'"),
            ("misnamed", ours.certify(&["orders.example"]), ""),
            ("expired", ours.certify_until_2020(&["127.0.0.1"]), ""),
            ("foreign", theirs.certify(&["127.0.0.1"]), ""),
        ];
        let checks = checks.map(|(key, identity, more)| {
            let (port, ca) = (serve(&identity), ca_file.path().display());
            format!("{key} = {{ value = 'v', http = 'https://127.0.0.1:{port}', ca_file = '{ca}'{more} }}")
        });
        let agent = Agent::start("one", &["--checks", &format!("{{ {} }}", checks.join(", "))]);

        waits_for_key(&agent, "by_ip", "v");
        waits_for_key(&agent, "by_name", "v");
        waits_for_key(&agent, "agent.failing.misnamed", "TLS: the certificate is for another name; set server_name");
        waits_for_key(&agent, "agent.failing.expired", "TLS: the certificate has expired");
        waits_for_key(&agent, "agent.failing.foreign", "TLS: no CA in ca_file has issued the certificate");

        let reload = |pem: &str| {
            std::fs::write(&ca_file, pem).unwrap();
            agent.call("POST", "/v1/reload?settings=true", b"")
        };
        reload("").is_problem(409, "not-reloaded", "it holds no certificate");
        assert_eq!(reload(theirs.pem()).status, 200);
        waits_for_key(&agent, "foreign", "v");
    }
}
