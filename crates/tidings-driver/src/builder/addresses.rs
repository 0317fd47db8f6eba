//! Addresses: where a node listens, where others reach it, and its seeds.

use std::path::PathBuf;

use super::Builder;
use crate::convert::{IntoAddress, IntoAddresses};
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Sets the address to listen on. Port 0 lets the system choose a port. If the host has several addresses, the
    /// first that can be bound is used. Default: `127.0.0.1:0`, or the address of the [`network`](Builder::network).
    ///
    /// This and the other address setters accept `"host:port"`, a `(host, port)` pair or a socket address.
    /// [`start`](Builder::start) reports invalid addresses. Addresses off loopback need a key, certificates or
    /// [`allow_plaintext`](Builder::allow_plaintext).
    ///
    /// ```
    /// # use std::net::{Ipv4Addr, SocketAddr};
    /// # use tidings_driver::{Cluster, Runtime};
    /// # fn example<R: Runtime>() {
    /// let builder = Cluster::<R>::builder("node1")
    ///     .listen((Ipv4Addr::UNSPECIFIED, 7000))
    ///     .advertise(("node1.example", 7000))
    ///     .seed("node2.example:7000")
    ///     .seed(SocketAddr::from(([10, 0, 0, 3], 7000)));
    /// # }
    /// ```
    pub fn listen<Via>(mut self, address: impl IntoAddress<Via>) -> Self {
        self.listen = Some(address.into_address());
        self
    }

    /// Sets the address where other nodes dial this one. Port 0 stands for the port that the node listens on.
    /// Default: the listening address.
    ///
    /// With one of these texts, the node chooses an address of its host, and adds its listening port. This
    /// lets all hosts share the same settings:
    ///
    /// | text | address |
    /// |---|---|
    /// | `auto` | the source of the route to the seeds, or else of the default route, or else the only address |
    /// | `interface:eth0` | the address of this interface |
    /// | `network:10.0.0.0/8` | the host's address in this network |
    ///
    /// The node considers only addresses on which it listens. It prefers interfaces that are up, the listening address's
    /// IP version, and stable addresses to temporary or floating ones, and logs its choice. If no address fits, or those of
    /// several interfaces do, [`start`](Builder::start) fails with an [`AdvertiseError`](crate::AdvertiseError) that lists
    /// the candidates. With `auto`, `start` waits up to 5 s for the seeds' names to resolve.
    ///
    /// The node looks again every 2 s, or every 16 s while peers reach it. If another address fits better, it moves
    /// there, as with [`set_advertise_addr`](crate::Cluster::set_advertise_addr). If its own is gone and none fits, it
    /// logs a warning.
    ///
    /// ```
    /// # use tidings_driver::{Cluster, Runtime};
    /// # fn example<R: Runtime>() {
    /// let builder = Cluster::<R>::builder("node1").listen("0.0.0.0:7000").advertise("auto").seed("nodes.example");
    /// # }
    /// ```
    pub fn advertise<Via>(mut self, address: impl IntoAddress<Via>) -> Self {
        self.advertise = Some(address.into_address());
        self
    }

    /// Sets whether a node that listens on a single non-loopback address also opens its connections from that address,
    /// which helps with firewalls that filter by source. Datagrams always come from that address. If a peer does not
    /// answer within 250 ms, the node also dials it from the address that the system chooses. Default: on.
    pub fn dial_from_listen(mut self, is_on: bool) -> Self {
        self.options.dials_from_listen = is_on;
        self
    }

    /// Adds a seed, a node that this one contacts to find the others. A host name may resolve to several nodes,
    /// including this one, as with a Kubernetes headless service. All its addresses are used in turn, and the name is
    /// resolved again at every [`resolve_interval`](Builder::resolve_interval).
    ///
    /// A host without a port gets the port given to [`listen`](Builder::listen), which must then not be 0.
    ///
    /// With the feature `dnssrv`, `dnssrv+_gossip._tcp.nodes.example` stands for the hosts and ports in the SRV records of
    /// that name: up to 32, whatever their priority and weight. Over TLS, their certificates must contain the name without
    /// its service and protocol, here `nodes.example`, unless a default server name is set.
    pub fn seed<Via>(mut self, address: impl IntoAddress<Via>) -> Self {
        self.seeds.push(address.into_address());
        self
    }

    /// Adds several seeds.
    pub fn seeds<A>(mut self, addresses: impl IntoAddresses<A>) -> Self {
        self.seeds.extend(addresses.into_addresses());
        self
    }

    /// Stores the addresses of members in the file at `path`, so that the node can find its cluster again after all
    /// its seeds are gone. The node dials stored addresses if its seeds have not synced it after one round, and
    /// later while no other member is live, except those that it has seen leave.
    /// It trusts them no more than addresses learned by gossip. Default: no file.
    ///
    /// - **A node with no seed but itself** dials them at once. Unless it finds a member, it is
    ///   [synced](crate::Cluster::wait_until_synced) only when all have refused the connection, or after 60 s.
    ///   If all have left or were forgotten, it waits for one round.
    /// - **Until a seed answers,** it keeps dialling those that it has not found, for `dead_node_grace_period`. So a
    ///   partition heals even if both sides have restarted.
    /// - **New seeds** may be another cluster's, if none of them was a seed or a stored member before. A node that has
    ///   [left](crate::Cluster::leave) then ignores the file, and any other gives the seeds 60 rounds first. The former
    ///   seeds are in a second file, with the suffix `.seeds`. Of a seed at this node's own port, only the host counts,
    ///   so a cluster can change its port.
    /// - **A node that starts without seeds, but last started with some,** ignores the file. So a copy of it can be
    ///   tried out without joining the original's cluster.
    /// - A third file, with the suffix `.hosts`, has the last IP addresses of members that advertise host names. So the node
    ///   also rejoins while DNS fails.
    /// - A fourth, with the suffix `.last`, has the members' ids, and says who had died of what. Members that do not answer
    ///   are listed as dead, without an event, as far as [`fetch_ended_within`](Builder::fetch_ended_within) reaches.
    ///   While the node is alone and such a member may be behind a cut, no write
    ///   [counts as replicated](crate::Cluster::wait_until_replicated). Nobody who has left or was
    ///   [forgotten](crate::Cluster::forget) is missed.
    ///
    /// The file is text and holds up to 128 addresses, of which up to 32 are those of dead members.
    /// It is replaced atomically when members have changed, by
    /// default every 30 s at most, and at shutdown. A damaged file is logged and renamed with the suffix `.damaged`.
    /// Files that cannot be read or written are logged. None of this prevents the node from starting. Each node needs
    /// its own file.
    pub fn remember_members(mut self, path: impl Into<PathBuf>) -> Self {
        self.remembered = Some(path.into());
        self
    }
}
