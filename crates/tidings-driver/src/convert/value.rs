//! Conversions of the builder's arguments to the value of a key.

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use tidings_core::Address;

/// The value of a key: text, a number, a `bool` or an address. For any other type, call `to_string()`.
///
/// The type parameter `Via` only distinguishes the implementations, and the compiler infers it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the value of a key",
    note = "use text, a number, a `bool` or an address; for other types, call `to_string()`"
)]
pub trait IntoValue<Via> {
    /// Converts the value to the text that the cluster replicates.
    fn into_value(self) -> String;
}

impl<T: Into<String>> IntoValue<String> for T {
    fn into_value(self) -> String {
        self.into()
    }
}

/// A number, `bool` or address: a value type that implements `Display` but not `Into<String>`.
// Users cannot name this trait. It is `pub` only because public implementations have it as a bound.
#[doc(hidden)]
pub trait PlainValue: Display {}

impl<T: PlainValue> PlainValue for &T {}

macro_rules! into_value {
    ($($type:ty)*) => {$(
        impl PlainValue for $type {}

        impl IntoValue<$type> for $type {
            fn into_value(self) -> String {
                self.to_string()
            }
        }

        impl IntoValue<$type> for &$type {
            fn into_value(self) -> String {
                self.to_string()
            }
        }
    )*};
}

into_value! {
    u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize f32 f64 bool
    IpAddr Ipv4Addr Ipv6Addr SocketAddr SocketAddrV4 SocketAddrV6 Address
}
