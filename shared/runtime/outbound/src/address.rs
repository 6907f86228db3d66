//! The guard against connections to private addresses (SSRF protection). A client connects to one only if the
//! operator's configuration allows it, because a name can resolve to a different address at any time and services
//! in a private network often trust every caller.

use std::{
    error::Error,
    io,
    iter::successors,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use reqwest::dns::{Addrs, Name, Resolve, Resolving};

/// Returns true for addresses that are routable on the public internet.
pub fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [a, b, c, _] = address.octets();
    // Special-purpose ranges: `0.0.0.0/8`, reserved addresses, carrier-grade NAT, IETF protocol assignments, and
    // benchmarking.
    let is_special = matches!(
        (a, b, c),
        (0 | 240.., _, _) | (100, 64..=127, _) | (192, 0, 0) | (198, 18..=19, _)
    );
    !(is_special
        || address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_documentation()
        || address.is_multicast())
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    // If the address embeds an IPv4 address (IPv4-mapped, NAT64 in `64:ff9b::/96`, or 6to4), check the embedded
    // address.
    let [first, second, third, .., seventh, eighth] = address.segments();
    let of = |high: u16, low: u16| Ipv4Addr::from((u32::from(high) << 16) | u32::from(low));
    if let Some(mapped) = address.to_ipv4_mapped() {
        return is_public_v4(mapped);
    }
    match (first, second) {
        (0x64, 0xff9b) => is_public_v4(of(seventh, eighth)),
        (0x2002, _) => is_public_v4(of(second, third)),
        // Tunneling, identifier and documentation ranges.
        (0x2001, 0..=0x01ff | 0x0db8) => false,
        // Only `2000::/3` is allocated for global unicast.
        (0x2000..=0x3fff, _) => true,
        _ => false,
    }
}

/// Resolves a host. Unless `private` is set, fails with [`PrivateAddressError`] if any address is private.
pub async fn lookup(host: &str, port: u16, private: bool) -> io::Result<Vec<SocketAddr>> {
    let found: Vec<_> = tokio::net::lookup_host((strip_brackets(host), port))
        .await?
        .collect();
    if private || found.iter().all(|found| is_public(found.ip())) {
        return Ok(found);
    }
    Err(io::Error::new(
        io::ErrorKind::PermissionDenied,
        PrivateAddressError,
    ))
}

/// Returns true if the host is a literal private IP address. Literals need this separate check, because they are
/// never passed to the DNS resolver.
pub fn is_private_literal(host: &str) -> bool {
    parse_ip_literal(host).is_some_and(|address| !is_public(address))
}

pub(crate) fn parse_ip_literal(host: &str) -> Option<IpAddr> {
    strip_brackets(host).parse().ok()
}

fn strip_brackets(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

/// The error for a connection to a private address that the configuration does not allow.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the address is in a private network: set `private` to allow it")]
pub struct PrivateAddressError;

impl PrivateAddressError {
    /// Returns true if `error` or one of its sources is a [`PrivateAddressError`].
    pub fn is_cause_of(error: &(dyn Error + 'static)) -> bool {
        successors(Some(error), |&error| error.source()).any(|error| {
            let inner = error.downcast_ref().and_then(io::Error::get_ref);
            error.is::<Self>() || inner.is_some_and(<dyn Error + Send + Sync>::is::<Self>)
        })
    }
}

/// A resolver that returns only public addresses. The client connects to exactly these addresses, so a
/// later DNS response cannot redirect it.
pub(crate) struct PublicOnlyResolver {
    /// The host of the proxy, which may be private.
    pub proxy: Option<String>,
}

impl Resolve for PublicOnlyResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let is_proxy = self.proxy.as_deref() == Some(name.as_str());
        Box::pin(async move {
            let found = lookup(name.as_str(), 0, is_proxy).await?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}
