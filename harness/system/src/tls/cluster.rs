//! The certificate authority of a deployed cluster.
//!
//! Only that cluster trusts it. Its key is on the cluster's hosts, so every operator with SSH can issue certificates:
//! for nodes that join, for applications, and for the command that is running.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use rcgen::{CertificateParams, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::authority::{OF_USER, authority, issue, issuer_among, of_node};

const NAME: &str = "Ordeal cluster authority";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const LIFETIME: Duration = DAY.saturating_mul(365);

/// A certificate is valid for this long before it was issued, because the clock of a host may be behind.
const BACKDATING: Duration = DAY.saturating_mul(30);

/// The certificates of a deployed cluster, in PEM.
#[derive(Clone)]
pub struct ClusterTrust {
    /// The authorities that its nodes trust.
    pub authorities: String,
    /// A certificate that they accept from a client.
    pub certificate: String,
    /// The key of that certificate.
    pub key: String,
    /// The key of the cluster's own authority. The clusters of release 0.1 have none.
    pub authority_key: Option<String>,
}

impl std::fmt::Debug for ClusterTrust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterTrust").finish_non_exhaustive()
    }
}

impl ClusterTrust {
    /// A new authority.
    pub fn generate() -> Result<Self> {
        Self::of_authority(&KeyPair::generate()?.serialize_pem())
    }

    /// Trusts only the authority with this key, and has a new certificate for a client.
    pub fn of_authority(authority_key: &str) -> Result<Self> {
        let key_pair = KeyPair::from_pem(authority_key)
            .context("the key of the cluster's authority is damaged")?;
        let authorities = authority(NAME).self_signed(&key_pair)?.pem();
        let issuer = Issuer::new(authority(NAME), key_pair);
        let (certificate, key) = issue(
            "ordeal-client",
            expiring(CertificateParams::default())?,
            &issuer,
        )?;
        Ok(Self {
            authorities,
            certificate,
            key,
            authority_key: Some(authority_key.to_owned()),
        })
    }

    /// Fails unless this user can issue certificates that the cluster trusts.
    pub fn check_issuer(&self) -> Result<()> {
        self.issuer().map(drop)
    }

    /// True if the nodes accept the certificates that test runs leave on other hosts.
    pub fn accepts_tests(&self) -> bool {
        self.each_authority().any(is_for_tests)
    }

    /// The same without the authorities of test runs.
    #[must_use]
    pub fn without_tests(&self) -> Self {
        Self {
            authorities: self
                .each_authority()
                .filter(|pem| !is_for_tests(pem))
                .collect(),
            ..self.clone()
        }
    }

    /// The contents of [`NODE_FILES`](super::authority::NODE_FILES) for a node with these names and addresses.
    pub(crate) fn issue_for_node(&self, node: &str, names: Vec<String>) -> Result<[String; 3]> {
        let (certificate, key) = issue(node, expiring(of_node(names)?)?, &self.issuer()?)?;
        Ok([self.authorities.clone(), certificate, key])
    }

    fn issuer(&self) -> Result<Issuer<'static, KeyPair>> {
        match &self.authority_key {
            Some(key) => Ok(Issuer::new(authority(NAME), KeyPair::from_pem(key)?)),
            None => issuer_among(&self.authorities),
        }
    }

    fn each_authority(&self) -> impl Iterator<Item = &str> {
        self.authorities
            .split_inclusive("-----END CERTIFICATE-----\n")
    }
}

fn is_for_tests(authority: &str) -> bool {
    let name = OF_USER.as_bytes();
    CertificateDer::from_pem_slice(authority.as_bytes())
        .is_ok_and(|der| der.windows(name.len()).any(|bytes| bytes == name))
}

fn expiring(mut params: CertificateParams) -> Result<CertificateParams> {
    let now = rcgen::date_time_ymd(1970, 1, 1) + SystemTime::UNIX_EPOCH.elapsed()?;
    params.not_before = now - BACKDATING;
    params.not_after = now + LIFETIME;
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::expiry;

    #[test]
    fn certificates_of_nodes_and_clients_expire_after_a_year() {
        let trust = ClusterTrust::generate().unwrap();
        let [_, of_node, _] = trust.issue_for_node("n1", vec!["n1".into()]).unwrap();
        for certificate in [&of_node, &trust.certificate] {
            let left = expiry(certificate)
                .unwrap()
                .duration_since(SystemTime::now())
                .unwrap();
            assert!(LIFETIME.abs_diff(left) < DAY, "{left:?}");
        }
        assert!(expiry(&trust.authorities).unwrap() > SystemTime::now() + 100 * LIFETIME);
        assert!(expiry(&trust.key).is_err());
    }

    #[test]
    fn only_the_authorities_of_tests_are_dropped() {
        let own = ClusterTrust::generate().unwrap();
        assert!(!own.accepts_tests());

        let of_tests = authority(OF_USER)
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap();
        let shared = ClusterTrust {
            authorities: of_tests.pem() + &own.authorities,
            ..own.clone()
        };
        assert!(shared.accepts_tests());
        assert_eq!(shared.without_tests().authorities, own.authorities);
    }
}
