//! The address of an agent's API: `HOST:PORT` or a URL.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use axum::http::Uri;

use crate::words::plain;

/// `http://HOST:PORT`, with an optional path prefix for an agent behind a proxy or a node of the demo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiAddress {
    host: String,
    port: u16,
    prefix: String,
}

impl ApiAddress {
    /// Returns the host name or IP address, without IPv6 brackets.
    pub(crate) fn host(&self) -> &str {
        self.host.trim_start_matches('[').trim_end_matches(']')
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Returns `HOST:PORT` for the `Host` header.
    pub(crate) fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the URL of the web UI. With a generated token, `verified` is the address at which the agent is known to
    /// listen: a browser might resolve a name to another one.
    pub(crate) fn page(&self, verified: Option<SocketAddr>) -> String {
        let authority = verified.map_or_else(|| self.authority(), |address| address.to_string());
        format!("http://{authority}{}", if self.prefix.is_empty() { "/" } else { &self.prefix })
    }

    /// Prepends the address's prefix to `path`, which must begin with a slash.
    pub(crate) fn path(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }
}

impl FromStr for ApiAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<ApiAddress, String> {
        const EXAMPLE: &str = "write HOST:PORT, such as 127.0.0.1:8000";
        let text = plain(text);
        let has_scheme = text.contains("://");
        let url = if has_scheme { text.to_string() } else { format!("http://{text}") };
        let uri: Uri = url.parse().map_err(|error| format!("{error}; {EXAMPLE}"))?;
        match uri.scheme_str() {
            Some("http") => (),
            _ => return Err(format!("agents use plain HTTP; {EXAMPLE}")),
        }
        let authority = uri.authority().ok_or(EXAMPLE)?;
        if authority.as_str().contains('@') {
            return Err("an agent takes no user name; give its token by --token-file or TIDINGS_HTTP_TOKEN".into());
        }
        if uri.query().is_some() {
            return Err(format!("the address must not have a query; {EXAMPLE}"));
        }
        let port = match authority.as_str().strip_prefix(authority.host()) {
            // A URL defaults to port 80, but a bare host name needs an explicit port.
            Some("") if has_scheme => 80,
            _ => authority.port_u16().ok_or_else(|| format!("the port is missing or invalid; {EXAMPLE}"))?,
        };
        if authority.host().is_empty() {
            return Err(format!("the host is missing; {EXAMPLE}"));
        }
        Ok(ApiAddress {
            host: authority.host().to_string(),
            port,
            prefix: uri.path().trim_end_matches('/').to_string(),
        })
    }
}

impl fmt::Display for ApiAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "http://{}{}", self.authority(), self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<ApiAddress, String> {
        text.parse()
    }

    #[test]
    fn api_address_parses_host_port_and_optional_path() {
        let v6 = parse("http://[::1]:8000/").unwrap();
        assert_eq!((v6.host(), v6.port(), v6.authority().as_str()), ("::1", 8000, "[::1]:8000"));
        assert_eq!((v6.path("/v1/state").as_str(), v6.to_string().as_str()), ("/v1/state", "http://[::1]:8000"));
        let demo = parse("http://localhost:8080/nodes/node1/").unwrap();
        assert_eq!(demo.path("/v1/state"), "/nodes/node1/v1/state");
        assert_eq!(parse("http://agent.example").unwrap().port(), 80);
        assert_eq!(parse(" \"localhost:8400\"\n"), parse("localhost:8400"));
        for short in ["localhost:8400", "[::1]:8400", "localhost:8400/nodes/one"] {
            assert_eq!(parse(short), parse(&format!("http://{short}")));
        }
    }

    #[test]
    fn invalid_api_address_is_refused_with_a_remedy() {
        for bad in ["", "localhost", ":8000", "/v1", "https://h:1", "http://h:1/?a=b", "http://", "http://a b", "a b:1"]
        {
            let error = parse(bad).expect_err(bad);
            assert!(error.contains("write HOST:PORT"), "{bad:?}: {error}");
        }
        assert!(parse("http://me:secret@h:1").unwrap_err().contains("--token-file"));
    }
}
