//! All scenarios on smol.

use smol::block_on;
use tidings_smol::Smol;

tidings_conformance::tests!(Smol, block_on);
