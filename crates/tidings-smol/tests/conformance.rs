//! The conformance scenarios that prove the adapter for smol.

use smol::block_on;
use tidings_smol::Smol;

tidings_conformance::adapter_tests!(Smol, block_on);
