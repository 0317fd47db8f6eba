//! Services that are published or checked by a host name, while that name moves or does not resolve.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::site::Site;
use crate::agent::WAIT;
use crate::host::Host;
use crate::passed;

const CHECK_FILE: &str = "/etc/tidings/agent.d/db.toml";
/// Longer than the agent trusts the result of a lookup.
const IDLE: Duration = Duration::from_secs(16);

pub(super) fn moved(site: &Site) -> Result<()> {
    let client = site.client();
    client.run("echo 10.0.0.1 mail.example >>/etc/hosts; tidings set service.mail mail.example:25")?;
    WAIT.until("the first address", || Ok(address(client, "mail")? == "10.0.0.1"))?;

    client.run("sed -i s/.1.mail/.2\\ mail/ /etc/hosts")?;
    thread::sleep(IDLE);
    let found = address(client, "mail")?;
    ensure!(found == "10.0.0.2", "a name that has moved to 10.0.0.2 is at {found:?}");

    client.run("sed -i /mail/d /etc/hosts; tidings delete service.mail")?;
    passed("a name that has moved while nobody asked has its new address in the first answer")
}

/// If the last source of names is not DNS, glibc says that a name does not exist while the name servers fail.
pub(super) fn denied(site: &mut Site) -> Result<()> {
    let client = site.client();
    client.run("echo 10.0.0.1 db.example >>/etc/hosts; sed -i 's/files dns/dns files/' /etc/nsswitch.conf")?;
    client.write(CHECK_FILE, "checks.'service.db' = { value = 'db.example:8080', tcp = 'db.example:8080' }")?;
    client.run("tidings reload --settings")?;
    WAIT.until("the address", || Ok(address(client, "db")? == "10.0.0.1"))?;

    client.run("sed -i /db.example/d /etc/hosts")?;
    thread::sleep(IDLE);
    ensure!(address(client, "db")? == "10.0.0.1", "the service is gone:\n{}", client.run("tidings services")?);
    client.wait_for_output("tidings members --json", "check-impaired")?;
    client.wait_for_output("tidings members --json", "dns-host-stale")?;

    site.services[0].kill();
    site.client().wait_for_output("tidings services db", "the host name has no address")?;
    site.restart_service(0)?;

    site.client().run(&format!("rm {CHECK_FILE}; tidings reload --settings"))?;
    site.client().run("sed -i 's/dns files/files dns/' /etc/nsswitch.conf")?;
    passed("a name that no longer resolves keeps its address until its check fails")
}

pub(super) fn invalid(site: &Site) -> Result<()> {
    site.client().run("tidings set service.a..b 10.0.0.1:8080")?;
    site.client().wait_for_output("tidings members --json", "dns-name-invalid")?;
    site.client().run("tidings delete service.a..b")?;
    passed("a service that no query can name causes a notice")
}

fn address(client: &Host, service: &str) -> Result<String> {
    Ok(client.run(&format!("dig @127.0.0.1 -p 8600 +short {service}.service.tidings"))?.trim().to_owned())
}
