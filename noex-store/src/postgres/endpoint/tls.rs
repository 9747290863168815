//! `Tls`: libpq's keywords for TLS, and the files that they name.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use noex_core::report;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, SupportedProtocolVersion};
use tokio_postgres::Config;
use tokio_postgres::config::{SslMode, SslNegotiation};

use super::verifier::{Check, Roots, Verifier};
use crate::postgres::libpq::{self, Keywords};

/// The value of `sslrootcert` for the authorities of the operating system.
const SYSTEM: &str = "system";

/// The default is `sslmode=disable`.
#[derive(Default)]
pub(crate) struct Tls {
    mode: Mode,
    keywords: Keywords,
    versions: Vec<&'static SupportedProtocolVersion>,
    /// Whether the user has a file of trusted authorities, named or in `~/.postgresql`.
    has_root_file: bool,
}

/// One way to log in.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Attempt {
    Plain,
    Encrypted,
}

#[derive(Clone, Copy, Default, PartialEq, PartialOrd)]
enum Mode {
    #[default]
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Tls {
    pub(crate) fn new(keywords: &Keywords) -> Result<Self, String> {
        let modes = [
            ("disable", Mode::Disable),
            ("allow", Mode::Allow),
            ("prefer", Mode::Prefer),
            ("require", Mode::Require),
            ("verify-ca", Mode::VerifyCa),
            ("verify-full", Mode::VerifyFull),
        ];
        let mode = match (
            keywords.choice("sslmode", &modes)?,
            keywords.get("sslrootcert"),
        ) {
            (Some(mode @ (Mode::Disable | Mode::VerifyFull)), _) => mode,
            (Some(_), Some(SYSTEM)) => {
                return Err("sslrootcert=system needs sslmode=verify-full".into());
            }
            (Some(mode), _) => mode,
            (None, Some(_)) => Mode::VerifyFull,
            (None, None) => Mode::Prefer,
        };

        keywords.allow_only("sslcertmode", &["disable", "allow"])?;
        keywords.allow_only("sslnegotiation", &["postgres", "direct"])?;
        let mut tls = Self {
            mode,
            keywords: keywords.clone(),
            versions: versions(keywords)?,
            has_root_file: false,
        };
        tls.has_root_file = tls.root_file().is_some();
        if tls.is("sslnegotiation", "direct") && matches!(mode, Mode::Allow | Mode::Prefer) {
            return Err("sslnegotiation=direct needs sslmode=require or stronger".into());
        }
        Ok(tls)
    }

    /// Fails if TLS is required and its files can't be used now, or if `sslrootcert` is missing.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.mode < Mode::Require && !self.is_missing("sslrootcert") {
            return Ok(());
        }
        self.load().map(drop)
    }

    /// Returns the ways to log in, in their order.
    pub(crate) const fn attempts(&self) -> &'static [Attempt] {
        match self.mode {
            Mode::Disable => &[Attempt::Plain],
            Mode::Allow => &[Attempt::Plain, Attempt::Encrypted],
            // A certificate that the user's authorities reject must not lead to plain text.
            Mode::Prefer if !self.has_root_file => &[Attempt::Encrypted, Attempt::Plain],
            Mode::Prefer | Mode::Require | Mode::VerifyCa | Mode::VerifyFull => {
                &[Attempt::Encrypted]
            }
        }
    }

    pub(crate) fn configure(&self, config: &mut Config, attempt: Attempt) {
        config.ssl_mode(match attempt {
            Attempt::Plain => SslMode::Disable,
            Attempt::Encrypted if self.mode == Mode::Prefer => SslMode::Prefer,
            Attempt::Encrypted => SslMode::Require,
        });
        if self.is("sslnegotiation", "direct") {
            config.ssl_negotiation(SslNegotiation::Direct);
        }
    }

    /// Reads the files for one handshake, so that they can be replaced while the node runs.
    pub(crate) fn load(&self) -> Result<ClientConfig, String> {
        #[expect(
            deprecated,
            reason = "ring has no post-quantum algorithms, but the cluster already builds it"
        )]
        let provider = Arc::new(ring::default_provider());
        let verifier = Verifier {
            check: self.server_check()?,
            algorithms: provider.signature_verification_algorithms,
        };

        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.versions)
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match self.identity(&provider)? {
            Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
            None => builder.with_no_client_auth(),
        };

        config.alpn_protocols = vec![b"postgresql".into()];
        config.enable_sni = self
            .keywords
            .get("sslsni")
            .is_none_or(|value| value.starts_with('1'));
        Ok(config)
    }

    /// Returns what to do if `error` means that the server's certificate has no trusted issuer.
    pub(crate) fn advice(&self, error: &CertificateError) -> Option<String> {
        let is_unknown = *error == CertificateError::UnknownIssuer;
        // Public authorities don't issue the forms that rustls refuses, such as X.509 version 1.
        let is_private =
            self.mode == Mode::VerifyFull && matches!(error, CertificateError::Other(_));
        match self.root_file() {
            Some(file) if is_unknown => Some(format!(
                "no authority in {} has signed the database's certificate; add the right one",
                file.display()
            )),
            None if is_unknown || is_private => Some(
                "no authority of the operating system has signed the database's certificate; set \
                 sslrootcert to the file of its authority, or, for a public one, install the \
                 package ca-certificates"
                    .into(),
            ),
            Some(_) | None => None,
        }
    }

    /// Returns the file with the trusted authorities, if there is one.
    fn root_file(&self) -> Option<PathBuf> {
        let named = self.keywords.get("sslrootcert");
        let file = self.path("sslrootcert", "root.crt");
        // Unlike in libpq, a named file that is missing never turns the check off.
        let is_required = named.is_some() && self.mode != Mode::Disable;
        match file {
            Some(file) if named != Some(SYSTEM) && (is_required || file.exists()) => Some(file),
            Some(_) | None => None,
        }
    }

    fn server_check(&self) -> Result<Check, String> {
        let roots = match (self.root_file(), self.mode) {
            (Some(file), _) => Roots::File(
                certificates(&file).map_err(|error| format!("sslrootcert={file:?}: {error}"))?,
            ),
            (None, Mode::VerifyFull) => {
                Roots::System(rustls_native_certs::load_native_certs().certs)
            }
            (None, Mode::VerifyCa) => {
                return Err(
                    "sslmode=verify-ca needs sslrootcert, or ~/.postgresql/root.crt".into(),
                );
            }
            (None, Mode::Disable | Mode::Allow | Mode::Prefer | Mode::Require) => {
                return Ok(Check::Nothing);
            }
        };

        self.keywords.allow_only("sslcrldir", &[])?;
        if let Some(list) = self.path("sslcrl", "root.crl")
            && list.exists()
        {
            return Err(format!(
                "sslcrl={list:?}: revocation lists are not supported"
            ));
        }

        if self.mode == Mode::VerifyFull {
            Ok(Check::IssuerAndName(roots))
        } else {
            Ok(Check::Issuer(roots))
        }
    }

    /// Returns the client certificate and its key. As in libpq, a missing certificate is no error.
    fn identity(&self, provider: &CryptoProvider) -> Result<Option<CertifiedKey>, String> {
        let Some(file) = self.path("sslcert", "postgresql.crt") else {
            return Ok(None);
        };
        if !file.exists() || self.is("sslcertmode", "disable") {
            return Ok(None);
        }
        let chain = certificates(&file).map_err(|error| format!("sslcert={file:?}: {error}"))?;
        let file = self
            .path("sslkey", "postgresql.key")
            .ok_or("sslcert needs sslkey")?;
        let key = private_key(&file)
            .and_then(|key| Ok(provider.key_provider.load_private_key(key)?))
            .map_err(|error| format!("sslkey={file:?}: {error}"))?;
        // `CertifiedKey::from_der` would refuse a certificate of X.509 version 1.
        Ok(Some(CertifiedKey::new(chain, key)))
    }

    /// Returns the path that `keyword` has, or else that of `default` in `~/.postgresql`.
    fn path(&self, keyword: &str, default: &str) -> Option<PathBuf> {
        match self.keywords.get(keyword) {
            Some(named) => Some(named.into()),
            None => libpq::tls_file(default),
        }
    }

    fn is(&self, keyword: &str, value: &str) -> bool {
        self.keywords
            .get(keyword)
            .is_some_and(|given| given.eq_ignore_ascii_case(value))
    }

    fn is_missing(&self, keyword: &str) -> bool {
        self.mode != Mode::Disable
            && self
                .keywords
                .get(keyword)
                .is_some_and(|path| !Path::new(path).exists())
    }
}

impl Attempt {
    /// Logs that this attempt has succeeded, if a safer one has failed before it with `errors`.
    pub(crate) fn warn_after(self, errors: &[String], host: &str) {
        if self == Self::Plain && !errors.is_empty() {
            report!(
                warn,
                EventKind::UnsafeSetting,
                ?host,
                ?errors,
                "the login with TLS failed: connected to the database without encryption; \
                 sslmode=require forbids that"
            );
        }
    }
}

fn versions(keywords: &Keywords) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    let names = [("TLSv1", 0), ("TLSv1.1", 1), ("TLSv1.2", 2), ("TLSv1.3", 3)];
    let min = keywords.choice("ssl_min_protocol_version", &names)?;
    let max = keywords.choice("ssl_max_protocol_version", &names)?;
    let allowed = min.unwrap_or(2)..=max.unwrap_or(3);
    let mut versions = Vec::new();
    for (minor, version) in [(2, &TLS12), (3, &TLS13)] {
        if allowed.contains(&minor) {
            versions.push(version);
        }
    }
    if versions.is_empty() {
        return Err(
            "ssl_min_protocol_version and ssl_max_protocol_version must allow TLSv1.2 or \
                    TLSv1.3"
                .into(),
        );
    }
    Ok(versions)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Box<dyn Error>> {
    let text = libpq::read(path)?;
    let found = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>();
    // The error of the parser can quote a line, and the file can contain a key too.
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_) | Err(_) => Err("no certificates found".into()),
    }
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Box<dyn Error>> {
    libpq::check_private(path, 0o040)?;
    let bytes = libpq::read(path)?;
    if String::from_utf8_lossy(&bytes).contains("ENCRYPTED") {
        return Err("the key is encrypted, and sslpassword is not supported".into());
    }
    let key = PrivateKeyDer::from_pem_slice(&bytes)
        .ok()
        .or_else(|| PrivateKeyDer::try_from(bytes).ok());
    Ok(key.ok_or("no private key found")?)
}
