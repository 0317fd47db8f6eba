//! A minimal driver for the board's Ethernet controller, a LAN9118.

use core::task::Context;

use embassy_net::driver::{Capabilities, Driver, HardwareAddress, LinkState, RxToken, TxToken};
use embassy_sync::waitqueue::AtomicWaker;

use super::Register;

const RX_DATA: Register = Register(0x4020_0000);
const TX_DATA: Register = Register(0x4020_0020);
const RX_STATUS: Register = Register(0x4020_0040);
const TX_STATUS: Register = Register(0x4020_0048);
const TX_CONFIG: Register = Register(0x4020_0070);
const RX_FIFO_INFO: Register = Register(0x4020_007c);
const MAC_COMMAND: Register = Register(0x4020_00a4);
const MAC_DATA: Register = Register(0x4020_00a8);

const MAC_RECEIVES_AND_TRANSMITS: u32 = 0xc;
const WRITE_MAC_CONTROL: u32 = 0x8000_0001;
const TX_ON: u32 = 2;
const FIRST_AND_LAST_SEGMENT: u32 = 0x3000;
const CHECKSUM_BYTES: usize = 4;

static FRAME_ARRIVED: AtomicWaker = AtomicWaker::new();

/// Wakes the network stack if a frame is waiting.
pub(super) fn poll() {
    if has_frame() {
        FRAME_ARRIVED.wake();
    }
}

fn has_frame() -> bool {
    (RX_FIFO_INFO.read() >> 16) & 0xff != 0
}

pub(crate) struct Ethernet {
    incoming: [u8; 2_048],
    outgoing: [u8; 1_536],
}

impl Ethernet {
    pub(super) fn start() -> Ethernet {
        MAC_DATA.write(MAC_RECEIVES_AND_TRANSMITS);
        MAC_COMMAND.write(WRITE_MAC_CONTROL);
        TX_CONFIG.write(TX_ON);
        Ethernet { incoming: [0; 2_048], outgoing: [0; 1_536] }
    }
}

pub(crate) struct Frame<'a>(&'a mut [u8]);

impl Driver for Ethernet {
    type RxToken<'a> = Frame<'a>;
    type TxToken<'a> = Frame<'a>;

    fn receive(&mut self, context: &mut Context<'_>) -> Option<(Frame<'_>, Frame<'_>)> {
        FRAME_ARRIVED.register(context.waker());
        let len = has_frame().then(|| (RX_STATUS.read() as usize >> 16) & 0x3fff)?;
        for word in self.incoming[..len.next_multiple_of(4)].as_chunks_mut().0 {
            *word = RX_DATA.read().to_le_bytes();
        }
        Some((Frame(&mut self.incoming[..len - CHECKSUM_BYTES]), Frame(&mut self.outgoing)))
    }

    fn transmit(&mut self, _: &mut Context<'_>) -> Option<Frame<'_>> {
        Some(Frame(&mut self.outgoing))
    }

    fn link_state(&mut self, _: &mut Context<'_>) -> LinkState {
        LinkState::Up
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.max_transmission_unit = 1_514;
        capabilities
    }

    fn hardware_address(&self) -> HardwareAddress {
        HardwareAddress::Ethernet([0x52, 0x54, 0, 0x12, 0x34, 0x56])
    }
}

impl RxToken for Frame<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, read: F) -> R {
        read(self.0)
    }
}

impl TxToken for Frame<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, fill: F) -> R {
        let result = fill(&mut self.0[..len]);
        TX_DATA.write(FIRST_AND_LAST_SEGMENT | len as u32);
        TX_DATA.write(len as u32);
        for word in self.0[..len.next_multiple_of(4)].as_chunks().0 {
            TX_DATA.write(u32::from_le_bytes(*word));
        }
        TX_STATUS.read();
        result
    }
}
