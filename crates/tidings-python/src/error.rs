//! Converts the library's errors to the package's exceptions, keeping their messages.

use std::fmt::Display;

use pyo3::prelude::*;
use tidings_services::ServiceError;
use tidings_tokio::{
    ConfigError, ForgetError, JoinError, KeyError, Lagged, MessageError, SetError, SharedError, StartError, TlsError,
    TooFewOwners, WaitError, WriteError,
};

/// A description of a Python exception, which can be built without holding the GIL.
#[derive(Debug)]
pub(crate) struct Error {
    /// The name of the exception class in `tidings._errors`.
    class: &'static str,
    text: String,
    /// The name and value of an integer attribute to set on the exception, such as `errno`.
    number: Option<(&'static str, i64)>,
}

impl Error {
    fn new(class: &'static str, text: impl Display) -> Error {
        Error { class, text: text.to_string(), number: None }
    }

    pub(crate) fn setting(text: impl Display) -> Error {
        Error::new("SettingError", text)
    }

    pub(crate) fn lagged(lagged: Lagged) -> Error {
        Error { number: i64::try_from(lagged.0).ok().map(|lost| ("lost", lost)), ..Error::new("LaggedError", lagged) }
    }

    pub(crate) fn forked() -> Error {
        Error::new(
            "StoppedError",
            "this cluster was started before the process was forked, and runs only in the parent; start one after the \
             fork, or use multiprocessing's start method \"spawn\"",
        )
    }

    pub(crate) fn withdrawn() -> Error {
        Error::new("ServiceError", "this offer is withdrawn; make a new one")
    }

    pub(crate) fn stopped() -> Error {
        Error::new("StoppedError", "the node has left or is shut down; start it again first")
    }
}

impl From<Error> for PyErr {
    fn from(Error { class, text, number }: Error) -> PyErr {
        Python::attach(|py| {
            let error = py.import("tidings._errors").and_then(|errors| errors.getattr(class)?.call1((text,)));
            match error {
                Ok(error) => match number.map_or(Ok(()), |(name, number)| error.setattr(name, number)) {
                    Ok(()) => PyErr::from_value(error),
                    Err(error) => error,
                },
                Err(error) => error,
            }
        })
    }
}

impl From<TooFewOwners> for Error {
    fn from(error: TooFewOwners) -> Error {
        Error::new("TooFewOwnersError", error)
    }
}

impl From<StartError> for Error {
    fn from(error: StartError) -> Error {
        match &error {
            StartError::Listen { source, .. } | StartError::Resolve { source, .. } => {
                let number = source.raw_os_error().map(|errno| ("errno", errno.into()));
                Error { number, ..Error::new("ListenError", &error) }
            }
            StartError::Runtime(_) | StartError::Random(_) | StartError::Hooks(_) | StartError::Clock => {
                Error::new("StartError", error)
            }
            _ => Error::setting(error),
        }
    }
}

impl From<WriteError> for Error {
    fn from(error: WriteError) -> Error {
        match error {
            WriteError::Stopped => Error::new("StoppedError", error),
            WriteError::Refused(error) => error.into(),
            _ => Error::new("WriteError", error),
        }
    }
}

impl From<SetError> for Error {
    fn from(error: SetError) -> Error {
        match error {
            SetError::VersionMismatch { .. } => Error::new("VersionError", error),
            _ => Error::new("WriteError", error),
        }
    }
}

impl From<WaitError> for Error {
    fn from(error: WaitError) -> Error {
        match error {
            WaitError::Stopped { .. } => Error::new("StoppedError", error),
            _ => Error::new("WaitError", error),
        }
    }
}

impl From<SharedError> for Error {
    fn from(error: SharedError) -> Error {
        match error {
            SharedError::Wait(error) => error.into(),
            SharedError::Stopped => Error::new("StoppedError", error),
            SharedError::Disabled | SharedError::OtherDialect => Error::setting(error),
            _ => Error::new("WriteError", error),
        }
    }
}

impl From<ServiceError> for Error {
    fn from(error: ServiceError) -> Error {
        match error {
            ServiceError::Write(error) => error.into(),
            _ => Error::new("ServiceError", error),
        }
    }
}

impl From<JoinError> for Error {
    fn from(error: JoinError) -> Error {
        match error {
            JoinError::Stopped => Error::new("StoppedError", error),
            JoinError::Address(_) => Error::setting(error),
            _ => Error::new("JoinError", error),
        }
    }
}

impl From<MessageError> for Error {
    fn from(error: MessageError) -> Error {
        match error {
            MessageError::Stopped => Error::new("StoppedError", error),
            _ => Error::new("MessageError", error),
        }
    }
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Error {
        Error::setting(error)
    }
}

impl From<ForgetError> for Error {
    fn from(error: ForgetError) -> Error {
        Error::new("ForgetError", error)
    }
}

impl From<TlsError> for Error {
    fn from(error: TlsError) -> Error {
        Error::setting(error)
    }
}

impl From<KeyError> for Error {
    fn from(error: KeyError) -> Error {
        Error::setting(error)
    }
}
