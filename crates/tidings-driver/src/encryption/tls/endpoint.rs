//! A node's TLS endpoint: it runs both sides of the handshake and derives the peer's identity.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use futures_io::{AsyncRead, AsyncWrite};
use futures_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use rustls::pki_types::ServerName;
use rustls::{CommonState, HandshakeKind, ProtocolVersion};
use tidings_core::internal::{Credentials, Link};
use tidings_core::{Address, LinkError, PeerIdentity};
use tracing::warn;
use x509_cert::der::Error;

use super::certificate::{names_of, validity_of};
use super::coalescing::Coalescing;
use super::configs::{Expiring, Loaded, OwnCertificate, PemFiles};
use super::peer_authorities::PeerAuthorities;
use super::peer_chain::PeerChain;
use super::sessions::{EXPIRY_MARGIN, ResumptionWindow};
use super::trust::Trust;
use super::{Configs, Source, Tls};
use crate::encryption::tls::{EXPIRY, ReloadCause};
use crate::error::failure::Failure;
use crate::error::refusal::Refusal;
use crate::error::tls::TlsError;
use crate::network::stream::{Established, Stream};
use crate::stats::Counter;

/// The tolerance for a newly issued certificate whose validity starts slightly ahead of this machine's clock.
const CLOCK_SKEW: Duration = Duration::from_secs(5);

/// The TLS state of a running node, created from its [`Tls`].
pub(crate) struct Endpoint {
    tls: Tls,
    tls_name: Option<String>,
    default_server_name: Option<ServerName<'static>>,
    peer_authorities: Arc<PeerAuthorities>,
    current: RwLock<Current>,
    /// Held throughout a reload, so that the published ids are those of the files in use.
    pub(crate) reloading: Mutex<()>,
    full_handshakes: Counter,
    resumed_handshakes: Counter,
    /// The reloads that have removed a CA. It changes only while `current` is locked.
    removals: Counter,
}

/// The settings for new connections.
#[derive(Clone)]
struct Current {
    configs: Configs,
    /// `None` if the user supplied the configurations.
    first_to_expire: Option<Expiring>,
    /// The [stamp](PemFiles::stamp) of the files when they were loaded.
    stamp: Option<u64>,
    /// The node's own certificate, if known.
    own: Option<OwnCertificate>,
    /// The period in which the sessions of `configs` may be resumed. `None` if the user supplied the configurations.
    sessions: Option<ResumptionWindow>,
}

impl Current {
    fn expiry_warning(&self) -> Option<String> {
        let Expiring { name, validity: [begin, end] } = self.first_to_expire.as_ref()?;
        Some(format!("{name} {}", warning(*begin, *end, now())?))
    }
}

/// Strips the service and protocol labels from an SRV name. The peer's certificate must contain the result, not the
/// target's name, which a forged DNS answer could choose.
fn domain_of(mut name: &str) -> &str {
    while name.starts_with('_')
        && let Some((_, rest)) = name.split_once('.')
    {
        name = rest;
    }
    name
}

impl Endpoint {
    /// Loads the certificates and keys, for a node with this `tls_name`.
    pub(crate) fn new(tls: Tls, tls_name: Option<String>) -> Result<Endpoint, TlsError> {
        let tls_name = tls_name.filter(|name| !name.is_empty());
        if tls_name.is_none() && !tls.server_auth_only {
            return Err(TlsError::NoTlsName);
        }
        if let Some(name) = &tls_name {
            server_name("tls_name", name)?;
        }

        let default = tls.default_server_name.as_ref();
        let default_server_name = default.map(|name| server_name("default_server_name", name)).transpose()?;

        let peer_authorities = Arc::default();
        let current = match &tls.source {
            Source::Files(files) => {
                let loaded = files.load(tls.server_auth_only, now(), &peer_authorities)?;
                let current = checked(loaded, tls_name.as_deref())?;
                // Only warn, because peers may trust other CAs than this node does.
                if let Some(error) = current.own.as_ref().and_then(|own| doubtful(own, files)) {
                    warn!("{error}");
                }
                if let Some(warning) = current.expiry_warning() {
                    warn!("{warning}; {}", EXPIRY.advice);
                }
                current
            }
            Source::Configs(configs) => {
                Current { configs: configs.clone(), first_to_expire: None, stamp: None, own: None, sessions: None }
            }
        };

        Ok(Endpoint {
            tls,
            tls_name,
            default_server_name,
            peer_authorities,
            current: RwLock::new(current),
            reloading: Mutex::default(),
            full_handshakes: Counter::default(),
            resumed_handshakes: Counter::default(),
            removals: Counter::default(),
        })
    }

    /// Reads the files again, for new connections. After an error, the old settings stay in use: a new certificate must not
    /// take a node out of its cluster. Returns the names of the `peers` that a forced reload cuts off, and what
    /// the reload means for the open connections.
    pub(crate) fn reload(
        &self,
        cause: ReloadCause,
        peers: &[(String, Trust)],
    ) -> Result<(Vec<String>, Credentials), TlsError> {
        let Source::Files(files) = &self.tls.source else { return Err(TlsError::NotReloadable) };
        let new =
            checked(files.load(self.tls.server_auth_only, now(), &self.peer_authorities)?, self.tls_name.as_deref())?;

        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let (Some(old), Some(own)) = (&current.own, &new.own) else { return Err(TlsError::NotReloadable) };
        let lost = peers.iter().filter(|(_, peer)| old.trust.would_lose(&own.trust, peer));
        let members: Vec<String> = lost.map(|(name, _)| name.clone()).collect();
        if cause != ReloadCause::Forced && !members.is_empty() {
            return Err(TlsError::CutsOff { members });
        }

        self.compare(old, own, files, cause)?;
        let keeps_authorities = old.authorities.roots.iter().all(|it| own.authorities.roots.contains(it));
        *current = new;
        self.removals.add(u64::from(!keeps_authorities));
        Ok((members, if keeps_authorities { Credentials::Renewed } else { Credentials::Withdrawn }))
    }

    /// Lets both sides of a connection of this endpoint write at any time, and returns the peer's certificates.
    pub(crate) fn adopt(&self, stream: &mut Stream) -> Option<PeerChain> {
        let stream: &mut dyn Any = &mut **stream;
        let stream = stream.downcast_mut::<TlsStream<Coalescing<Stream>>>()?;
        stream.get_mut().0.stop();
        PeerChain::of(stream)
    }

    /// Returns whether one of the current CAs has issued `chain`. That costs a verification only after a CA was removed.
    pub(crate) fn still_trusts(&self, chain: &mut PeerChain) -> bool {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        let removals = self.removals.get();
        let Some(own) = current.own.as_ref().filter(|_| chain.removals_seen != removals) else { return true };
        let (roots, client) = (Arc::clone(&own.authorities), Arc::clone(&current.configs.client));
        drop(current);

        let is_trusted = chain.is_issued_by(&roots, client.crypto_provider(), now());
        if is_trusted {
            chain.removals_seen = removals;
        }
        is_trusted
    }

    pub(crate) fn is_watched(&self) -> bool {
        self.tls.is_watched
    }

    /// Reads the files, and returns their stamp if they are not the ones in use.
    pub(crate) fn changed_stamp(&self) -> Option<u64> {
        let Source::Files(files) = &self.tls.source else { return None };
        let in_use = self.current.read().unwrap_or_else(PoisonError::into_inner).stamp?;
        files.stamp().filter(|stamp| *stamp != in_use)
    }

    /// The ids of the CAs in use. `None` if the user supplied the configurations.
    pub(crate) fn trust(&self) -> Option<Trust> {
        Some(self.current.read().unwrap_or_else(PoisonError::into_inner).own.as_ref()?.trust.clone())
    }

    /// Returns the ids of the trusted CAs, or none if they are unknown.
    pub(crate) fn trusted_ids(&self) -> Vec<String> {
        self.trust().iter().flat_map(Trust::trusted).map(|id| format!("{id:08x}")).collect()
    }

    pub(crate) fn expiry_warning(&self) -> Option<String> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).expiry_warning()
    }

    /// Rejects a new certificate that peers would probably refuse although they accept the old one.
    fn compare(
        &self,
        old: &OwnCertificate,
        new: &OwnCertificate,
        files: &PemFiles,
        cause: ReloadCause,
    ) -> Result<(), TlsError> {
        // A node that tries again by itself can wait until the certificate is valid.
        let soon = if cause == ReloadCause::Changed { now() } else { now() + CLOCK_SKEW };
        if new.begin > soon && old.begin <= soon {
            return Err(TlsError::CertificateNotYetValid { path: files.certificates.clone(), begin: new.begin });
        }

        let Some(error) = doubtful(new, files) else { return Ok(()) };
        // If no peer has named its CAs, accept the new certificate only if the old one was untrusted here too.
        let is_taken = || self.peer_authorities.accepts(&new.issuers).unwrap_or(old.doubt.is_some());
        if old.certificate == new.certificate || is_taken() {
            warn!("{error}");
            return Ok(());
        }
        Err(error)
    }

    /// When the first of the node's certificates expires.
    pub(crate) fn certificate_expiry(&self) -> Option<SystemTime> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).first_to_expire.as_ref().map(|it| it.validity[1])
    }

    /// Returns whether peers that dial this node need no certificate.
    pub(crate) fn accepts_anybody(&self) -> bool {
        self.tls.server_auth_only
    }

    /// Returns the numbers of full and of resumed handshakes.
    pub(crate) fn handshakes(&self) -> [u64; 2] {
        [self.full_handshakes.get(), self.resumed_handshakes.get()]
    }

    /// Performs the TLS handshake with the peer that was dialled at `to`. The peer's certificate must contain
    /// `tls_name`, if given. The error may include the stream, which must stay open for the peer to read the alert.
    pub(crate) async fn connect<S>(
        &self,
        stream: S,
        to: &Address,
        tls_name: Option<&str>,
    ) -> Result<Established, (Failure, Option<Stream>)>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let name = self.expected_name(to, tls_name).map_err(|refusal| (Failure::Tls(refusal), None))?;
        let began = now();
        let connector = TlsConnector::from(self.configs(began).to_dial(to));
        match connector.connect(name, Coalescing::new(stream)).into_fallible().await {
            Ok(stream) => self.proved(TlsStream::Client(stream), began),
            Err((error, stream)) => {
                // A dialled peer should speak TLS, so even a close without an alert counts as a refusal.
                let refusal = Refusal::within(&error).unwrap_or(Refusal::Ended(error));
                Err((as_http(stream.start()).unwrap_or(Failure::Tls(refusal)), Some(Box::new(stream))))
            }
        }
    }

    /// Performs the TLS handshake on an accepted connection. The error includes the stream, which must stay open for
    /// the peer to read the alert.
    pub(crate) async fn accept<S>(&self, stream: S) -> Result<Established, (Failure, Option<Stream>)>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let began = now();
        let acceptor = TlsAcceptor::from(self.configs(began).server);
        match acceptor.accept(Coalescing::new(stream)).into_fallible().await {
            Ok(mut stream) => {
                let (connection, session) = stream.get_mut();
                // In TLS 1.3, only the session ticket is still buffered, and it can go out with the first reply.
                if session.protocol_version() == Some(ProtocolVersion::TLSv1_3) {
                    connection.wait_for_more();
                }
                self.proved(TlsStream::Server(stream), began)
            }
            Err((error, stream)) => {
                Err((as_http(stream.start()).unwrap_or_else(|| error.into()), Some(Box::new(stream))))
            }
        }
    }

    /// Returns the configurations for a new connection. Discards all sessions first if they may no longer be resumed.
    pub(super) fn configs(&self, now: SystemTime) -> Configs {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        if current.sessions.is_none_or(|window| window.contains(now)) {
            return current.configs.clone();
        }
        drop(current);
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        current.configs = current.configs.without_sessions();
        current.sessions = Some(ResumptionWindow::default());
        current.configs.clone()
    }

    /// The name that the dialled node's certificate must contain.
    fn expected_name(&self, to: &Address, tls_name: Option<&str>) -> Result<ServerName<'static>, Refusal> {
        let name = match (tls_name, &self.default_server_name) {
            (Some(tls_name), _) => tls_name,
            (None, Some(default)) => return Ok(default.clone()),
            (None, None) => match to.to_socket_addr() {
                Some(address) => return Ok(address.ip().into()),
                None => to.srv_name().map_or(to.host(), domain_of),
            },
        };
        ServerName::try_from(name.to_owned()).map_err(|_| Refusal::BadName(name.to_owned()))
    }

    fn proved<S>(&self, stream: TlsStream<S>, began: SystemTime) -> Result<Established, (Failure, Option<Stream>)>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        match self.identity(stream.get_ref().1, began) {
            Ok((identity, valid_for)) => Ok(Established { stream: Box::new(stream), identity, valid_for }),
            Err(refusal) => Err((Failure::Tls(refusal), Some(Box::new(stream)))),
        }
    }

    /// Returns the peer's identity, and the validity that its certificates had left when the handshake `began`: the peer
    /// may have drawn that out beyond their end. A resumed session reports the certificates of its original handshake.
    fn identity(&self, session: &CommonState, began: SystemTime) -> Result<(PeerIdentity, Option<Duration>), Refusal> {
        let certificates = session.peer_certificates().unwrap_or_default();
        let unreadable = |error: Error| Refusal::UnreadableCertificate(error.to_string());
        let validities = certificates.iter().map(validity_of).collect::<Result<Vec<_>, _>>().map_err(unreadable)?;

        if session.handshake_kind() == Some(HandshakeKind::Resumed) {
            self.resumed_handshakes.increment();
        } else {
            self.full_handshakes.increment();
            self.limit_sessions(&validities, began);
        }

        let Some(certificate) = certificates.first() else {
            return if self.tls.server_auth_only {
                Ok((PeerIdentity::Anonymous, None))
            } else {
                Err(Refusal::NoCertificate)
            };
        };

        let names = Arc::new(names_of(certificate).map_err(unreadable)?);
        let identity = if self.tls.server_auth_only {
            PeerIdentity::OptionalCertificate(names)
        } else {
            PeerIdentity::RequiredCertificate(names)
        };
        Ok((identity, time_left(&validities, began)))
    }

    /// Narrows the period in which sessions may be resumed to fit certificates with these validities.
    fn limit_sessions(&self, validities: &[[SystemTime; 2]], began: SystemTime) {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(window) = &mut current.sessions {
            for validity in validities {
                *window = window.within(*validity, began);
            }
        }
    }
}

/// Rejects this node's own certificate if it lacks the node's name.
fn checked(loaded: Loaded, tls_name: Option<&str>) -> Result<Current, TlsError> {
    let Loaded { configs, names, first_to_expire, own, stamp } = loaded;
    if let Some(tls_name) = tls_name.filter(|tls_name| !names.is_valid_for(tls_name)) {
        return Err(TlsError::TlsNameMismatch { tls_name: tls_name.into(), held: names });
    }
    Ok(Current { configs, first_to_expire, stamp, own: Some(own), sessions: Some(ResumptionWindow::default()) })
}

/// Returns the error for a certificate that peers would reject if they trust the same CAs as this node.
fn doubtful(own: &OwnCertificate, files: &PemFiles) -> Option<TlsError> {
    let certificates = files.certificates.clone();
    let authorities = files.authorities.clone();
    let reason = own.doubt.clone()?;
    Some(TlsError::UntrustedCertificate { certificates, authorities, reason })
}

#[allow(clippy::disallowed_methods, reason = "rustls checks certificates by the system's clock, too")]
pub(super) fn now() -> SystemTime {
    SystemTime::now()
}

/// Returns the time until the first of these validity periods ends. Ignores a certificate that expired well before
/// `now`, because the handshake cannot have needed it. One that has only just expired counts, because verification uses
/// whole seconds.
pub(super) fn time_left(validities: &[[SystemTime; 2]], now: SystemTime) -> Option<Duration> {
    let ends = validities.iter().map(|[_, end]| *end).filter(|end| *end + EXPIRY_MARGIN > now);
    ends.min().map(|end| end.duration_since(now).unwrap_or_default())
}

/// Returns the predicate of a warning if a certificate that is valid from `begin` to `end` is not valid yet, has expired, or expires
/// soon.
fn warning(begin: SystemTime, end: SystemTime, now: SystemTime) -> Option<String> {
    const MAX_NOTICE: Duration = Duration::from_secs(30 * 86_400);
    if now < begin {
        return Some("is not valid yet, so peers reject it".to_string());
    }

    let Ok(left) = end.duration_since(now) else {
        return Some("has expired, so peers reject it".to_string());
    };
    if left >= MAX_NOTICE.min(end.duration_since(begin).unwrap_or_default() / 10) {
        return None;
    }

    Some(match left.as_secs() / 3_600 {
        0 => "expires in less than an hour".to_string(),
        hours => format!("expires in {} days and {} hours", hours / 24, hours % 24),
    })
}

fn server_name(field: &'static str, name: &str) -> Result<ServerName<'static>, TlsError> {
    ServerName::try_from(name.to_owned()).map_err(|_| TlsError::InvalidName { field, name: name.to_owned() })
}

/// Returns the failure for a peer whose first bytes are HTTP, so that a scraper does not pass for a node without TLS.
fn as_http(start: &[u8]) -> Option<Failure> {
    // Of the protocols that a link recognises, only HTTP begins with a capital letter.
    start.first().filter(|first| first.is_ascii_uppercase())?;
    let mut link = Link::accepted(0);
    link.receive(start);
    link.poll_packet().err().filter(|error| matches!(error, LinkError::Foreign(_))).map(Failure::Link)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handshake_validity_ends_at_the_earliest_certificate_expiry() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let left = |ends: &[u64]| time_left(&ends.iter().map(|end| [at(0), at(*end)]).collect::<Vec<_>>(), at(1_000));
        assert_eq!(left(&[]), None);
        assert_eq!(left(&[3_000, 1_200, 500]), Some(Duration::from_secs(200)));
        assert_eq!(left(&[999, 3_000]), Some(Duration::ZERO));
    }

    #[test]
    fn certificate_near_expiry_causes_a_warning() {
        const DAY: Duration = Duration::from_secs(86_400);
        let begin = SystemTime::UNIX_EPOCH + 10_000 * DAY;
        let at = |lifetime: Duration, age: Duration| warning(begin, begin + lifetime, begin + age).unwrap_or_default();
        assert!(warning(begin, begin + DAY, begin - DAY).is_some_and(|text| text.contains("not valid yet")));
        assert!(at(90 * DAY, 91 * DAY).contains("has expired"));
        assert!(at(90 * DAY, 82 * DAY).contains("in 8 days and 0 hours"));
        assert_eq!(at(90 * DAY, 80 * DAY), "");
        // The warning period scales with the lifetime of a short-lived certificate, and is capped for a long-lived one.
        assert_eq!(at(DAY, DAY / 2), "");
        assert!(at(DAY, DAY - DAY / 24).contains("in 0 days and 1 hours"));
        assert_eq!(at(3_650 * DAY, 3_600 * DAY), "");
        assert!(at(3_650 * DAY, 3_621 * DAY).contains("in 29 days"));
    }
}
