//! Warns about an advertised host name that peers may be unable to resolve. This is not an error, because peers may use
//! other name servers.

use tidings_core::Address;
use tracing::warn;

use crate::runtime::Runtime;

/// Returns a warning if the host name is `auto` or the name of an interface.
pub(crate) fn mistaken_keyword<R: Runtime>(address: &Address) -> Option<String> {
    if address.to_socket_addr().is_some() {
        return None;
    }
    let host = address.host();
    let meant = if host == "auto" {
        "for an address that the node chooses, write auto without a port".to_owned()
    } else if R::interfaces().is_ok_and(|all| all.iter().any(|(name, _)| name == host)) {
        format!("for the address of that interface, write interface:{host}")
    } else {
        return None;
    };
    Some(format!("advertise: {address} tells other nodes to resolve the host name {host:?}; {meant}"))
}

/// Warns if this host cannot resolve the host name in `address`.
pub(crate) async fn look_up<R: Runtime>(address: Address) {
    let reason = match R::resolve(address.host(), address.port()).await {
        Ok(addresses) if !addresses.is_empty() => return,
        Ok(_) => "the name has no address".to_owned(),
        Err(error) => error.to_string(),
    };
    warn!(
        "advertise: this host cannot resolve {:?} ({reason}); peers with the same problem cannot reach this node. \
         Correct the name, or write auto, interface:NAME or an IP address",
        address.host()
    );
}
