//! Chooses subnets that no route of the machine, no network of the engine and no other run uses.

use super::docker::Docker;
use mechanisms::packets::Subnet;
use std::net::Ipv4Addr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// The private ranges to choose from, with their prefix lengths, best first. The engine's own defaults come late.
const RANGES: [(Ipv4Addr, u8); 4] = [
    (Ipv4Addr::new(10, 128, 0, 0), 9),
    (Ipv4Addr::new(100, 64, 0, 0), 10),
    (Ipv4Addr::new(172, 16, 0, 0), 12),
    (Ipv4Addr::new(192, 168, 0, 0), 16),
];
/// The prefix length of a chosen subnet.
const PREFIX: u8 = 24;
/// A route with a shorter prefix is a default route, or half of one, and leads to no particular network.
const SHORTEST_ROUTE: u8 = 8;

/// Reserves a subnet against other runs that have not created their networks yet. Returns `None` if one of them holds
/// it. The reservation is an abstract socket, so it ends with this process.
pub(super) fn reserve(subnet: Subnet) -> Option<UnixDatagram> {
    let name = SocketAddr::from_abstract_name(format!("harness-subnet-{subnet}")).ok()?;
    UnixDatagram::bind_addr(&name).ok()
}

/// Returns the subnets that overlap none of `taken`. `random` decides where in each range they begin.
pub(super) fn free(taken: &[Subnet], random: u32) -> impl Iterator<Item = Subnet> {
    let all = RANGES.into_iter().flat_map(move |(first, prefix)| {
        let count = 1_u32 << (PREFIX - prefix);
        let offsets =
            (0..count).map(move |number| ((random % count + number) % count) << (32 - PREFIX));
        offsets.filter_map(move |offset| Subnet::new((first.to_bits() + offset).into(), PREFIX))
    });
    all.filter(|subnet| !taken.iter().any(|other| other.overlaps(*subnet)))
}

/// Returns the destinations in the text of `/proc/net/route`.
pub(super) fn routes(table: &str) -> Vec<Subnet> {
    const DESTINATION_COLUMN: usize = 1;
    const MASK_COLUMN: usize = 7;
    let route = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let number =
            |index: usize| u32::from_str_radix(fields.get(index)?, 16).ok().map(u32::from_be);
        let prefix = number(MASK_COLUMN)?.count_ones() as u8;
        if prefix < SHORTEST_ROUTE {
            return None;
        }
        Subnet::new(number(DESTINATION_COLUMN)?.into(), prefix)
    };
    table.lines().filter_map(route).collect()
}

/// Returns the subnets of the engine's networks, each with the name of its network.
pub(super) fn of_engine(docker: &Docker) -> Result<Vec<(Subnet, String)>, String> {
    let ids = docker.call(&["network", "ls", "--quiet"])?;
    let mut args = vec![
        "network",
        "inspect",
        "--format",
        "{{.Name}}{{range .IPAM.Config}} {{.Subnet}}{{end}}",
    ];
    args.extend(ids.lines());
    // The call fails if another run has just removed its network, and still describes the others.
    let (text, _) = docker.attempt(&args);
    let networks = text.lines().filter_map(|line| line.split_once(' '));
    let subnets = networks.flat_map(|(name, subnets)| {
        subnets
            .split(' ')
            .filter_map(|text| text.parse().ok())
            .map(|subnet| (subnet, name.to_owned()))
    });
    Ok(subnets.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(text: &str) -> Subnet {
        text.parse().unwrap()
    }

    #[test]
    fn a_free_subnet_avoids_routes_and_networks_but_not_default_routes() {
        let line = |to: [u8; 4], mask: [u8; 4]| {
            let [to, mask] = [to, mask].map(u32::from_ne_bytes);
            format!("eth0\t{to:08X}\t00000000\t0001\t0\t0\t0\t{mask:08X}\t0\t0\t0\n")
        };
        let table = "Iface\tDestination\tGateway\n".to_owned()
            + &line([0; 4], [0; 4])
            + &line([0; 4], [128, 0, 0, 0])
            + &line([10, 0, 0, 0], [255, 0, 0, 0]);

        let mut taken = routes(&table);
        assert_eq!(taken, [subnet("10.0.0.0/8")], "the routes for /0 and /1 are default routes");

        taken.push(subnet("100.64.3.128/25"));
        let first: Vec<Subnet> = free(&taken, 2).take(2).collect();
        assert_eq!(
            first,
            [subnet("100.64.2.0/24"), subnet("100.64.4.0/24")],
            "100.64.3.0/24 overlaps a taken subnet"
        );
        assert_eq!(
            free(&[], u32::MAX).nth(1),
            Some(subnet("10.128.0.0/24")),
            "the search wraps around after the last subnet"
        );
        assert_eq!(
            free(&[subnet("0.0.0.0/1"), subnet("128.0.0.0/1")], 0).next(),
            None,
            "the two halves cover every address"
        );
    }

    #[test]
    fn a_subnet_is_reserved_once() {
        // The address depends on the process, so that two runs of the tests do not collide.
        let subnet = Subnet::new(std::process::id().into(), 32).unwrap();
        let reservation = reserve(subnet);
        assert!(reservation.is_some() && reserve(subnet).is_none());
    }
}
