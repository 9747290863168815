//! The heap of this process.

/// Returns the size of the blocks in use, with the overhead of the allocator. The resident size
/// would also include the tasks that have ended.
pub fn allocated_bytes() -> f64 {
    // SAFETY: The function has no arguments, and locks what it reads.
    let statistics = unsafe { libc::mallinfo2() };
    (statistics.uordblks + statistics.hblkhd) as f64
}
