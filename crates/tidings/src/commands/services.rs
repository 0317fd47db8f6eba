//! `tidings services`.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidings_services::internal::keys::spelt;

use super::answers::Members;
use super::args::ApiArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::history::History;
use super::output::{NOT_SYNCED, Output, complain};
use super::table::{Table, address, number, prose, text};
use super::text::visible;

#[derive(Deserialize)]
struct Services {
    synced: bool,
    services: Vec<Service>,
}

#[derive(Deserialize)]
struct Service {
    name: String,
    total: usize,
    serving: usize,
    failing: usize,
    drained: usize,
    dead: usize,
    held: usize,
    left: usize,
    invalid: usize,
    /// All instances, or in the list of services the first that do not serve.
    #[serde(alias = "not_serving")]
    instances: Vec<Instance>,
}

#[derive(Deserialize)]
pub(super) struct Instance {
    pub(super) member: String,
    pub(super) id: String,
    pub(super) state: String,
    pub(super) address: Option<String>,
    why: Option<String>,
}

/// Prints all services, or the instances of one.
pub(crate) async fn services(name: Option<&str>, api: &ApiArgs) -> Result<(), CommandError> {
    let client = Client::new(api)?;
    let listed = match name {
        Some(name) => one(name, &client, api).await,
        None => all(&client, api).await,
    };

    if !api.json && matches!(listed, Ok(()) | Err(CommandError::Refused(_))) {
        for line in History::present(&client).await.lost_services(name) {
            if listed.is_ok() { Output::new().line(&line)? } else { complain(&line.trim_start_matches("! ")) }
        }
    }
    listed
}

async fn all(client: &Client, api: &ApiArgs) -> Result<(), CommandError> {
    let (document, Services { synced, services }) = get("/v1/services", client).await?;
    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }
    if !synced {
        const REJOINING: &str =
            "the agent has restarted, and still waits for the members that it knew, so services may be missing";
        let has_keys = client.get::<Members<u64>>("/v1/members").await.is_ok_and(|(_, it)| it.synced);
        complain(if has_keys { &REJOINING } else { &NOT_SYNCED });
    }

    let counts = ["SERVING", "FAILING", "DRAINED", "DEAD", "HELD"].map(number);
    let columns = [text("SERVICE")].into_iter().chain(counts).chain([prose("NOT SERVING")]);
    let mut table = Table::new(Vec::from_iter(columns));
    for service in &services {
        let counts = [service.failing, service.drained, service.dead, service.held].map(|count| count.to_string());
        let (serving, not_serving) = (service.share(), service.not_serving());
        let cells = [&service.name, &serving].into_iter().chain(&counts).chain([&not_serving]);
        table.row(cells.map(String::as_str));
    }
    output.table(&table)?;

    if synced && services.is_empty() {
        complain(&"no member offers a service; add a check, or run 'tidings set service.NAME HOST:PORT'");
    }
    Ok(())
}

async fn one(name: &str, client: &Client, api: &ApiArgs) -> Result<(), CommandError> {
    let (document, service) = get::<Service>(&format!("/v1/services/{}", segment(name)), client).await?;
    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }

    let mut table = Table::new([text("INSTANCE"), text("STATE"), address("ADDRESS"), prose("WHY")]);
    for instance @ Instance { state, address, why, .. } in &service.instances {
        let name = spelt(&service.name, &instance.id, &instance.member);
        table.row([&name, state, address.as_deref().unwrap_or("-"), why.as_deref().unwrap_or("-")]);
    }
    output.line(&format!("{}: {} serving", visible(&service.name), service.share()))?;
    output.table(&table)
}

/// Returns the instances of a service, in any state.
pub(super) async fn instances(client: &Client, name: &str) -> Result<Vec<Instance>, CommandError> {
    match get::<Service>(&format!("/v1/services/{}", segment(name)), client).await {
        Ok((_, service)) => Ok(service.instances),
        Err(CommandError::Refused(refusal)) if refusal.code == "unknown-service" => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

async fn get<T: DeserializeOwned>(path: &str, client: &Client) -> Result<(String, T), CommandError> {
    client.get(&format!("{path}?ids=true")).await.map_err(|error| error.without_route(CommandError::NoServices))
}

impl Instance {
    pub(super) fn describe(&self, service: &str) -> String {
        let why = self.why.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
        format!("{} {}{why}", spelt(service, &self.id, &self.member), self.state)
    }
}

impl Service {
    fn share(&self) -> String {
        format!("{} of {}", self.serving, self.total)
    }

    /// Names the instances that do not serve, each with its state and reason, and counts those that have left.
    fn not_serving(&self) -> String {
        let mut parts: Vec<_> = self.instances.iter().map(|instance| instance.describe(&self.name)).collect();

        let unnamed = (self.total + self.invalid).saturating_sub(self.serving + parts.len());
        if unnamed > 0 {
            parts.push(format!("and {unnamed} more"));
        }
        if self.left > 0 {
            parts.push(format!("{} {} left", self.left, if self.left == 1 { "has" } else { "have" }));
        }
        if parts.is_empty() { "-".to_owned() } else { parts.join(", ") }
    }
}
