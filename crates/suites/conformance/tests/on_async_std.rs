//! All scenarios on async-std.

use async_std::task::block_on;
use tidings_async_std::AsyncStd;

tidings_conformance::tests!(AsyncStd, block_on);
