//! Conversions of arguments to addresses and key-values.
//!
//! Each trait has two implementations: one for types with a standard conversion, and one, marked [`Plain`], for types
//! that this module converts. The type parameters only distinguish the two, and the compiler infers them.

pub(crate) mod value;

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use tidings_core::{Address, ParseAddressError};

use crate::convert::value::PlainValue;

/// Selects the implementations of the builder's conversion traits for types that have no `From` or `TryFrom`.
#[derive(Clone, Copy, Debug)]
pub enum Plain {}

/// The address of a node: `"host:port"`, a `(host, port)` pair or a socket address.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the address of a node",
    note = "use text, a `(host, port)` pair or a socket address; for the host of a pair, use `&str` or `String`"
)]
pub trait IntoAddress<Via> {
    /// Converts the value to an address.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is not a valid address.
    fn into_address(self) -> Result<Address, ParseAddressError>;
}

impl<T: TryInto<Address, Error: Into<ParseAddressError>>> IntoAddress<Address> for T {
    fn into_address(self) -> Result<Address, ParseAddressError> {
        self.try_into().map_err(Into::into)
    }
}

impl<T: PlainAddress> IntoAddress<Plain> for T {
    fn into_address(self) -> Result<Address, ParseAddressError> {
        self.convert()
    }
}

/// A collection of node addresses, each in a form that [`IntoAddress`] accepts.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the addresses of nodes",
    note = "use a list or iterator of strings, `(host, port)` pairs or socket addresses"
)]
pub trait IntoAddresses<A> {
    /// Converts each item to an address.
    ///
    /// # Errors
    ///
    /// Yields an error for each text that is not a valid address.
    fn into_addresses(self) -> impl Iterator<Item = Result<Address, ParseAddressError>>;
}

impl<I, A> IntoAddresses<A> for I
where
    I: IntoIterator<Item = A>,
    A: TryInto<Address, Error: Into<ParseAddressError>>,
{
    fn into_addresses(self) -> impl Iterator<Item = Result<Address, ParseAddressError>> {
        self.into_iter().map(IntoAddress::<Address>::into_address)
    }
}

impl<I: IntoIterator<Item: PlainAddress>> IntoAddresses<Plain> for I {
    fn into_addresses(self) -> impl Iterator<Item = Result<Address, ParseAddressError>> {
        self.into_iter().map(PlainAddress::convert)
    }
}

/// Collects seeds. Also accepts the forms that only seeds may have: a host without a port, which gets `port`, and
/// `dnssrv+NAME`.
pub(crate) fn seeds(
    given: impl IntoIterator<Item = Result<Address, ParseAddressError>>,
    port: Option<u16>,
) -> Result<Vec<Address>, ParseAddressError> {
    given.into_iter().map(|seed| seed.or_else(|error| Address::parse_seed(error.text(), port))).collect()
}

/// An address type that has no standard conversion to [`Address`].
// Users cannot name this trait. It is `pub` only because public implementations have it as a bound.
#[doc(hidden)]
pub trait PlainAddress {
    fn convert(self) -> Result<Address, ParseAddressError>;
}

impl PlainAddress for &&str {
    fn convert(self) -> Result<Address, ParseAddressError> {
        self.parse()
    }
}

/// Implements [`PlainAddress`] for types that convert to a `SocketAddr`.
macro_rules! plain_address {
    ($($type:ty: $convert:expr;)*) => {$(
        impl PlainAddress for $type {
            fn convert(self) -> Result<Address, ParseAddressError> {
                let convert: fn($type) -> SocketAddr = $convert;
                Ok(convert(self).into())
            }
        }
    )*};
}

plain_address! {
    &SocketAddr: |address| *address;
    SocketAddrV4: SocketAddr::V4;
    SocketAddrV6: SocketAddr::V6;
    (Ipv4Addr, u16): SocketAddr::from;
    (Ipv6Addr, u16): SocketAddr::from;
    ([u8; 4], u16): SocketAddr::from;
}

/// Keys with their values. The values are text, numbers, `bool` or addresses.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the key-values of a node",
    note = "use a map, list or iterator of pairs whose values are text, numbers, `bool` or addresses"
)]
pub trait IntoKeyValues<K, V> {
    /// Converts each key and value to text.
    fn into_key_values(self) -> impl Iterator<Item = (String, String)>;
}

impl<I, K, V> IntoKeyValues<K, V> for I
where
    I: IntoIterator<Item = (K, V)>,
    K: Into<String>,
    V: Into<String>,
{
    fn into_key_values(self) -> impl Iterator<Item = (String, String)> {
        self.into_iter().map(|(key, value)| (key.into(), value.into()))
    }
}

impl<I, K, T> IntoKeyValues<K, Plain> for I
where
    I: IntoIterator<Item = (K, T)>,
    K: Into<String>,
    T: PlainValue,
{
    fn into_key_values(self) -> impl Iterator<Item = (String, String)> {
        self.into_iter().map(|(key, value)| (key.into(), value.to_string()))
    }
}
