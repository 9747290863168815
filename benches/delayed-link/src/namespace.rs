//! The network namespace and its routes.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::process::Command;

const DEVICE: &str = "delayed";

/// Packets that a program sends count as coming from `lo`. The first rule routes them into the
/// device. Those that come back from the device reach the second rule, which delivers them. The
/// MTU is that of loopback, as far as a TUN device allows.
const ROUTES: &[&str] = &[
    "link set lo up",
    "link set delayed mtu 65535 txqueuelen 10000 up",
    "route add 127.0.0.1 dev delayed src 127.0.0.1 table 1",
    "rule add priority 1 iif lo to 127.0.0.1 table 1",
    "rule add priority 2 table local",
    "rule delete priority 0",
];

/// Moves this process into a new namespace, and returns the device. Needs a single thread.
pub(crate) fn enter() -> io::Result<File> {
    unshare()?;
    let device = create_device()?;
    let settings = [
        ("delayed/route_localnet", "1"),
        ("delayed/accept_local", "1"),
        ("delayed/rp_filter", "0"),
        ("all/rp_filter", "0"),
    ];
    for (name, value) in settings {
        fs::write(format!("/proc/sys/net/ipv4/conf/{name}"), value)?;
    }
    for arguments in ROUTES {
        let status = Command::new("ip").args(arguments.split(' ')).status();
        if !status.is_ok_and(|status| status.success()) {
            return Err(io::Error::other(format!("`ip {arguments}` failed")));
        }
    }
    Ok(device)
}

/// Other users than root need a user namespace, in which they are root.
fn unshare() -> io::Result<()> {
    // SAFETY: The function has no arguments, and can't fail.
    let user = unsafe { libc::geteuid() };
    let users = if user == 0 { 0 } else { libc::CLONE_NEWUSER };
    // SAFETY: The function takes no pointers.
    if unsafe { libc::unshare(libc::CLONE_NEWNET | users) } != 0 {
        return Err(io::Error::last_os_error());
    }
    if user != 0 {
        fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    }
    Ok(())
}

fn create_device() -> io::Result<File> {
    let mut options = OpenOptions::new();
    options
        .read(true)
        .write(true)
        .custom_flags(libc::O_NONBLOCK);
    let device = options.open("/dev/net/tun")?;
    // SAFETY: All fields of the struct can be zero.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (place, byte) in request.ifr_name.iter_mut().zip(DEVICE.bytes()) {
        *place = byte as libc::c_char;
    }
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    // SAFETY: `TUNSETIFF` takes a pointer to an `ifreq`.
    if unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, &raw mut request) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(device)
}
