//! Sends descriptors from one process to another, together with a few bytes (`SCM_RIGHTS`).
//!
//! The sending process must not allocate, so the message is built on the stack.

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};
use std::io::IoSliceMut;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

/// The maximum number of descriptors in one message.
pub(super) const MAX_DESCRIPTORS: usize = 16;

/// The size of the control message buffer (header and descriptors), in 64-bit words to align the header.
const CONTROL_WORDS: usize = 2 + MAX_DESCRIPTORS / 2;

/// Sends `text` with at most [`MAX_DESCRIPTORS`] descriptors, which stay open in this process. Makes a single system
/// call and does not allocate.
pub(super) fn send(socket: BorrowedFd<'_>, text: &[u8], rights: &[RawFd]) -> nix::Result<()> {
    if rights.len() > MAX_DESCRIPTORS {
        return Err(Errno::E2BIG);
    }

    let mut control = [0_u64; CONTROL_WORDS];
    let mut part = libc::iovec { iov_base: text.as_ptr().cast_mut().cast(), iov_len: text.len() };
    // SAFETY: `msghdr` has only numbers and pointers, for which zero is a valid value.
    let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
    message.msg_iov = &raw mut part;
    message.msg_iovlen = 1;

    if !rights.is_empty() {
        let bytes = size_of_val(rights);
        // SAFETY: both calls only compute a size, from at most 64 bytes.
        let (space, length) = unsafe {
            (libc::CMSG_SPACE(bytes as libc::c_uint), libc::CMSG_LEN(bytes as libc::c_uint))
        };
        message.msg_control = control.as_mut_ptr().cast();
        message.msg_controllen = space as _;
        // SAFETY: `control` is aligned for the header, and `space` is at most the size of `control`. The header
        // therefore exists, and the data after it has room for `bytes`.
        unsafe {
            let header = libc::CMSG_FIRSTHDR(&raw const message);
            (*header).cmsg_level = libc::SOL_SOCKET;
            (*header).cmsg_type = libc::SCM_RIGHTS;
            (*header).cmsg_len = length as _;
            let place = libc::CMSG_DATA(header);
            std::ptr::copy_nonoverlapping(rights.as_ptr().cast::<u8>(), place, bytes);
        }
    }

    // SAFETY: everything that `message` points to lives until the call has returned, and the kernel only reads it.
    let sent = unsafe { libc::sendmsg(socket.as_raw_fd(), &raw const message, libc::MSG_NOSIGNAL) };
    Errno::result(sent).map(drop)
}

/// Receives a message. Returns the number of bytes written to `text` (0 if the other end is gone) and the descriptors,
/// which are close-on-exec.
pub(super) fn receive(
    socket: BorrowedFd<'_>,
    text: &mut [u8],
) -> nix::Result<(usize, Vec<OwnedFd>)> {
    let mut control = nix::cmsg_space!([RawFd; MAX_DESCRIPTORS]);
    let mut parts = [IoSliceMut::new(text)];
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut parts, Some(&mut control), flags)?;
    let mut rights = Vec::new();
    for part in message.cmsgs()? {
        if let ControlMessageOwned::ScmRights(descriptors) = part {
            // SAFETY: the kernel has just opened them for this process, and nothing else owns them.
            rights.extend(
                descriptors
                    .into_iter()
                    .map(|descriptor| unsafe { OwnedFd::from_raw_fd(descriptor) }),
            );
        }
    }
    Ok((message.bytes, rights))
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
    use nix::sys::stat::fstat;
    use std::os::fd::AsFd;

    #[test]
    fn descriptors_arrive_in_order_with_their_text() {
        let flags = SockFlag::SOCK_CLOEXEC;
        let (sender, other) =
            socketpair(AddressFamily::Unix, SockType::SeqPacket, None, flags).unwrap();

        for count in [0, 1, 3, MAX_DESCRIPTORS] {
            let pipes: Vec<_> = (0..count).map(|_| std::io::pipe().unwrap()).collect();
            let raw: Vec<RawFd> = pipes.iter().map(|(_, write)| write.as_raw_fd()).collect();
            send(sender.as_fd(), b"text", &raw).unwrap();

            let mut text = [0; 8];
            let (bytes, rights) = receive(other.as_fd(), &mut text).unwrap();
            assert_eq!((&text[..bytes], rights.len()), (&b"text"[..], count));
            for (right, (_, write)) in rights.iter().zip(&pipes) {
                let [arrived, sent] = [right.as_fd(), write.as_fd()]
                    .map(|descriptor| fstat(descriptor).unwrap().st_ino);
                assert_eq!(arrived, sent);
            }
        }

        assert_eq!(send(sender.as_fd(), b"text", &[0; MAX_DESCRIPTORS + 1]), Err(Errno::E2BIG));
        drop(sender);
        // The sender is closed.
        assert_eq!(receive(other.as_fd(), &mut [0; 8]).unwrap().0, 0, "nobody is there any more");
    }
}
