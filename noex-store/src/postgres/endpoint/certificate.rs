//! Pure: checks the certificates that libpq accepts and rustls does not.
//!
//! PostgreSQL's manual makes such certificates: they have X.509 version 1, or are their own
//! authority, and have the host only as the common name. The checks are those of RFC 5280, section
//! 6, except that a chain with constraints on names or policies is refused.

use std::net::IpAddr;

use rustls::CertificateError;
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::oid::db::{rfc4519, rfc5280};
use x509_cert::der::{self, Decode, Encode, Reader, SliceReader};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, SubjectAltName};
use x509_cert::spki::AlgorithmIdentifierOwned;
use x509_cert::{TbsCertificate, Version};

const INTERMEDIATES_MAX: u8 = 6;

type Algorithms<'a> = &'a [&'static dyn SignatureVerificationAlgorithm];

pub(super) struct Certificate<'a> {
    parsed: x509_cert::Certificate,
    /// The bytes that the issuer has signed.
    signed: &'a [u8],
}

impl<'a> Certificate<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, CertificateError> {
        let parse = || -> der::Result<Self> {
            Ok(Self {
                parsed: x509_cert::Certificate::from_der(bytes)?,
                signed: SliceReader::new(AnyRef::from_der(bytes)?.value())?.tlv_bytes()?,
            })
        };
        parse().map_err(bad_encoding)
    }

    /// Checks that this certificate is one of `roots`, or that a chain leads from it to one.
    pub(super) fn verify_chain(
        &self,
        intermediates: &[CertificateDer<'_>],
        roots: &[CertificateDer<'_>],
        now: UnixTime,
        algorithms: Algorithms<'_>,
    ) -> Result<(), CertificateError> {
        self.verify_use(now)?;
        let intermediates = usable(intermediates, now);
        let roots = usable(roots, now);
        if self.is_self_issued() && roots.iter().any(|root| root.signed == self.signed) {
            return Ok(());
        }

        let mut current: &Certificate<'_> = self;
        for below in 0..=INTERMEDIATES_MAX {
            // Version 1 can't say that it is an authority, so this is assumed for a root.
            let is_old = |root: &Certificate<'_>| root.fields().version == Version::V1;
            if roots.iter().any(|root| {
                (root.may_issue(below) || (is_old(root) && root.is_self_issued()))
                    && root.has_issued(current, algorithms)
            }) {
                return Ok(());
            }
            current = intermediates
                .iter()
                .find(|issuer| issuer.may_issue(below) && issuer.has_issued(current, algorithms))
                .ok_or(CertificateError::UnknownIssuer)?;
        }
        Err(CertificateError::UnknownIssuer)
    }

    /// Checks the name as libpq does: the common name counts only if there is no alternative name
    /// of the same type as `host`.
    pub(super) fn verify_name(&self, host: &ServerName<'_>) -> Result<(), CertificateError> {
        let text = host.to_str();
        let octets = text.parse::<IpAddr>().ok().map(|addr| match addr {
            IpAddr::V4(addr) => addr.octets().to_vec(),
            IpAddr::V6(addr) => addr.octets().to_vec(),
        });
        let names = match self
            .fields()
            .get::<SubjectAltName>()
            .map_err(bad_encoding)?
        {
            Some((_, SubjectAltName(names))) => names,
            None => Vec::new(),
        };

        let mut is_match = false;
        let mut has_same_type = false;
        for name in names {
            if let GeneralName::DnsName(name) = &name {
                is_match |= matches(name.as_bytes(), &text);
                has_same_type |= octets.is_none();
            } else if let GeneralName::IpAddress(addr) = &name
                && let Some(octets) = &octets
            {
                is_match |= addr.as_bytes() == octets;
                has_same_type = true;
            }
        }

        let mut attributes = self
            .fields()
            .subject
            .0
            .iter()
            .flat_map(|part| part.0.iter());
        if !has_same_type
            && let Some(common_name) = attributes.find(|attribute| attribute.oid == rfc4519::CN)
        {
            is_match |= matches(common_name.value.value(), &text);
        }

        if is_match {
            Ok(())
        } else {
            Err(CertificateError::NotValidForName)
        }
    }

    pub(super) fn public_key(&self) -> Result<SubjectPublicKeyInfoDer<'static>, CertificateError> {
        self.fields()
            .subject_public_key_info
            .to_der()
            .map(Into::into)
            .map_err(bad_encoding)
    }

    /// Returns whether the key of this certificate has made `signature` with one of `algorithms`.
    pub(super) fn has_signed(
        &self,
        message: &[u8],
        signature: &[u8],
        algorithms: Algorithms<'_>,
    ) -> bool {
        let info = &self.fields().subject_public_key_info;
        let key = info.subject_public_key.raw_bytes();
        algorithms.iter().any(|algorithm| {
            is_algorithm(&info.algorithm, algorithm.public_key_alg_id().as_ref())
                && algorithm.verify_signature(key, message, signature).is_ok()
        })
    }

    fn has_issued(&self, other: &Certificate<'_>, algorithms: Algorithms<'_>) -> bool {
        let used = &other.fields().signature;
        let mut algorithms = algorithms.to_vec();
        algorithms.retain(|algorithm| is_algorithm(used, algorithm.signature_alg_id().as_ref()));
        self.fields().subject == other.fields().issuer
            && self.has_signed(
                other.signed,
                other.parsed.signature.raw_bytes(),
                &algorithms,
            )
    }

    /// Returns whether this is an authority that may have `below` intermediates below it.
    fn may_issue(&self, below: u8) -> bool {
        let Ok(Some((_, basic))) = self.fields().get::<BasicConstraints>() else {
            return false;
        };
        let may_sign = match self.fields().get::<KeyUsage>() {
            Ok(Some((_, usage))) => usage.key_cert_sign(),
            Ok(None) => true,
            Err(_) => false,
        };
        basic.ca && basic.path_len_constraint.is_none_or(|max| below <= max) && may_sign
    }

    /// Checks that the certificate is valid now, and may be in the chain of a server.
    fn verify_use(&self, now: UnixTime) -> Result<(), CertificateError> {
        let fields = self.fields();
        if now.as_secs() < fields.validity.not_before.to_unix_duration().as_secs() {
            return Err(CertificateError::NotValidYet);
        }
        if now.as_secs() > fields.validity.not_after.to_unix_duration().as_secs() {
            return Err(CertificateError::Expired);
        }

        let purposes = fields.get::<ExtendedKeyUsage>().map_err(bad_encoding)?;
        if let Some((_, ExtendedKeyUsage(purposes))) = purposes
            && !purposes.contains(&rfc5280::ID_KP_SERVER_AUTH)
        {
            return Err(CertificateError::InvalidPurpose);
        }

        let handled = [
            rfc5280::ID_CE_BASIC_CONSTRAINTS,
            rfc5280::ID_CE_KEY_USAGE,
            rfc5280::ID_CE_EXT_KEY_USAGE,
            rfc5280::ID_CE_SUBJECT_ALT_NAME,
        ];
        let constraints = [
            rfc5280::ID_CE_NAME_CONSTRAINTS,
            rfc5280::ID_CE_POLICY_CONSTRAINTS,
        ];
        if fields.extensions.iter().flatten().any(|extension| {
            constraints.contains(&extension.extn_id)
                || (extension.critical && !handled.contains(&extension.extn_id))
        }) {
            return Err(CertificateError::UnhandledCriticalExtension);
        }
        Ok(())
    }

    fn is_self_issued(&self) -> bool {
        self.fields().subject == self.fields().issuer
    }

    fn fields(&self) -> &TbsCertificate {
        &self.parsed.tbs_certificate
    }
}

fn usable<'a>(certificates: &'a [CertificateDer<'_>], now: UnixTime) -> Vec<Certificate<'a>> {
    let mut usable = Vec::new();
    for bytes in certificates {
        if let Ok(certificate) = Certificate::parse(bytes)
            && certificate.verify_use(now).is_ok()
        {
            usable.push(certificate);
        }
    }
    usable
}

/// Compares with an identifier of rustls, which lacks the tag and length of the sequence.
fn is_algorithm(algorithm: &AlgorithmIdentifierOwned, identifier: &[u8]) -> bool {
    let Ok(encoded) = algorithm.to_der() else {
        return false;
    };
    AnyRef::from_der(&encoded).is_ok_and(|sequence| sequence.value() == identifier)
}

/// Returns whether `pattern` names `host`. A leading `*.` stands for one label.
fn matches(pattern: &[u8], host: &str) -> bool {
    match (pattern.strip_prefix(b"*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => domain.eq_ignore_ascii_case(rest.as_bytes()),
        (Some(_) | None, _) => pattern.eq_ignore_ascii_case(host.as_bytes()),
    }
}

fn bad_encoding(_: der::Error) -> CertificateError {
    CertificateError::BadEncoding
}
