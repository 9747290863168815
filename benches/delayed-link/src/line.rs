//! Holds each packet for the same time.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

/// Writes the packets of `device` back in their order. The windows of TCP limit how many wait.
pub(crate) fn forward(mut device: File, delay: Duration) -> io::Result<Infallible> {
    wake_promptly();
    let mut packets = VecDeque::<(Instant, Vec<u8>)>::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        while let Some((_, packet)) = packets.pop_front_if(|(due, _)| *due <= Instant::now()) {
            device.write_all(&packet)?;
        }
        match device.read(&mut buffer) {
            Ok(size) => packets.push_back((Instant::now() + delay, buffer[..size].to_vec())),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                wait(&device, packets.front().map(|(due, _)| *due));
            }
            Err(error) => return Err(error),
        }
    }
}

/// A network does not wait for a free core. Without a real-time priority, a peer that keeps the
/// cores busy would get a longer delay than the others.
fn wake_promptly() {
    // SAFETY: All fields of the struct can be zero.
    let mut parameters: libc::sched_param = unsafe { std::mem::zeroed() };
    parameters.sched_priority = 1;
    // SAFETY: The pointer is valid for the call.
    if unsafe { libc::sched_setscheduler(0, libc::SCHED_FIFO, &raw const parameters) } != 0 {
        eprintln!("delayed-link: no real-time priority, so the delay is less exact; run as root");
        // SAFETY: This option takes no pointer. By default, a timer may be 50 µs late.
        unsafe { libc::prctl(libc::PR_SET_TIMERSLACK, 1 as libc::c_ulong) };
    }
}

/// Returns when there is a packet to read, at the deadline, or earlier.
fn wait(device: &File, deadline: Option<Instant>) {
    let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
    let timeout = left.map(|left| libc::timespec {
        tv_sec: left.as_secs() as _,
        tv_nsec: left.subsec_nanos() as _,
    });
    let timeout = timeout
        .as_ref()
        .map_or(std::ptr::null(), std::ptr::from_ref);
    let mut request = libc::pollfd {
        fd: device.as_raw_fd(),
        events: libc::POLLIN,
        revents: 0,
    };
    // SAFETY: The pointers are null or valid for the call. The next read reports any error.
    unsafe { libc::ppoll(&raw mut request, 1, timeout, std::ptr::null()) };
}
