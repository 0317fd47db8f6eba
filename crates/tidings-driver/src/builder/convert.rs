//! What addresses and key-values may be given as.
//!
//! Each trait takes what can be converted by itself, and [`Plain`] types, which the core does not convert. The type
//! parameters tell the two apart. The compiler finds them.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use tidings_core::{Address, ParseAddressError};

use crate::builder::PlainValue;

/// Stands for types that are converted here.
#[derive(Clone, Copy, Debug)]
pub enum Plain {}

/// The address of a node: `"host:port"`, a `(host, port)` pair or a socket address.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the address of a node",
    note = "text, a `(host, port)` pair and a socket address can; for the host of a pair, use `&str` or `String`"
)]
pub trait IntoAddress<Via> {
    /// The address.
    ///
    /// # Errors
    ///
    /// Returns an error if a text is no address.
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

/// Addresses of nodes, each as [`IntoAddress`] takes it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the addresses of nodes",
    note = "a list or iterator of texts, `(host, port)` pairs or socket addresses can"
)]
pub trait IntoAddresses<A> {
    /// The addresses.
    ///
    /// # Errors
    ///
    /// Returns an error for each text that is no address.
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

/// Seeds, among them texts that only a seed can be: a host without a port, which gets `port`, and `dnssrv+NAME`.
pub(crate) fn seeds(
    given: impl IntoIterator<Item = Result<Address, ParseAddressError>>,
    port: Option<u16>,
) -> Result<Vec<Address>, ParseAddressError> {
    given.into_iter().map(|seed| seed.or_else(|error| Address::parse_seed(error.text(), port))).collect()
}

/// An address that the core does not convert.
#[doc(hidden)]
pub trait PlainAddress {
    fn convert(self) -> Result<Address, ParseAddressError>;
}

impl PlainAddress for &&str {
    fn convert(self) -> Result<Address, ParseAddressError> {
        self.parse()
    }
}

/// By way of a socket address.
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
    note = "a map, list or iterator of pairs can, whose values are text, numbers, `bool` or addresses"
)]
pub trait IntoKeyValues<K, V> {
    /// The keys and values.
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
