//! tidings-tokio, tidings-smol and tidings-async-std.

use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

fn types_have_the_traits_that_they_had() {
    {
        fn each<T: Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_tokio::Stream>();
    }
    {
        fn each<T: Clone + Copy + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_tokio::Tokio>();
    }
    {
        fn each<T: Clone + Copy + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_smol::Smol>();
    }
    {
        fn each<T: Clone + Copy + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_async_std::AsyncStd>();
    }
}
