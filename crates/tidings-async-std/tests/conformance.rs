//! The conformance scenarios that prove the adapter for async-std.

use async_std::task::block_on;
use tidings_async_std::AsyncStd;

tidings_conformance::adapter_tests!(AsyncStd, block_on);
