//! The fields of a check that describe its probe. Errors are advice.

use axum::http::{HeaderName, HeaderValue, Uri};
use tidings_tokio::Address;
use tidings_tokio::internal::settings::unquoted;
use tidings_tokio::internal::{holds_secret, shown_path};
use toml::{Table, Value};

use super::checks::field;
use super::field::Given;
use crate::agent::checks::{Https, IP_PLACEHOLDER, Probe, Request};
use crate::words::plain;

/// Takes the place of the placeholder while an address is parsed.
const STAND_IN: &str = "0.0.0.0";
const HIDDEN: &str = "(not shown)";
/// The limit of all names and values of a check's headers together.
const MAX_HEADER_BYTES: usize = 1 << 16;

pub(super) fn parse(table: &Table) -> Result<Probe, String> {
    let url = field(table, "http", |given| Url::parse(plain(given.text()?)))?;
    let tcp = field(table, "tcp", |given| service_address(plain(given.text()?)))?;
    let refuse = |fields: &[&str], needed: &str| match fields.iter().find(|field| table.contains_key(**field)) {
        Some(field) => Err(format!("{field} has no effect; remove it, or write http = \"{needed}\"")),
        None => Ok(()),
    };

    let https = if url.as_ref().is_some_and(|url| url.is_https) {
        let ca_file = field(table, "ca_file", |given| given.path("file"))?;
        Some(Https {
            ca_file: ca_file.ok_or("ca_file is missing; write the path of a PEM file with the CA of the service")?,
            server_name: field(table, "server_name", |given| given.name())?,
        })
    } else {
        refuse(&["ca_file", "server_name"], "https://HOST/PATH")?;
        None
    };

    match (url, tcp) {
        (Some(Url { address, authority, path_and_query, .. }), None) => {
            let headers = table.get("headers").map(headers).transpose()?.unwrap_or_default();
            Ok(Probe { address, request: Some(Request { authority, path_and_query, headers, https }) })
        }
        (None, Some(address)) => refuse(&["headers"], "URL").map(|()| Probe { address, request: None }),
        _ => Err(r#"write either http = "URL" or tcp = "HOST:PORT""#.to_owned()),
    }
}

struct Url {
    is_https: bool,
    address: Address,
    authority: String,
    path_and_query: String,
}

impl Url {
    fn parse(text: &str) -> Result<Url, String> {
        const WANTED: &str = r#"write a URL, such as "http://127.0.0.1:8080/health""#;
        let has_placeholder = text.split_once("://").is_some_and(|(_, rest)| rest.starts_with(IP_PLACEHOLDER));
        let url: Uri = text.replacen(IP_PLACEHOLDER, STAND_IN, has_placeholder.into()).parse().map_err(|_| WANTED)?;
        let (is_https, authority) = match (url.scheme_str(), url.authority()) {
            (Some(scheme @ ("http" | "https")), Some(authority)) => (scheme == "https", authority),
            _ => return Err(WANTED.into()),
        };
        if authority.as_str().contains('@') {
            return Err(r#"a URL cannot hold a password; write headers = { Authorization = "Basic ..." }"#.into());
        }

        let default_port = match authority.as_str() == authority.host() {
            true if is_https => ":443",
            true => ":80",
            false => "",
        };
        let authority = authority.as_str().replacen(STAND_IN, IP_PLACEHOLDER, has_placeholder.into());
        let address = service_address(&format!("{authority}{default_port}"))?;
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        Ok(Url { is_https, address, authority, path_and_query: format!("{}{query}", url.path()) })
    }
}

fn service_address(text: &str) -> Result<Address, String> {
    let address = match text.split_once(':') {
        Some((IP_PLACEHOLDER, port)) => {
            Address::new(IP_PLACEHOLDER, port.parse().map_err(|_| "write a port from 1 to 65535")?)
        }
        _ => text.parse::<Address>().map_err(|error| unquoted(text, &error))?,
    };
    if address.port() == 0 { Err("write the port of the service, which cannot be 0".into()) } else { Ok(address) }
}

/// Errors show no value, since it may be a secret.
fn headers(value: &Value) -> Result<Vec<(String, String)>, String> {
    let table = value.as_table().ok_or(r#"headers is not a table; write headers = { Host = "orders.example" }"#)?;
    let header = |(key, value): (&String, &Value)| {
        if HeaderName::try_from(key).is_err() {
            let start = key.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').next().unwrap_or_default();
            return Err(format!("headers has a name that begins with {start:?}: write it without blanks and colons"));
        }
        let value = Given::Toml(value).value().and_then(|value| value.name());
        let value = value.ok().filter(|value| HeaderValue::try_from(value).is_ok());
        Ok((key.clone(), value.ok_or_else(|| format!("the header {key} is not valid: write one line in quotes"))?))
    };
    let headers: Vec<_> = table.iter().map(header).collect::<Result<_, _>>()?;

    match headers.iter().map(|(name, value)| name.len() + value.len()).sum() {
        ..=MAX_HEADER_BYTES => Ok(headers),
        bytes => Err(format!("headers has {bytes} bytes; allowed: up to {MAX_HEADER_BYTES}")),
    }
}

/// Replaces what may be a credential.
pub(super) fn redact(probe: &mut Probe) {
    let Some(request) = &mut probe.request else { return };
    for (name, value) in &mut request.headers {
        let name = name.to_lowercase();
        if holds_secret(value)
            || ["auth", "cookie", "key", "pass", "secret", "token"].iter().any(|it| name.contains(it))
        {
            HIDDEN.clone_into(value);
        }
    }
    // No rule can tell from a parameter's name that its value is harmless.
    if let Some((path, query)) = request.path_and_query.split_once('?') {
        let hide = |pair: &str| match pair.split_once('=') {
            Some((name, value)) if !value.trim_matches('=').is_empty() => format!("{name}={HIDDEN}"),
            _ => HIDDEN.to_owned(),
        };
        request.path_and_query = format!("{path}?{}", Vec::from_iter(query.split('&').map(hide)).join("&"));
    }
    if let Some(https) = &mut request.https {
        https.ca_file = shown_path(&https.ca_file).into();
    }
}

/// Returns the fields from which [`parse`] makes this probe.
pub(super) fn toml(probe: &Probe) -> Table {
    let mut fields = Table::new();
    let Some(Request { authority, path_and_query, headers, https }) = &probe.request else {
        fields.insert("tcp".into(), probe.address.to_string().into());
        return fields;
    };

    let scheme = if https.is_some() { "https" } else { "http" };
    fields.insert("http".into(), format!("{scheme}://{authority}{path_and_query}").into());
    if !headers.is_empty() {
        let headers = headers.iter().map(|(name, value)| (name.clone(), value.clone().into()));
        fields.insert("headers".into(), Table::from_iter(headers).into());
    }
    if let Some(Https { ca_file, server_name }) = https {
        fields.insert("ca_file".into(), ca_file.display().to_string().into());
        fields.extend(server_name.clone().map(|name| ("server_name".into(), name.into())));
    }
    fields
}
