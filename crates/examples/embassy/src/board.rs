//! What a vendor's crate would supply, for qemu's board `mps2-an386`. Nothing here concerns tidings.

mod clock;
mod ethernet;
mod executor;
mod memory;

use core::fmt::{self, Write};
use core::panic::PanicInfo;
use core::{ptr, slice, str};

use cortex_m::peripheral::SCB;

pub(crate) use ethernet::Ethernet;
pub(crate) use executor::Executor;
pub(crate) use memory::memory_use;

const UART_DATA: Register = Register(0x4000_4000);
const UART_CONTROL: Register = Register(0x4000_4008);
const UART_BAUD_DIVIDER: Register = Register(0x4000_4010);

/// The board has no flash to write and no source of entropy. So at each start, qemu loads a file to this address: 32
/// random bytes, and a line with the number of starts and the key.
const PROVISIONED: usize = 0x2100_0000;

pub(crate) struct Board {
    pub(crate) ethernet: Ethernet,
    pub(crate) entropy: [u8; 32],
    pub(crate) starts: u64,
    pub(crate) key: &'static str,
}

/// Sets the board up. Call it once, before anything allocates.
pub(crate) fn start() -> Board {
    let peripherals = cortex_m::Peripherals::take().expect("the board starts once");
    UART_BAUD_DIVIDER.write(16);
    UART_CONTROL.write(1);
    memory::start();
    clock::start(peripherals.SYST);

    // SAFETY: the board has memory there, which this program never writes.
    let file = unsafe { slice::from_raw_parts(PROVISIONED as *const u8, 256) };
    let (entropy, text) = file.split_first_chunk().expect("256 bytes");
    let line = str::from_utf8(text).ok().and_then(|text| text.lines().next()?.split_once(' '));
    let (starts, key) = line.expect("qemu has loaded the entropy, the number of starts and the key");
    Board { ethernet: Ethernet::start(), entropy: *entropy, starts: starts.parse().expect("a number of starts"), key }
}

/// Ends qemu, if it runs with `-no-reboot`.
pub(crate) fn power_off() -> ! {
    SCB::sys_reset()
}

/// Prints a line on the console, after the milliseconds since the start.
macro_rules! say {
    ($($text:tt)*) => { $crate::board::print_line(format_args!($($text)*)) };
}
pub(crate) use say;

pub(crate) fn print_line(text: fmt::Arguments<'_>) {
    _ = writeln!(Console, "{:>6} {text}", embassy_time::Instant::now().as_millis());
}

struct Console;

impl Write for Console {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.bytes().for_each(|byte| UART_DATA.write(byte.into()));
        Ok(())
    }
}

#[panic_handler]
fn panic(info: &PanicInfo<'_>) -> ! {
    say!("{info}");
    power_off()
}

/// The address of a device's register.
#[derive(Clone, Copy)]
struct Register(usize);

impl Register {
    fn read(self) -> u32 {
        // SAFETY: the board has a register at this address.
        unsafe { ptr::read_volatile(self.0 as *const u32) }
    }

    fn write(self, value: u32) {
        // SAFETY: as for `read`.
        unsafe { ptr::write_volatile(self.0 as *mut u32, value) }
    }
}
