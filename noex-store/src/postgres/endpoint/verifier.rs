//! `Verifier`: checks the certificate of the database server.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::certificate::Certificate;

#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) check: Check,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

/// Which checks are applied to the server's certificate.
#[derive(Debug)]
pub(super) enum Check {
    Nothing,
    Issuer(Roots),
    IssuerAndName(Roots),
}

#[derive(Debug)]
pub(super) enum Roots {
    /// Public authorities. Their certificates must follow the rules of the web.
    System(Vec<CertificateDer<'static>>),
    /// The operator's own authorities, which may also issue what [`Certificate`] accepts.
    File(Vec<CertificateDer<'static>>),
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (roots, name) = match &self.check {
            Check::Nothing => return Ok(ServerCertVerified::assertion()),
            Check::Issuer(roots) => (roots, None),
            Check::IssuerAndName(roots) => (roots, Some(name)),
        };

        let (Roots::System(trusted) | Roots::File(trusted)) = roots;
        let mut store = RootCertStore::empty();
        let all = self.algorithms.all;
        store.add_parsable_certificates(trusted.iter().cloned());
        let strict = ParsedCertificate::try_from(certificate).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &store, intermediates, now, all)?;
            match name {
                Some(name) => verify_server_name(&parsed, name),
                None => Ok(()),
            }
        });

        let lenient = || -> Result<(), Error> {
            let parsed = Certificate::parse(certificate)?;
            parsed.verify_chain(intermediates, trusted, now, all)?;
            if let Some(name) = name {
                parsed.verify_name(name)?;
            }
            Ok(())
        };

        match (strict, roots) {
            (strict @ Ok(()), _) | (strict, Roots::System(_)) => strict,
            // rustls objects to the form of the certificate, which is not the cause of a failure.
            (Err(Error::InvalidCertificate(CertificateError::Other(_))), Roots::File(_)) => {
                lenient()
            }
            (strict, Roots::File(_)) => lenient().or(strict),
        }
        .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return verify_tls12_signature(message, certificate, signature, &self.algorithms);
        }
        let mut mapping = self.algorithms.mapping.iter();
        let algorithms = match mapping.find(|(scheme, _)| *scheme == signature.scheme) {
            Some((_, algorithms)) => *algorithms,
            None => &[],
        };
        let certificate = Certificate::parse(certificate)?;
        if certificate.has_signed(message, signature.signature(), algorithms) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return verify_tls13_signature(message, certificate, signature, &self.algorithms);
        }
        let key = Certificate::parse(certificate)?.public_key()?;
        verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
