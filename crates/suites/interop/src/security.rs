//! TLS for a mixed cluster: generated certificates, and the settings for both kinds of member.

use std::sync::Arc;

use tidings_conformance::certificates::{Authority, Files};
use tidings_tokio::Tls;

use crate::python_peer::PythonTls;

/// The name that every certificate of a cluster covers, and by which seeds are verified.
const CLUSTER_NAME: &str = "cluster.interop.example";

/// Which sides of a connection present certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demand {
    /// Both the dialler and the dialled node.
    Mutual,
    /// Only the dialled node.
    ServerOnly,
}

/// One member's certificate and TLS settings.
#[derive(Clone, Debug)]
pub(crate) struct Security {
    pub(crate) tls_name: Option<String>,
    demand: Demand,
    files: Arc<Files>,
}

impl Security {
    /// Issues the member `name` a certificate from `authority`, which it also trusts. With server-only authentication,
    /// members have no `tls_name`, as in aiocluster clusters that share a certificate.
    pub(crate) fn new(name: &str, authority: &Authority, demand: Demand) -> Security {
        Security::trusting(name, authority, &[authority], demand)
    }

    /// Issues the member `name` a certificate from `authority`, and makes it trust the authorities in `trusted`.
    pub(crate) fn trusting(name: &str, authority: &Authority, trusted: &[&Authority], demand: Demand) -> Security {
        let own_name = tls_name(name);
        let names: &[&str] = match demand {
            Demand::Mutual => &[&own_name, CLUSTER_NAME],
            Demand::ServerOnly => &[CLUSTER_NAME],
        };
        let files = Arc::new(Files::new(&authority.certify(names), trusted));
        let tls_name = (demand == Demand::Mutual).then(|| own_name.clone());
        Security { tls_name, demand, files }
    }

    /// Makes the member claim another member's `tls_name`, which its certificate does not cover.
    pub(crate) fn pretending_to_be(self, name: &str) -> Security {
        Security { tls_name: Some(tls_name(name)), ..self }
    }

    /// Returns the TLS settings for a tidings node.
    pub(crate) fn of_ours(&self) -> Tls {
        let tls = self.files.tls().default_server_name(CLUSTER_NAME);
        match self.demand {
            Demand::Mutual => tls,
            Demand::ServerOnly => tls.server_auth_only(),
        }
    }

    /// Returns the TLS settings for an aiocluster node.
    pub(crate) fn of_python(&self) -> PythonTls {
        PythonTls {
            certificates: self.files.path("certificates.pem"),
            key: self.files.path("key.pem"),
            authorities: self.files.path("authorities.pem"),
            server_auth_only: self.demand == Demand::ServerOnly,
            server_hostname: CLUSTER_NAME.to_owned(),
        }
    }
}

fn tls_name(name: &str) -> String {
    format!("{name}.interop.example")
}
