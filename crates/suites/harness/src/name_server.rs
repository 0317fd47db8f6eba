//! A name server with the SRV records of one service, and the addresses of their targets.

use std::net::{Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::Result;

const HEADER: usize = 12;
const A: u16 = 1;
const AAAA: u16 = 28;
const SRV: u16 = 33;

/// The records of a [`NameServer`].
#[derive(Debug)]
pub struct Zone {
    /// The name of the SRV records.
    pub service: String,
    /// The name, address and port of each target.
    pub targets: Vec<(String, Ipv4Addr, u16)>,
    /// Whether queries for IPv6 addresses get no answer at all.
    pub drops_aaaa: bool,
}

/// A DNS server that runs until it is dropped.
#[derive(Debug)]
pub struct NameServer {
    _running: Arc<()>,
}

impl NameServer {
    /// Answers the queries that arrive at `socket`.
    pub fn start(socket: UdpSocket, zone: Zone) -> Result<NameServer> {
        socket.set_read_timeout(Some(Duration::from_millis(100)))?;
        let running = Arc::new(());
        let owner = Arc::downgrade(&running);
        thread::spawn(move || {
            let mut query = [0; 512];
            while owner.strong_count() > 0 {
                if let Ok((length, from)) = socket.recv_from(&mut query)
                    && let Some(response) = zone.respond(&query[..length])
                {
                    let _ = socket.send_to(&response, from);
                }
            }
        });
        Ok(NameServer { _running: running })
    }
}

impl Zone {
    /// Builds the response to a DNS query, in the format of RFC 1035.
    fn respond(&self, query: &[u8]) -> Option<Vec<u8>> {
        let name_length = query.get(HEADER..)?.iter().position(|byte| *byte == 0)? + 1;
        let question = query.get(HEADER..HEADER + name_length + 4)?;
        let (name, kind_and_class) = question.split_at(name_length);
        if self.drops_aaaa && kind_and_class.starts_with(&AAAA.to_be_bytes()) {
            return None;
        }
        let is_asked = |own: &str| name.eq_ignore_ascii_case(&encoded(own));
        let data = self.targets.iter().filter_map(|(target, address, port)| {
            match u16::from_be_bytes([kind_and_class[0], kind_and_class[1]]) {
                // Priority and weight are 0.
                SRV if is_asked(&self.service) => Some([&[0; 4], &port.to_be_bytes()[..], &encoded(target)].concat()),
                A if is_asked(target) => Some(address.octets().to_vec()),
                _ => None,
            }
        });
        let data: Vec<Vec<u8>> = data.collect();
        // The query's id, the flags of an authoritative answer, one question, and the number of answers.
        let mut response =
            [&query[..2], &[0x85, 0x80, 0, 1, 0, u8::try_from(data.len()).ok()?, 0, 0, 0, 0], question].concat();
        for data in data {
            // A pointer to the question's name, its type and class, a lifetime of 5 s, and the length of the data.
            response.extend(
                [&[0xc0, 12], kind_and_class, &[0, 0, 0, 5, 0, u8::try_from(data.len()).ok()?], &data].concat(),
            );
        }
        Some(response)
    }
}

/// Encodes a DNS name: length-prefixed labels, ending with an empty one.
fn encoded(name: &str) -> Vec<u8> {
    let labels = name.split('.').chain([""]);
    labels.flat_map(|label| [u8::try_from(label.len()).unwrap_or(u8::MAX)].into_iter().chain(label.bytes())).collect()
}
