//! Reads and parses the kernel's table of TCP sockets in `/proc/<process>/net/tcp` and `tcp6`.
//!
//! IPv4-mapped IPv6 addresses are converted to IPv4, so that the two ends of a connection always
//! have matching addresses. A line that cannot be parsed is an error, because an incomplete table
//! could hide a leak.

use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The smallest page size. Each read of a table gives as many whole lines as fit into a page.
const PAGE_BYTES: usize = 4096;
/// More than the length of any line.
const LINE_BYTES: usize = 256;

/// One line of the kernel's table: a TCP socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SocketEntry {
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
    pub(super) state: SocketState,
    /// The socket's inode. 0 if the socket has not been accepted yet, or if no process holds it any
    /// more.
    pub(super) inode: u64,
}

/// The socket states that the audit distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SocketState {
    /// The socket accepts connections.
    Listening,
    /// The socket is connecting or connected.
    Connected,
    /// The socket is being closed.
    Ending,
}

/// Reads a table once, up to the first read that leaves room for another line.
///
/// The end of the file may never come. At each read past the last line, the kernel searches the sockets of the whole
/// machine anew, and repeats as many lines as the table has grown by. A server that opens a connection for each
/// message can add a line during every such search.
pub(super) fn read(mut file: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    let mut page = [0; PAGE_BYTES];
    loop {
        let count = file.read(&mut page)?;
        bytes.extend_from_slice(&page[..count]);
        let is_last_page = count + LINE_BYTES <= PAGE_BYTES && bytes.ends_with(b"\n");
        if count == 0 || is_last_page {
            return Ok(String::from_utf8_lossy_owned(bytes));
        }
    }
}

/// Parses all lines of a table except its heading.
///
/// # Errors
/// A line cannot be parsed. The error quotes it.
pub(super) fn parse(text: &str) -> Result<Vec<SocketEntry>, String> {
    let line = |line: &str| entry(line).ok_or_else(|| format!("`{}` is no socket", line.trim()));
    text.lines().skip(1).map(line).collect()
}

fn entry(line: &str) -> Option<SocketEntry> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_slot, local, remote, state, _queues, _timer, _retransmits, _uid, _timeout, inode, ..] =
        fields[..]
    else {
        return None;
    };
    let state = match state {
        "0A" => SocketState::Listening,
        // Established, SYN sent and SYN received.
        "01" | "02" | "03" => SocketState::Connected,
        _ => SocketState::Ending,
    };
    let local = address(local)?;
    let remote = address(remote)?;
    Some(SocketEntry { local, remote, state, inode: inode.parse().ok()? })
}

/// Parses an address. The kernel prints it as 32-bit words in the byte order of this machine, and
/// the port as a hexadecimal number.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let word = |at: usize| {
        let digits = host.get(8 * at..8 * at + 8)?;
        u32::from_str_radix(digits, 16).ok().map(u32::to_ne_bytes)
    };
    let host = match host.len() {
        8 => IpAddr::from(Ipv4Addr::from(word(0)?)),
        32 => {
            let mut octets = [0; 16];
            let (words, _) = octets.as_chunks_mut();
            for (at, place) in words.iter_mut().enumerate() {
                *place = word(at)?;
            }
            // An IPv4 address that is mapped into IPv6 must compare equal to the plain one.
            Ipv6Addr::from(octets).to_canonical()
        }
        _ => return None,
    };
    Some(SocketAddr::new(host, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::{SocketState, parse, read};
    use std::fs::File;
    use std::io::Read;
    use std::net::{SocketAddr, TcpListener, TcpStream};

    /// Reads this kernel's table.
    fn own(file: &str) -> Vec<super::SocketEntry> {
        parse(&read(File::open(format!("/proc/self/net/{file}")).unwrap()).unwrap()).unwrap()
    }

    #[test]
    fn a_table_that_grows_is_read_only_once() {
        // A page holds 27 lines of 150 bytes. Each part is the answer to one read.
        let [full, last, repeated] = [27, 3, 2].map(|lines| format!("{:149}\n", "").repeat(lines));
        let file = full.as_bytes().chain(last.as_bytes()).chain(repeated.as_bytes());
        assert_eq!(read(file).unwrap().lines().count(), 30);
    }

    #[test]
    fn a_table_of_several_pages_is_read_whole() {
        let listeners = [(); 100].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let is_listed = |table: &[super::SocketEntry], listener: &TcpListener| {
            table.iter().any(|entry| entry.local == listener.local_addr().unwrap())
        };
        // The kernel may skip a line if another test closes a socket between two reads.
        let mut tables = std::iter::repeat_with(|| own("tcp")).take(10);
        assert!(tables.any(|table| listeners.iter().all(|listener| is_listed(&table, listener))));
    }

    #[test]
    fn the_ends_of_a_connection_mirror_each_other() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = listener.local_addr().unwrap();
        let here = TcpStream::connect(at).unwrap();
        let from = here.local_addr().unwrap();
        let find = |local: SocketAddr, remote: SocketAddr| {
            let found = own("tcp").into_iter().find(|e| (e.local, e.remote) == (local, remote));
            found.unwrap_or_else(|| panic!("{local} to {remote}"))
        };

        assert_eq!(find(from, at).state, SocketState::Connected);
        assert_eq!(find(at, from).inode, 0, "nobody has accepted it");

        let there = listener.accept().unwrap();
        assert_ne!(find(at, from).inode, 0, "an accepted connection has an inode");
        assert_eq!(find(at, "0.0.0.0:0".parse().unwrap()).state, SocketState::Listening);
        drop(there);
    }

    #[test]
    fn ipv4_in_ipv6_is_ipv4() {
        // Skip the test on machines without IPv6.
        let Ok(listener) = TcpListener::bind("[::]:0") else { return };
        let port = listener.local_addr().unwrap().port();
        let Ok(here) = TcpStream::connect(("127.0.0.1", port)) else { return };
        let there = listener.accept().unwrap().0;
        let found = own("tcp6").into_iter().find(|entry| {
            entry.remote == here.local_addr().unwrap() && entry.state == SocketState::Connected
        });
        assert_eq!(found.unwrap().local, SocketAddr::from(([127, 0, 0, 1], port)));
        drop(there);
    }

    #[test]
    fn a_line_that_is_no_socket_is_an_error() {
        let heading = "  sl  local_address rem_address   st\n";
        assert_eq!(parse(heading), Ok(Vec::new()));
        for line in ["nonsense", "0: 0100007F:1F90 00000000:0000 0A 0:0 0:0 0 0 0 inode", "0: 01:1"]
        {
            assert!(parse(&format!("{heading}{line}\n")).is_err(), "{line}");
        }
    }
}
