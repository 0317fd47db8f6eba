//! The heap, and the peaks of the heap and the stack.

use core::alloc::{GlobalAlloc, Layout};
use core::cell::RefCell;
use core::fmt;
use core::mem::MaybeUninit;
use core::ptr::{self, NonNull};
use core::sync::atomic::{AtomicUsize, Ordering};

use critical_section::{Mutex, with};
use static_cell::ConstStaticCell;

const HEAP_BYTES: usize = 128 << 10;

/// The unused part of the stack is filled with this.
const PAINT: u32 = 0xa5a5_a5a5;

unsafe extern "C" {
    /// The top of the stack, from the linker script.
    static _stack_start: u32;
}

struct Heap {
    blocks: Mutex<RefCell<linked_list_allocator::Heap>>,
    peak: AtomicUsize,
}

#[global_allocator]
static HEAP: Heap =
    Heap { blocks: Mutex::new(RefCell::new(linked_list_allocator::Heap::empty())), peak: AtomicUsize::new(0) };

// SAFETY: both calls go to an allocator that keeps the contract, and never overlap.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        with(|cs| {
            let mut blocks = self.blocks.borrow_ref_mut(cs);
            let block = blocks.allocate_first_fit(layout).map_or(ptr::null_mut(), NonNull::as_ptr);
            self.peak.fetch_max(blocks.used(), Ordering::Relaxed);
            block
        })
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller has got `block` from `alloc`, with this layout.
        with(|cs| unsafe { self.blocks.borrow_ref_mut(cs).deallocate(NonNull::new_unchecked(block), layout) });
    }
}

pub(super) fn start() {
    static MEMORY: ConstStaticCell<[MaybeUninit<u8>; HEAP_BYTES]> =
        ConstStaticCell::new([MaybeUninit::uninit(); HEAP_BYTES]);
    with(|cs| HEAP.blocks.borrow_ref_mut(cs).init_from_slice(MEMORY.take()));

    let below_this_frame = cortex_m::register::msp::read() as usize - 256;
    for word in (stack_bottom()..below_this_frame).step_by(4) {
        // SAFETY: the stack has not reached this word, and no interrupt is enabled yet.
        unsafe { ptr::write_volatile(word as *mut u32, PAINT) };
    }
}

/// The stack may grow down to the end of the statics.
fn stack_bottom() -> usize {
    cortex_m_rt::heap_start() as usize
}

/// Describes the heap in use, and the peaks since the start.
pub(crate) fn memory_use() -> impl fmt::Display {
    let top = &raw const _stack_start as usize;
    // SAFETY: these words are RAM.
    let is_used = |word: &usize| unsafe { ptr::read_volatile(*word as *const u32) } != PAINT;
    let stack = top - (stack_bottom()..top).step_by(4).find(is_used).unwrap_or(top);

    let used = with(|cs| HEAP.blocks.borrow_ref(cs).used());
    let peak = HEAP.peak.load(Ordering::Relaxed);
    alloc::format!("bytes of heap: {used}, peak of heap: {peak}, peak of stack: {stack}")
}
