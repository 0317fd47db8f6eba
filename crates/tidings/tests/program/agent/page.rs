//! Tests how the web page is served. The crate tidings-browser tests its behaviour in a browser.

use serde_json::{Value, json};

use super::Agent;

#[test]
fn page_security_policy_allows_only_its_own_script() {
    let agent = Agent::start("one", &[]);
    let load = || {
        let mut response = crate::support::http_client().get(format!("http://{}/", agent.http())).call().unwrap();
        let headers = response.headers().clone();
        let header = move |name: &str| headers.get(name).unwrap().to_str().unwrap().to_string();
        assert!(header("content-type").starts_with("text/html"));
        assert_eq!((header("cache-control").as_str(), header("referrer-policy").as_str()), ("no-store", "no-referrer"));
        (header("content-security-policy"), response.body_mut().read_to_string().unwrap())
    };
    let (policy, document) = load();
    let (_, after) = policy.split_once("script-src 'nonce-").unwrap();
    let (nonce, _) = after.split_once('\'').unwrap();
    assert!(
        policy.starts_with("default-src 'none'") && policy.contains(&format!("style-src 'nonce-{nonce}'")),
        "{policy}"
    );
    assert!(!policy.contains("unsafe"), "{policy}");
    assert!(policy.contains("require-trusted-types-for 'script'; trusted-types 'none'"), "{policy}");
    for tag in ["<script", "<style"] {
        let with_nonce = document.split(tag).skip(1).filter(|rest| rest.starts_with([' ', '>']));
        let with_nonce: Vec<bool> =
            with_nonce.map(|rest| rest.split('>').next().unwrap().contains(&format!("nonce=\"{nonce}\""))).collect();
        assert_eq!(with_nonce, [true], "{tag}");
    }
    assert_ne!(load().0, policy, "each response needs a fresh nonce");
}

#[test]
fn status_page_knows_which_node_serves_it() {
    let agent = Agent::start("one", &[]);
    let mut response = crate::support::http_client().get(format!("http://{}/page.json", agent.http())).call().unwrap();
    let page: Value = serde_json::from_str(&response.body_mut().read_to_string().unwrap()).unwrap();
    assert_eq!(page, json!({"nodes": [{"name": "one", "api": "", "services": true, "history": true}]}));
}
