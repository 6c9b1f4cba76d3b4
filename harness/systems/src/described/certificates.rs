//! The authority that signs the certificates of nodes and clients. Its own key never leaves the memory.
//!
//! A run can mask only the secrets that exist before it starts, and each secret slows the masking down. So all runs of
//! a process use the same keys.

use parking_lot::Mutex;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::KeyUsagePurpose::{DigitalSignature, KeyCertSign};
use rcgen::{BasicConstraints, CertificateParams, DnType, Error, IsCa, Issuer, KeyPair};
use records::values::secrets::{Secret, Secrets};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

pub(super) struct Authority {
    /// The authority's own certificate, as PEM.
    pub(super) certificate: String,
    issuer: Issuer<'static, KeyPair>,
    /// The keys, by their owners.
    keys: Mutex<BTreeMap<String, Arc<KeyPair>>>,
}

impl Authority {
    /// Returns the authority of this process.
    pub(super) fn get() -> Result<&'static Self, String> {
        static AUTHORITY: LazyLock<Result<Authority, Error>> = LazyLock::new(Authority::new);
        AUTHORITY.as_ref().map_err(|error| format!("cannot make a certificate authority: {error}"))
    }

    fn new() -> Result<Self, Error> {
        let key = new_key()?;
        let mut params = params("harness test authority", Vec::new())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages.push(KeyCertSign);
        let certificate = params.self_signed(&key)?.pem();
        Ok(Self { certificate, issuer: Issuer::new(params, key), keys: Mutex::default() })
    }

    /// Returns the key of a node or of the clients. A new key becomes a secret of this process.
    pub(super) fn key(&self, owner: &str) -> Result<Arc<KeyPair>, String> {
        let mut keys = self.keys.lock();
        if let Some(key) = keys.get(owner) {
            return Ok(Arc::clone(key));
        }
        let key = new_key().map_err(|error| format!("cannot make a key: {error}"))?;
        let text = key.serialize_pem();
        // Each line between the `-----BEGIN` and `-----END` lines is masked by itself.
        let lines = text.lines().filter(|line| !line.starts_with('-'));
        let secret = |line: &str| Secret::new("private_key", line);
        Secrets::new(lines.map(secret).collect()).make_known();
        Ok(Arc::clone(keys.entry(owner.to_owned()).or_insert(Arc::new(key))))
    }

    /// Returns a certificate with a common name, for these host names and addresses, as PEM.
    pub(super) fn sign(
        &self,
        key: &KeyPair,
        name: &str,
        hosts: Vec<String>,
    ) -> Result<String, String> {
        let failed = |error| format!("cannot make the certificate of {name}: {error}");
        let mut params = params(name, hosts).map_err(failed)?;
        // A node is also a client of its peers.
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        // Strict verifiers, such as that of Python 3.13, demand the key identifiers that these two add.
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &self.issuer).map_err(failed)?.pem())
    }
}

/// Returns a key of the curve that most servers support. The default of the library is another, slower one.
fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

fn params(name: &str, hosts: Vec<String>) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.key_usages = vec![DigitalSignature];
    // No clock fault leaves these years, nor does the fixed date of an exact run.
    params.not_before = rcgen::date_time_ymd(2000, 1, 1);
    params.not_after = rcgen::date_time_ymd(2100, 1, 1);
    Ok(params)
}
