//! `tidings owners`.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::args::OwnersArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::output::{NOT_SYNCED, Output, complain};
use super::table::{Table, address, text};
use super::text::printable;

#[derive(Deserialize)]
struct Owners {
    synced: bool,
    owners: Vec<Owner>,
    #[serde(default)]
    excluded: Vec<Excluded>,
}

#[derive(Deserialize)]
struct Excluded {
    name: String,
    reason: String,
}

#[derive(Deserialize)]
struct Owner {
    name: String,
    address: String,
    state: String,
    values: BTreeMap<String, String>,
}

/// Prints the owners of a key, the primary owner first.
pub(crate) async fn owners(args: &OwnersArgs) -> Result<(), CommandError> {
    let mut path = format!("/v1/owners/{}?count={}", segment(&args.key), args.count);
    for (name, values) in [
        ("having", &*args.having),
        ("state", &*args.state),
        ("weight", args.weight.as_slice()),
        ("distinct", args.distinct.as_slice()),
        ("show", &*args.show),
    ] {
        path.extend(values.iter().map(|value| format!("&{name}={}", segment(value))));
    }
    let (document, Owners { synced, owners, excluded }) = Client::new(&args.api)?.get(&path).await?;
    let mut output = Output::new();
    if args.api.json {
        return output.document(&document);
    }
    for Excluded { name, reason } in excluded {
        complain(&format_args!("{name:?} owns nothing: {}", printable(&reason)));
    }
    if !synced {
        complain(&NOT_SYNCED);
    }
    let columns = [text("MEMBER"), text("STATE"), address("ADDRESS")];
    let shown = args.show.iter().map(|key| text(key));
    let mut table = Table::new(Vec::from_iter(columns.into_iter().chain(shown)));
    for owner in &owners {
        let values = args.show.iter().map(|key| owner.values.get(key).map_or("-", String::as_str));
        table.row([&*owner.name, &*owner.state, &*owner.address].into_iter().chain(values));
    }
    output.table(&table)
}
