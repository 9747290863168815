//! `TlsOptions`: the options `sslmode` and `sslrootcert` of libpq.

use std::error::Error;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;

#[derive(Default)]
pub(super) struct TlsOptions {
    pub(super) mode: Option<String>,
    /// The value of `sslrootcert`: the path of a PEM file, or `system` for the system's root
    /// certificates.
    pub(super) roots: Option<String>,
}

/// Which checks are applied to the server's certificate.
#[derive(Debug)]
enum Check {
    Nothing,
    Issuer(RootCertStore),
    IssuerAndName(RootCertStore),
}

#[derive(Debug)]
struct Verifier {
    check: Check,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TlsOptions {
    pub(super) fn build(&self) -> Result<(SslMode, MakeRustlsConnect), String> {
        let (mode, check) = self.parse()?;
        #[expect(
            deprecated,
            reason = "ring has no post-quantum algorithms, but the cluster already builds it"
        )]
        let provider = ring::default_provider();
        let algorithms = provider.signature_verification_algorithms;
        let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier { check, algorithms }))
            .with_no_client_auth();
        config.alpn_protocols = vec![b"postgresql".into()];
        Ok((mode, MakeRustlsConnect::new(config)))
    }

    fn parse(&self) -> Result<(SslMode, Check), String> {
        let load = |roots| load(roots).map_err(|error| format!("sslrootcert={roots}: {error}"));
        Ok(match (self.mode.as_deref(), self.roots.as_deref()) {
            (Some("disable"), _) => (SslMode::Disable, Check::Nothing),
            (None | Some("allow" | "prefer"), None) => (SslMode::Prefer, Check::Nothing),
            (Some("require"), None) => (SslMode::Require, Check::Nothing),
            (None | Some("verify-full"), roots) => (
                SslMode::Require,
                Check::IssuerAndName(load(roots.unwrap_or("system"))?),
            ),
            (Some("allow" | "prefer" | "require" | "verify-ca"), None | Some("system")) => {
                return Err(
                    "the system's certificates need sslmode=verify-full; for other modes, \
                            set sslrootcert to a file"
                        .into(),
                );
            }
            (Some("allow" | "prefer"), Some(file)) => (SslMode::Prefer, Check::Issuer(load(file)?)),
            (Some("require" | "verify-ca"), Some(file)) => {
                (SslMode::Require, Check::Issuer(load(file)?))
            }
            (Some(_), _) => {
                return Err(
                    "sslmode must be disable, prefer, require, verify-ca or verify-full".into(),
                );
            }
        })
    }
}

fn load(source: &str) -> Result<RootCertStore, Box<dyn Error>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match source {
        "system" => rustls_native_certs::load_native_certs().certs,
        file => CertificateDer::pem_file_iter(file)?.collect::<Result<_, _>>()?,
    });
    if roots.is_empty() {
        return Err("no certificates found".into());
    }
    Ok(roots)
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let (parsed, all) = (
            ParsedCertificate::try_from(certificate)?,
            self.algorithms.all,
        );
        if let Check::Issuer(roots) | Check::IssuerAndName(roots) = &self.check {
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all)?;
        }
        if let Check::IssuerAndName(_) = self.check {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
