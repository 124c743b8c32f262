//! The global allocator: mimalloc for small blocks, the C library for large ones.
//!
//! mimalloc returns memory to the system only in whole pages of its own. Above 10 KiB these have 512 KiB or 4 MiB for each size class,
//! so a few long-lived buffers keep tens of MiB resident. The C library returns every free 4 KiB page; see [`crate::memory`].

#![allow(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::c_void;

use mimalloc::MiMalloc;

/// The largest block that mimalloc puts into its 64 KiB pages.
const MAX_SMALL: usize = 10 << 10;

// SAFETY: this is the signature in mimalloc.h.
unsafe extern "C" {
    safe fn mi_malloc(size: usize) -> *mut c_void;
}

/// Chooses the allocator by a block's size.
#[derive(Debug, Clone, Copy)]
pub struct Allocator;

#[inline]
fn is_small(size: usize) -> bool {
    size <= MAX_SMALL
}

// SAFETY: callers pass a block's current size with every call, so each block returns to the allocator that made it.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // Every block of mimalloc is aligned to a word. `MiMalloc` always takes the slower entry point for any alignment.
        if is_small(layout.size()) && layout.align() <= align_of::<usize>() {
            return mi_malloc(layout.size()).cast();
        }
        // SAFETY: the caller's contract is passed on unchanged.
        unsafe { if is_small(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as in `alloc`.
        unsafe { if is_small(layout.size()) { MiMalloc.alloc_zeroed(layout) } else { System.alloc_zeroed(layout) } }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as in `alloc`.
        unsafe { if is_small(layout.size()) { MiMalloc.dealloc(block, layout) } else { System.dealloc(block, layout) } }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that `size` with the old alignment is a valid layout. A block that changes allocators is
        // copied up to the smaller size, and is freed only if the new one exists.
        unsafe {
            match (is_small(layout.size()), is_small(size)) {
                (true, true) => MiMalloc.realloc(block, layout, size),
                (false, false) => System.realloc(block, layout, size),
                _ => {
                    let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                    if !moved.is_null() {
                        std::ptr::copy_nonoverlapping(block, moved, layout.size().min(size));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_blocks_are_aligned() {
        for (size, align) in (1..200).flat_map(|size| [8, 16, 32].map(|align| (size, align))) {
            let layout = Layout::from_size_align(size, align).expect("a layout");
            // SAFETY: the size is not zero, and each block is freed with its layout.
            unsafe {
                for block in [(); 4].map(|()| Allocator.alloc(layout)) {
                    assert!(!block.is_null() && block.addr().is_multiple_of(align), "{layout:?}");
                    Allocator.dealloc(block, layout);
                }
            }
        }
    }

    #[test]
    fn blocks_keep_content_and_alignment_when_they_change_allocators() {
        let sizes = [1, MAX_SMALL, MAX_SMALL + 1, 3 << 20];
        for (from, to, align) in
            sizes.iter().flat_map(|from| sizes.iter().flat_map(|to| [1, 64, 4096].map(|align| (*from, *to, align))))
        {
            let layout = |size| Layout::from_size_align(size, align).expect("a layout");
            // SAFETY: each slice lies within the live block, and the block is freed with its current layout.
            unsafe {
                let block = Allocator.alloc_zeroed(layout(from));
                assert!(std::slice::from_raw_parts(block, from).iter().all(|byte| *byte == 0));
                block.write_bytes(7, from);
                let block = Allocator.realloc(block, layout(from), to);
                assert!(block.addr().is_multiple_of(align), "{from} to {to}");
                assert!(std::slice::from_raw_parts(block, from.min(to)).iter().all(|byte| *byte == 7), "{from} to {to}");
                Allocator.dealloc(block, layout(to));
            }
        }
    }
}
