//! The keys that state facts about the whole system: its name, version, crash messages, failover time and outside ports.

use super::super::template::Scope;
use super::entry::{CommandText, Entry, Parsed, line};
use super::{Description, Version};
use records::values::duration;
use std::net::SocketAddrV4;
use std::time::Duration;
use toml::Spanned;

/// The maximum number of ports under `reach`. Each takes a socket on every host.
const MAX_REACHED: usize = 16;

/// Reads the name of the system, which is also the default name of its main kind.
pub(super) fn name(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    file.name = entry.name()?;
    file.kinds[0].name = file.name.clone();
    Ok(())
}

pub(super) fn version(entry: &Entry<'_>) -> Parsed<Version> {
    match entry.parse()? {
        CommandText::List(_) => entry.command(Scope::File).map(Version::Command),
        CommandText::Line(text) if !text.trim().is_empty() => {
            Ok(Version::Text(text.trim().to_owned()))
        }
        _ => Err(entry.wrong("expected some text")),
    }
}

pub(super) fn crashes(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    for text in entry.words()? {
        file.crashes.push(line(entry.key.name, text)?);
    }
    Ok(())
}

pub(super) fn failover(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    let text: String = entry.parse()?;
    if text == "none" {
        file.is_leaderless = true;
        return Ok(());
    }
    let hint = "a system without a leader says \"none\"";
    let time = duration::parse(&text).map_err(|error| entry.wrong(&format!("{error}; {hint}")))?;
    if !(Duration::from_millis(10)..=Duration::from_secs(600)).contains(&time) {
        return Err(entry.wrong(&format!("`{text}` is out of range: 10ms to 10m")));
    }
    file.failover = Some(time);
    Ok(())
}

pub(super) fn reach(entry: &Entry<'_>) -> Parsed<Vec<SocketAddrV4>> {
    let reach = entry.words()?;
    if let Some(extra) = reach.get(MAX_REACHED) {
        return Err((extra.span().start, format!("`reach`: at most {MAX_REACHED} ports")));
    }
    let mut reach = reach.iter().map(outside_port).collect::<Result<Vec<_>, _>>()?;
    reach.sort_unstable();
    reach.dedup();
    Ok(reach)
}

/// Parses one entry of `reach`.
fn outside_port(value: &Spanned<String>) -> Parsed<SocketAddrV4> {
    let text = value.get_ref();
    let wrong = |why: &str| (value.span().start, format!("`reach`: `{text}` {why}"));
    let address = match text.replacen("localhost:", "127.0.0.1:", 1).parse::<SocketAddrV4>() {
        Ok(address) if address.port() != 0 && !address.ip().is_unspecified() => address,
        _ => return Err(wrong("is not an IPv4 address with a port, such as 127.0.0.1:9000")),
    };
    if mechanisms::packets::is_inside(*address.ip()) {
        return Err(wrong("is inside the test's network, where every port can be reached"));
    }
    Ok(address)
}
