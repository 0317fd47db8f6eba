//! Generates test certificates and the PEM files that nodes load them from.

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::process;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::SystemTime;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use tidings_driver::Tls;

/// A certificate authority.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

/// A certificate and its key, as PEM.
pub struct Identity {
    /// The certificate.
    pub certificate: String,
    /// Its private key.
    pub key: String,
}

impl Authority {
    /// Creates an authority with a fresh key.
    ///
    /// # Panics
    ///
    /// Panics if the key cannot be generated.
    #[must_use]
    pub fn new(name: &str) -> Authority {
        Authority::with_key(name, new_key())
    }

    /// Creates an authority with this key.
    ///
    /// # Panics
    ///
    /// Panics if the key cannot sign.
    #[must_use]
    pub fn with_key(name: &str, key: KeyPair) -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.distinguished_name.push(DnType::CommonName, name);
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Authority { issuer: Issuer::new(params, key), pem }
    }

    /// Returns the authority's own certificate as PEM.
    #[must_use]
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Issues a certificate for these DNS names and IP addresses.
    ///
    /// # Panics
    ///
    /// Panics if a name is not valid in a certificate.
    #[must_use]
    pub fn certify(&self, names: &[&str]) -> Identity {
        self.sign(params(names))
    }

    /// Issues a certificate that expired at the end of 2020.
    ///
    /// # Panics
    ///
    /// Panics if a name is not valid in a certificate.
    #[must_use]
    pub fn certify_until_2020(&self, names: &[&str]) -> Identity {
        let mut params = params(names);
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2020, 12, 31);
        self.sign(params)
    }

    /// Issues a certificate that expires at `end`.
    pub(crate) fn certify_until(&self, names: &[&str], end: SystemTime) -> Identity {
        let mut params = params(names);
        params.not_after = end.into();
        self.sign(params)
    }

    /// Issues a certificate that is valid from `begin` to `end`.
    ///
    /// # Panics
    ///
    /// Panics if a name is not valid in a certificate.
    #[must_use]
    pub fn certify_between(&self, names: &[&str], begin: SystemTime, end: SystemTime) -> Identity {
        let mut params = params(names);
        params.not_before = begin.into();
        params.not_after = end.into();
        self.sign(params)
    }

    /// Like [`certify`](Authority::certify), for this key.
    #[must_use]
    pub fn certify_key(&self, names: &[&str], key: &KeyPair) -> Identity {
        self.sign_key(params(names), key)
    }

    fn sign(&self, params: CertificateParams) -> Identity {
        self.sign_key(params, &new_key())
    }

    fn sign_key(&self, params: CertificateParams, key: &KeyPair) -> Identity {
        let certificate = params.signed_by(key, &self.issuer).expect("a certificate").pem();
        Identity { certificate, key: key.serialize_pem() }
    }
}

fn params(names: &[&str]) -> CertificateParams {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut params = CertificateParams::new(names).expect("names that are valid in a certificate");
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // A node is both TLS client and TLS server.
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    params
}

/// A temporary folder with a node's certificate, key and trusted authorities. Deleted on drop.
#[derive(Debug)]
pub struct Files {
    folder: PathBuf,
}

impl Files {
    /// Writes the files of a node that trusts `authorities`.
    ///
    /// # Panics
    ///
    /// Panics if the files cannot be written.
    #[must_use]
    pub fn new(identity: &Identity, authorities: &[&Authority]) -> Files {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let folder = std::env::temp_dir().join(format!("tidings-certificates-{}-{count}", process::id()));
        fs::create_dir_all(&folder).expect("a folder for certificates");
        let files = Files { folder };
        files.certify(identity);
        files.trust(authorities);
        files
    }

    /// Replaces the certificate and its key.
    pub fn certify(&self, identity: &Identity) {
        self.write("certificates.pem", &identity.certificate);
        self.write("key.pem", &identity.key);
    }

    /// Replaces the authorities.
    pub fn trust(&self, authorities: &[&Authority]) {
        let pem: Vec<&str> = authorities.iter().map(|authority| authority.pem()).collect();
        self.write("authorities.pem", &pem.concat());
    }

    /// Writes one of the files, for its owner only.
    pub fn write(&self, name: &str, text: &str) {
        let mut options = fs::OpenOptions::new();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let file = options.write(true).create(true).truncate(true).open(self.path(name));
        file.and_then(|mut file| file.write_all(text.as_bytes())).expect("a file for certificates");
    }

    /// Returns the path of `certificates.pem`, `key.pem` or `authorities.pem`.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Returns TLS settings that load these files, for a node's builder.
    pub fn tls(&self) -> Tls {
        Tls::from_pem_files(self.path("certificates.pem"), self.path("key.pem"), self.path("authorities.pem"))
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Names the curve, because rcgen's default varies, and benchmarks depend on the cost of a signature.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key")
}
