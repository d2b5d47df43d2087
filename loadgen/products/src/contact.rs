//! What a client must know of a cluster.

use std::fmt;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;

use qlab_system::Options;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};

/// The key among [`Contact::options`] that holds the number of Valkey's database.
pub const DATABASE: &str = "database";

/// The schemes of URLs, and whether they mean TLS.
const SCHEMES: [(&str, bool); 8] = [
    ("http", false),
    ("https", true),
    ("tcp", false),
    ("tls", true),
    ("redis", false),
    ("rediss", true),
    ("valkey", false),
    ("valkeys", true),
];

/// What a client must know of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Contact {
    /// Name of the system.
    pub system: String,
    /// Its options.
    pub options: Options,
    /// The members that serve clients.
    pub endpoints: Vec<Endpoint>,
    /// The endpoint that all connections try first; `None` if they are distributed.
    pub nearest: Option<usize>,
    /// Every key begins with this.
    pub prefix: String,
    /// Certificates and password.
    pub access: Access,
    /// Whether the cluster holds one grow-only set instead of keys.
    pub is_set: bool,
}

impl Contact {
    /// The key with its prefix.
    pub(crate) fn key(&self, key: &[u8]) -> Vec<u8> {
        [self.prefix.as_bytes(), key].concat()
    }
}

/// An address at which a member serves clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// A name or an IP address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// Whether the connection uses TLS.
    pub is_tls: bool,
}

impl Endpoint {
    /// Reads `SCHEME://HOST:PORT`. Without a scheme, `has_certificates` decides on TLS.
    pub fn parse(url: &str, default_port: u16, has_certificates: bool) -> Result<Self, String> {
        let wrong = |what: &str| format!("endpoint {url:?}: {what}");
        let (is_tls, rest) = match url.split_once("://") {
            None => (has_certificates, url),
            Some((scheme, rest)) => {
                let known = SCHEMES.iter().find(|(name, _)| name.eq_ignore_ascii_case(scheme));
                let names = || SCHEMES.map(|(name, _)| name).join(", ");
                (known.ok_or_else(|| wrong(&format!("choose one of the schemes {}", names())))?.1, rest)
            }
        };
        if has_certificates && !is_tls {
            return Err(wrong("its scheme means no TLS, but certificates are given: leave the scheme out"));
        }
        let rest = rest.trim_end_matches('/');
        if rest.contains('/') {
            return Err(wrong("leave out the part after the port; --key-prefix says where keys are written"));
        }
        let (host, port) = match rest.rsplit_once(':').filter(|_| !rest.ends_with(']')) {
            None => (rest, default_port),
            Some((host, port)) => {
                let port = port.parse().ok().filter(|port| *port > 0);
                (host, port.ok_or_else(|| wrong("its port is not a number from 1 to 65535"))?)
            }
        };
        let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_name =
            !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        if !is_name && in_brackets.is_none_or(|address| address.parse::<Ipv6Addr>().is_err()) {
            return Err(wrong("write HOST:PORT, with an IPv6 address in brackets"));
        }
        Ok(Self { host: in_brackets.unwrap_or(host).to_owned(), port, is_tls })
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self { host: address.ip().to_string(), port: address.port(), is_tls: false }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// What a client trusts, and how it proves who it is. Certificates and keys are the texts of PEM files.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// The authorities of the servers' certificates; `None` for those of the operating system.
    pub authorities: Option<String>,
    /// The client's certificates and its secret key.
    pub identity: Option<(String, String)>,
    /// The name of a user.
    pub user: Option<String>,
    /// The password.
    pub password: Option<String>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("user", &self.user).finish_non_exhaustive()
    }
}

impl Access {
    /// The configuration of TLS. The error names the flag whose file is wrong.
    pub fn tls(&self) -> Result<ClientConfig, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &self.authorities {
            Some(pem) => certificates(pem, "--cacert")?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let Some((chain, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes())
            .map_err(|_| "the file of --key has no secret key in PEM, or only an encrypted one")?;
        builder
            .with_client_auth_cert(certificates(chain, "--cert")?, key)
            .map_err(|error| format!("the files of --cert and --key do not make a pair: {error}"))
    }
}

fn certificates(pem: &str, flag: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    all.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("the file of {flag} has no certificate in PEM"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_read_as_the_tools_of_the_products_write_them() {
        for (url, has_certificates, expected) in [
            ("https://a.example:1/", false, ("a.example:1", true)),
            ("redis://10.0.0.1", false, ("10.0.0.1:9", false)),
            ("a:1", true, ("a:1", true)),
            ("[::1]:1", false, ("[::1]:1", false)),
            ("[::1]", false, ("[::1]:9", false)),
        ] {
            let endpoint = Endpoint::parse(url, 9, has_certificates).unwrap();
            assert_eq!((&endpoint.to_string()[..], endpoint.is_tls), expected);
        }
    }

    #[test]
    fn wrong_endpoints_are_refused_with_the_reason() {
        for (url, reason) in [
            ("ftp://a", "schemes"),
            ("http://a", "no TLS"),
            ("a:b", "port"),
            ("a:1/app", "--key-prefix"),
            ("::1:5", "brackets"),
            ("", "HOST:PORT"),
        ] {
            let refusal = Endpoint::parse(url, 9, true).unwrap_err();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }

    #[test]
    fn a_password_is_not_printed() {
        let access = Access { password: Some("hidden".into()), ..Access::default() };
        assert!(!format!("{access:?}").contains("hidden"));
    }
}
