//! Pure: `HttpStatus`, the status with which a web handler answers an error.

use std::error::Error;

use noex_core::{CallError, Retry};

use crate::calls::enveloped::is_empty_id;
use crate::durable::{LogError, StoreError};
use crate::{CallFailure, CastError, StartError};

/// Maps an error to an HTTP status, for use with any web framework.
///
/// | status | error | the client |
/// |---|---|---|
/// | 400 | the ID of the call is empty | must send an `Idempotency-Key` |
/// | 410 | [`LogError::Trimmed`] | must continue at a later entry |
/// | 413 | [`CallError::TooLarge`], [`StoreError::TooLarge`] | must send less |
/// | 422 | [`CallError::IdReused`] | must use a new key, or resend the original request |
/// | 503 | [`Retry::Safe`], or the store is unavailable | can retry. A call has not run |
/// | 504 | [`Retry::IfIdempotent`] | can repeat it with the same key. The call may have run |
/// | 504 | [`StoreError::Unconfirmed`] | risks a duplicate: the message may be stored already |
/// | 500 | any other | would get the same answer again |
///
/// 400 and 422 follow the IETF draft for the `Idempotency-Key` header. The draft also specifies 409
/// for a retry that arrives while the original request is still running. noex never needs that
/// status, because the retry waits for the original call's reply.
///
/// # Examples
/// ```
/// use noex::store::LogError;
/// use noex::{CallError, HttpStatus};
///
/// assert_eq!(CallError::Timeout.http_status(), 504);
/// assert!(CallError::Full.is_overload() && !CallError::Timeout.is_overload());
/// assert_eq!(LogError::Trimmed { first: 5 }.http_status(), 410);
/// ```
pub trait HttpStatus: Error {
    /// Returns the status, from 400 to 599.
    fn http_status(&self) -> u16;

    /// Returns `true` if the request was rejected because of overload, which is the case for
    /// [`CallError::Full`] and [`CallError::TooManyEntities`]. The request has not run, and its
    /// status is 503.
    ///
    /// Under overload, these errors occur in large numbers, so don't log each one.
    fn is_overload(&self) -> bool {
        false
    }
}

impl<E: HttpStatus + ?Sized> HttpStatus for &E {
    fn http_status(&self) -> u16 {
        (**self).http_status()
    }

    fn is_overload(&self) -> bool {
        (**self).is_overload()
    }
}

impl HttpStatus for CallError {
    fn http_status(&self) -> u16 {
        match self.retry() {
            Retry::Safe => 503,
            Retry::IfIdempotent => 504,
            Retry::Never if is_empty_id(self) => 400,
            Retry::Never if matches!(self, Self::TooLarge { .. }) => 413,
            Retry::Never if *self == Self::IdReused => 422,
            Retry::Never => 500,
        }
    }

    fn is_overload(&self) -> bool {
        matches!(self, Self::Full | Self::TooManyEntities)
    }
}

impl HttpStatus for CallFailure {
    fn http_status(&self) -> u16 {
        self.error().http_status()
    }

    fn is_overload(&self) -> bool {
        self.error().is_overload()
    }
}

impl<C> HttpStatus for CastError<C> {
    fn http_status(&self) -> u16 {
        self.cause().http_status()
    }

    fn is_overload(&self) -> bool {
        self.cause().is_overload()
    }
}

impl HttpStatus for StartError {
    fn http_status(&self) -> u16 {
        match self {
            Self::Node(error) => error.http_status(),
            Self::NoNode => 503,
            Self::Timeout => 504,
            Self::Init(_) | Self::AlreadyStarted(_) | Self::InvalidName | Self::UnknownType(_) => {
                500
            }
        }
    }

    fn is_overload(&self) -> bool {
        matches!(self, Self::Node(error) if error.is_overload())
    }
}

impl HttpStatus for StoreError {
    fn http_status(&self) -> u16 {
        match self {
            // A node that starts or stops has no store either.
            Self::NoStore | Self::Unavailable(_) => 503,
            Self::Refused(_) => 400,
            Self::TooLarge { .. } => 413,
            Self::Unconfirmed(_) => 504,
            Self::Invalid(_) | Self::Damaged(_) | Self::Codec(_) => 500,
        }
    }
}

impl HttpStatus for LogError {
    fn http_status(&self) -> u16 {
        match self {
            Self::Trimmed { .. } => 410,
            Self::Undecodable { .. } => 500,
            Self::Store(error) => error.http_status(),
        }
    }
}
