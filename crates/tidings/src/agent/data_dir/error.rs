//! Why a data directory cannot be used, and the way out.

use std::path::PathBuf;
use std::{fmt, io};

use rusqlite::ErrorCode;

use super::database::FORMAT;
use super::keys_file::KEYS;
use super::run::Owner;

/// A failure to open or change the data directory. What it held is unchanged.
#[derive(Debug)]
pub(crate) enum DataError {
    InUse,
    /// A file belongs to another user. The text has the way out.
    OtherUser(String),
    LaterFormat(i32),
    Damaged(String),
    /// The system refused an operation, for example because the disk is full.
    Io(io::Error),
}

/// Why the agent cannot start with its data directory.
#[derive(Debug)]
pub(crate) struct OpenError {
    /// `None` if there is no place for the default directory.
    pub(super) path: Option<PathBuf>,
    /// The node, if the directory is its default one.
    pub(super) default_of: Option<Owner>,
    pub(super) source: DataError,
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const WAY_OUT: &str = "Set data_dir (--data-dir) to another directory. With data_dir = \"none\", the agent needs \
                               none, but a restart undoes its drains and the keys that were set at run time";

        f.write_str("data_dir")?;
        self.path.iter().try_for_each(|path| write!(f, " {}", path.display()))?;
        match (&self.source, &self.default_of) {
            (DataError::InUse, Some(Owner { name, cluster_id })) => write!(
                f,
                ": another process runs under this node's name, {name:?}, in the cluster {cluster_id:?}; stop it, or \
                 use another --name. If it belongs to another cluster, give each cluster its own --cluster-id"
            ),
            (source @ DataError::Io(_), _) => write!(f, ": {source}. {WAY_OUT}"),
            (source, _) => write!(f, ": {source}"),
        }
    }
}

impl From<io::Error> for DataError {
    fn from(error: io::Error) -> DataError {
        DataError::Io(error)
    }
}

impl From<rusqlite::Error> for DataError {
    fn from(error: rusqlite::Error) -> DataError {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => DataError::InUse,
            // The last two mean that a table, a column or a value is not as the format requires.
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase | ErrorCode::Unknown) | None => {
                DataError::Damaged(error.to_string())
            }
            Some(_) => DataError::Io(io::Error::other(error)),
        }
    }
}

impl fmt::Display for DataError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DataError::InUse => {
                f.write_str("it is in use by another process; stop that one, or give each agent its own directory")
            }
            DataError::OtherUser(cause) => f.write_str(cause),
            DataError::LaterFormat(format) => write!(
                f,
                "it has format {format}, and this version reads up to format {FORMAT}; use the later version of \
                 tidings that wrote it, or another directory"
            ),
            DataError::Damaged(what) => write!(
                f,
                "{KEYS} is damaged ({what}); restore it from a backup, or move it away to start without the stored keys"
            ),
            DataError::Io(what) => {
                write!(f, "{what}; the agent needs a directory that it may write to, on a disk with free space")
            }
        }
    }
}
