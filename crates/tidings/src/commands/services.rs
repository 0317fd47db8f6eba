//! `tidings services`.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::args::ApiArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::output::{NOT_SYNCED, Output, complain};
use super::table::{Table, address, number, text};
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
struct Instance {
    member: String,
    state: String,
    address: Option<String>,
    why: Option<String>,
}

/// Prints all services, or the instances of one.
pub(crate) async fn services(name: Option<&str>, api: &ApiArgs) -> Result<(), CommandError> {
    match name {
        Some(name) => one(name, api).await,
        None => all(api).await,
    }
}

async fn all(api: &ApiArgs) -> Result<(), CommandError> {
    let (document, Services { synced, services }) = get("/v1/services", api).await?;
    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }
    if !synced {
        complain(&NOT_SYNCED);
    }

    let counts = ["SERVING", "FAILING", "DRAINED", "DEAD", "HELD"].map(number);
    let columns = [text("SERVICE")].into_iter().chain(counts).chain([text("NOT SERVING")]);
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

async fn one(name: &str, api: &ApiArgs) -> Result<(), CommandError> {
    let (document, service) = get::<Service>(&format!("/v1/services/{}", segment(name)), api).await?;
    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }

    let mut table = Table::new([text("NODE"), text("STATE"), address("ADDRESS"), text("WHY")]);
    for Instance { member, state, address, why } in &service.instances {
        table.row([member, state, address.as_deref().unwrap_or("-"), why.as_deref().unwrap_or("-")]);
    }
    output.line(&format!("{}: {} serving", visible(&service.name), service.share()))?;
    output.table(&table)
}

async fn get<T: DeserializeOwned>(path: &str, api: &ApiArgs) -> Result<(String, T), CommandError> {
    Client::new(api)?.get(path).await.map_err(|error| match error {
        CommandError::Refused(refusal) if refusal.code == "unknown-path" => CommandError::NoServices,
        error => error,
    })
}

impl Service {
    fn share(&self) -> String {
        format!("{} of {}", self.serving, self.total)
    }

    /// Names the instances that do not serve, each with its state and reason, and counts those that have left.
    fn not_serving(&self) -> String {
        let describe = |Instance { member, state, why, .. }: &Instance| match why {
            Some(why) => format!("{member} {state} ({why})"),
            None => format!("{member} {state}"),
        };
        let mut parts: Vec<_> = self.instances.iter().map(describe).collect();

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
