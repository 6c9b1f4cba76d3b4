//! The packet socket on which the switch receives and sends the frames of all hosts.
//!
//! Frames arrive in a ring that is shared with the kernel. An ordinary receive buffer would lose them in bursts, because
//! only root can make it large enough.

use super::frame::VIRTIO_BYTES;
use nix::errno::Errno;
use nix::libc;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::time::{TimeVal, TimeValLike};
use std::ffi::c_void;
use std::num::NonZeroUsize;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};

/// The size of one slot of the ring. It holds the kernel's header and one frame.
pub(super) const SLOT_BYTES: usize = 8192;
const SLOTS: usize = 4096;
const RING_BYTES: NonZeroUsize = NonZeroUsize::new(SLOTS * SLOT_BYTES).expect("there are slots");
/// The kernel allocates the ring in blocks of this size, which must be a multiple of the page size.
const BLOCK_BYTES: usize = 64 << 10;
/// Where a slot has the address of the device on which its frame arrived.
const DEVICE_OFFSET: usize = size_of::<libc::tpacket2_hdr>().next_multiple_of(16);
/// How long a send may wait for buffer space, in milliseconds.
const SEND_LIMIT_MS: i64 = 100;

// From `linux/if_packet.h`.
const PACKET_RX_RING: libc::c_int = 5;
const PACKET_STATISTICS: libc::c_int = 6;
const PACKET_VERSION: libc::c_int = 10;
const PACKET_VNET_HDR: libc::c_int = 15;
const PACKET_QDISC_BYPASS: libc::c_int = 20;
const TPACKET_V2: libc::c_int = 1;

/// A packet socket that receives the frames of all devices in its namespace.
#[derive(Debug)]
pub(super) struct PacketSocket(OwnedFd);

impl PacketSocket {
    /// Configures a new packet socket, and returns it with the ring in which its frames arrive.
    pub(super) fn new(socket: OwnedFd) -> nix::Result<(Self, Ring)> {
        let limit = TimeVal::milliseconds(SEND_LIMIT_MS);
        nix::sys::socket::setsockopt(&socket, nix::sys::socket::sockopt::SendTimeout, &limit)?;
        let socket = Self(socket);
        socket.set(PACKET_VERSION, &TPACKET_V2)?;
        socket.set(PACKET_VNET_HDR, &1)?;
        socket.set(PACKET_QDISC_BYPASS, &1)?;

        let sizes = [BLOCK_BYTES, RING_BYTES.get() / BLOCK_BYTES, SLOT_BYTES, SLOTS];
        socket.set(PACKET_RX_RING, &sizes.map(|size| size as libc::c_uint))?;
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: a new mapping at an address that the kernel chooses cannot overlap other memory.
        let memory = unsafe { mmap(None, RING_BYTES, access, MapFlags::MAP_SHARED, &socket.0, 0) }?;
        let ring = Ring { memory, next: 0 };
        // SAFETY: the advice covers exactly the new mapping. It keeps the ring out of forks that never call exec.
        Errno::result(unsafe {
            libc::madvise(memory.as_ptr(), RING_BYTES.get(), libc::MADV_DONTFORK)
        })?;

        let all_devices = address(0);
        let size = size_of_val(&all_devices) as libc::socklen_t;
        // SAFETY: the pointer and the size describe `all_devices`.
        Errno::result(unsafe {
            libc::bind(socket.0.as_raw_fd(), (&raw const all_devices).cast(), size)
        })?;
        Ok((socket, ring))
    }

    /// Sends a frame out of a device, addressed to `mac`. The receiver's kernel handles it during this call.
    pub(super) fn send(&self, device: u32, mac: [u8; 6], frame: &[u8]) -> nix::Result<()> {
        let part = |bytes: &[u8]| libc::iovec {
            iov_base: bytes.as_ptr().cast_mut().cast(),
            iov_len: bytes.len(),
        };
        // `mac` replaces the destination address, the first 6 bytes of the Ethernet header.
        let mut parts =
            [part(&frame[..VIRTIO_BYTES]), part(&mac), part(&frame[VIRTIO_BYTES + 6..])];
        // The kernel takes the protocol from the socket address, so copy the frame's EtherType there.
        let kind = u16::from_ne_bytes([frame[VIRTIO_BYTES + 12], frame[VIRTIO_BYTES + 13]]);
        let mut to = libc::sockaddr_ll { sll_protocol: kind, ..address(device) };
        // SAFETY: `msghdr` has only numbers and pointers, for which zero is a valid value.
        let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
        message.msg_name = (&raw mut to).cast();
        message.msg_namelen = size_of_val(&to) as libc::socklen_t;
        message.msg_iov = parts.as_mut_ptr();
        message.msg_iovlen = 3;
        // SAFETY: everything that `message` points to lives until the call has returned, and the kernel only reads it.
        Errno::result(unsafe { libc::sendmsg(self.0.as_raw_fd(), &raw const message, 0) }).map(drop)
    }

    /// Returns how many frames found the ring full since the last call.
    pub(super) fn take_dropped(&self) -> u64 {
        let mut counts: [libc::c_uint; 2] = [0; 2];
        let mut size = size_of_val(&counts) as libc::socklen_t;
        let socket = self.0.as_raw_fd();
        let place = counts.as_mut_ptr().cast();
        // SAFETY: the kernel writes at most `size` bytes to `counts`. After an error, the counts stay 0.
        unsafe {
            libc::getsockopt(socket, libc::SOL_PACKET, PACKET_STATISTICS, place, &raw mut size)
        };
        let [_, dropped] = counts;
        dropped.into()
    }

    fn set<T>(&self, option: libc::c_int, value: &T) -> nix::Result<()> {
        let place = std::ptr::from_ref(value).cast();
        let size = size_of::<T>() as libc::socklen_t;
        // SAFETY: the pointer and the size describe `value`, which the kernel only reads.
        let set =
            unsafe { libc::setsockopt(self.0.as_raw_fd(), libc::SOL_PACKET, option, place, size) };
        Errno::result(set).map(drop)
    }
}

impl AsFd for PacketSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

fn address(device: u32) -> libc::sockaddr_ll {
    libc::sockaddr_ll {
        sll_family: libc::AF_PACKET as u16,
        sll_protocol: (libc::ETH_P_ALL as u16).to_be(),
        sll_ifindex: device.cast_signed(),
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    }
}

/// The frames that have arrived. Each slot begins with a status, which says whether the kernel or the switch owns it.
#[derive(Debug)]
pub(super) struct Ring {
    memory: NonNull<c_void>,
    next: usize,
}

// SAFETY: the mapping belongs to the ring alone, and is not tied to a thread.
unsafe impl Send for Ring {}

impl Ring {
    /// Passes the next frame and the index of its device to `take`. Returns `false` if no frame has arrived.
    pub(super) fn receive(&mut self, take: impl FnOnce(u32, &[u8])) -> bool {
        // SAFETY: `next` is below `SLOTS`, so the slot lies inside the mapping.
        let slot = unsafe { self.memory.cast::<u8>().add(self.next * SLOT_BYTES) };
        // SAFETY: the slot is aligned, and the kernel accesses its status atomically.
        let status = unsafe { AtomicU32::from_ptr(slot.as_ptr().cast()) };
        if status.load(Ordering::Acquire) & libc::TP_STATUS_USER == 0 {
            return false;
        }
        // SAFETY: the kernel has written the header, the address and the frame, and leaves the slot alone until its
        // status is reset below.
        let (header, from, bytes) = unsafe {
            let from = slot.add(DEVICE_OFFSET).cast::<libc::sockaddr_ll>().read();
            let bytes = std::slice::from_raw_parts(slot.as_ptr(), SLOT_BYTES);
            (slot.cast::<libc::tpacket2_hdr>().read(), from, bytes)
        };
        let start = usize::from(header.tp_mac);
        let frame =
            bytes.get(start.saturating_sub(VIRTIO_BYTES)..start + header.tp_snaplen as usize);
        take(from.sll_ifindex.cast_unsigned(), frame.unwrap_or_default());
        status.store(libc::TP_STATUS_KERNEL, Ordering::Release);
        self.next = (self.next + 1) % SLOTS;
        true
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        // SAFETY: this is the mapping that `PacketSocket::new` made, and no reference into it is left.
        let _ = unsafe { munmap(self.memory, RING_BYTES.get()) };
    }
}
