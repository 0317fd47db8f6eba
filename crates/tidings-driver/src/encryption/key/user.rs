//! The key of the nodes that are given none.
//!
//! Every user of a host can reach loopback. So, as with Erlang's cookie, the programs of one user share a random key in a
//! file that only this user can read. A process that cannot use the file has a key of its own.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{env, fmt};

use tidings_core::Keys;
use tracing::info;
use zeroize::Zeroizing;

use crate::files::{is_public, state_dir};
use crate::runtime::Runtime;
use crate::runtime::blocking::detached;

/// The hexadecimal digits of a key.
const DIGITS: usize = 64;

/// All nodes of a process use the same key, whatever happens to the file.
static OF_THIS_PROCESS: OnceLock<UserKey> = OnceLock::new();

pub(crate) struct UserKey {
    pub(super) keys: Keys,
    /// The file, or why there is none.
    kept_in: Result<PathBuf, String>,
}

impl UserKey {
    /// Returns the key, which the first call reads or creates.
    pub(crate) async fn get<R: Runtime>() -> io::Result<&'static UserKey> {
        if let Some(key) = OF_THIS_PROCESS.get() {
            return Ok(key);
        }
        // Not inside the cell's initialiser, which a fork would leave running for ever.
        let key = detached::<R, _>(UserKey::load).await?;
        if let Err(problem) = &key.kept_in {
            info!("nodes without a key admit only those of this process: {problem}");
        }
        Ok(OF_THIS_PROCESS.get_or_init(|| key))
    }

    fn load() -> io::Result<UserKey> {
        let mut secret = Zeroizing::new([0; DIGITS / 2]);
        #[expect(clippy::disallowed_methods, reason = "the key outlives a runtime, whose seeds may be a test's")]
        getrandom::fill(&mut *secret)?;

        // The variable keeps this repository's tests out of the home.
        let directory = env::var_os("__TIDINGS_USER_KEY_DIR").map_or_else(state_dir, |path| Ok(path.into()));
        let stored = directory.map_err(|error| error.to_string()).and_then(|directory| {
            let path = directory.join("user.key");
            match read_or_create(&directory, &path, &*secret) {
                Ok(keys) => Ok(UserKey { keys, kept_in: Ok(path) }),
                Err(error) => Err(format!("{}: {error}", path.display())),
            }
        });
        stored.or_else(|problem| {
            Ok(UserKey { keys: Keys::from_bytes([&*secret]).map_err(io::Error::other)?, kept_in: Err(problem) })
        })
    }
}

/// Says whom a node with this key admits.
impl fmt::Display for UserKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kept_in {
            Ok(path) => write!(f, "only the programs that share its user's key, {}", path.display()),
            Err(problem) => {
                write!(f, "only the nodes of this process, which cannot keep a key for its user ({problem})")
            }
        }
    }
}

/// Returns the key in the file at `path`. If there is none yet, that is `secret`.
fn read_or_create(directory: &Path, path: &Path, secret: &[u8]) -> io::Result<Keys> {
    // This works in a home that has become read-only, too.
    if let Ok(keys) = read(directory, path) {
        return Ok(keys);
    }

    // Under sudo, the home may be another user's, who could not use what root creates there.
    #[cfg(unix)]
    if rustix::process::geteuid().is_root() && !directory.ancestors().find(|it| it.exists()).is_some_and(is_own) {
        return Err(io::Error::other("the directory belongs to another user"));
    }
    let (mut builder, mut options) = (DirBuilder::new(), OpenOptions::new());
    #[cfg(unix)]
    {
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    }
    builder.recursive(true).create(directory)?;

    // Of the processes that start at once, the first to get the lock writes the key.
    let mut file = options.write(true).create(true).open(path)?;
    check_private(directory, path)?;
    file.lock()?;
    let written = if file.metadata()?.len() == 0 {
        let mut text = Zeroizing::new([b'\n'; DIGITS + 1]);
        base16ct::lower::encode(secret, &mut *text).map_err(|error| io::Error::other(error.to_string()))?;
        file.write_all(&*text).and_then(|()| file.sync_all())
    } else {
        Ok(())
    };
    // Closing the file would not release the lock if this process has forked meanwhile.
    file.unlock().and(written)?;
    read(directory, path)
}

fn read(directory: &Path, path: &Path) -> io::Result<Keys> {
    check_private(directory, path)?;
    let (mut text, mut secret) = (Zeroizing::new([0; DIGITS]), Zeroizing::new([0; DIGITS / 2]));
    let is_whole = File::open(path)?.read_exact(&mut *text).is_ok()
        && base16ct::mixed::decode(text.as_slice(), &mut *secret).is_ok();
    let keys = Keys::from_bytes([&*secret]).ok().filter(|_| is_whole);
    keys.ok_or_else(|| io::Error::other("it is damaged; delete it"))
}

fn check_private(directory: &Path, path: &Path) -> io::Result<()> {
    if !(is_own(directory) && is_own(path)) {
        return Err(io::Error::other("it or its directory belongs to another user"));
    }
    if is_public(path, false) {
        return Err(io::Error::other("every user can read or change it; delete it"));
    }
    Ok(())
}

#[cfg(unix)]
fn is_own(path: &Path) -> bool {
    path.metadata().is_ok_and(|it| std::os::unix::fs::MetadataExt::uid(&it) == rustix::process::geteuid().as_raw())
}

/// On Windows, a user's profile is private.
#[cfg(not(unix))]
fn is_own(_: &Path) -> bool {
    true
}
