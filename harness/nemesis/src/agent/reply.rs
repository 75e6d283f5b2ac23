//! The replies of the agent. Each is one line: a word, followed by its values.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use super::claims::Claim;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The host cannot have this fault. Carries the reason.
    Unsupported(String),
    /// The host cannot have this fault at the moment. Carries the reason.
    Busy(String),
    /// The command did nothing, because it was decided on other claims than the ones reported.
    Outdated,
    Claim(Claim),
    /// A remark for the fault's description.
    Note(String),
    /// A power cut has discarded unsynced writes to a file.
    Lost {
        bytes: u64,
        file: String,
    },
    /// The description of the event that has fired a trigger.
    Event(String),

    /// The fault, or a part of it, was gone before it was healed.
    Absent,
    /// The ID of a fault that was healed.
    Healed(String),
    /// A trigger was removed.
    Disarmed,
    /// The number of the system's calls, messages or packets that a fault has affected.
    Affected(u64),
    /// A fault has affected no process after this many starts of daemons on the host.
    Starts(u64),
    /// The number of other programs' packets that a fault has affected.
    Unrelated(u64),
    /// The number of packets that did not fit into the packet engine's queue.
    Overflow(u64),

    /// An address of the host.
    Address(IpAddr),
    /// The host may forward packets through NAT, as it does for a container's published ports.
    Forwards(Family),
    /// The host has IPv6, but cannot filter it.
    NoIp6tables,
    /// A device on which netem can be used. It is plain if it has the kernel's default queue.
    Device {
        name: String,
        is_plain: bool,
    },
    /// The processes of the daemon.
    Daemon(Vec<u32>),
    Socket(Socket),
    /// A process has a socket open.
    Holder {
        process: u32,
        inode: u64,
    },
    /// A process has a tunnel device open, as a VPN does.
    Tunnel(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    V4,
    V6,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) protocol: Protocol,
    pub(crate) port: u16,
    /// 0 if the socket listens.
    pub(crate) remote_port: u16,
    pub(crate) inode: u64,
}

impl Reply {
    pub(super) fn is_refusal(&self) -> bool {
        matches!(self, Self::Unsupported(_) | Self::Busy(_))
    }

    pub(super) fn into_claim(self) -> Option<Claim> {
        match self {
            Self::Claim(claim) => Some(claim),
            _ => None,
        }
    }

    fn parse(line: &str) -> Option<Self> {
        let (word, text) = line.split_once(' ').unwrap_or((line, ""));
        let values: Vec<&str> = text.split_whitespace().collect();
        let port = |hex| u16::from_str_radix(hex, 16).ok();
        Some(match (word, &values[..]) {
            ("unsupported", _) => Self::Unsupported(text.into()),
            ("busy", _) => Self::Busy(text.into()),
            ("outdated", []) => Self::Outdated,
            ("claim", _) => Self::Claim(Claim::parse(text)?),
            ("note", _) => Self::Note(text.into()),
            ("lost", _) => {
                let (bytes, file) = text.split_once(' ')?;
                let (bytes, file) = (bytes.parse().ok()?, file.into());
                Self::Lost { bytes, file }
            }
            ("event", _) => Self::Event(text.into()),
            ("absent", []) => Self::Absent,
            ("healed", [fault]) => Self::Healed((*fault).into()),
            ("fired" | "unfired", []) => Self::Disarmed,
            ("affected", [count]) => Self::Affected(count.parse().ok()?),
            ("starts", [count]) => Self::Starts(count.parse().ok()?),
            ("unrelated", [count]) => Self::Unrelated(count.parse().ok()?),
            ("overflow", [count]) => Self::Overflow(count.parse().ok()?),
            ("address", [address]) => Self::Address(address.parse().ok()?),
            ("forwards", ["4"]) => Self::Forwards(Family::V4),
            ("forwards", ["6"]) => Self::Forwards(Family::V6),
            ("no-ip6tables", []) => Self::NoIp6tables,
            ("device", [state @ ("plain" | "configured"), name]) => Self::Device {
                name: (*name).into(),
                is_plain: *state == "plain",
            },
            ("daemon", ids) => {
                let ids = ids.iter().map(|id| id.parse().ok());
                Self::Daemon(ids.collect::<Option<_>>()?)
            }
            ("socket", [protocol, local, remote, inode]) => Self::Socket(Socket {
                protocol: match *protocol {
                    "tcp" => Protocol::Tcp,
                    "udp" => Protocol::Udp,
                    _ => return None,
                },
                port: port(*local)?,
                remote_port: port(*remote)?,
                inode: inode.parse().ok()?,
            }),
            ("holder", [process, inode]) => Self::Holder {
                process: process.parse().ok()?,
                inode: inode.parse().ok()?,
            },
            ("tunnel", [process]) => Self::Tunnel(process.parse().ok()?),
            _ => return None,
        })
    }
}

impl FromStr for Reply {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        Self::parse(line).ok_or_else(|| format!("unexpected reply {line:?}"))
    }
}

impl Family {
    pub(crate) fn of(address: IpAddr) -> Self {
        if address.is_ipv4() {
            Self::V4
        } else {
            Self::V6
        }
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::V4 { "4" } else { "6" })
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Tcp { "tcp" } else { "udp" })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_line_that_is_not_a_reply_is_an_error() {
        for line in ["", "Welcome!", "affected", "affected -1", "absent today"] {
            assert!(line.parse::<Reply>().is_err(), "{line:?}");
        }
    }

    proptest! {
        #[test]
        fn text_never_becomes_another_reply(text in "(absent|busy|[ -~]{0,9}| )*") {
            prop_assert_eq!(format!("note {text}").parse(), Ok(Reply::Note(text)));
        }

        #[test]
        fn sockets_are_read_as_the_kernel_prints_them(port: u16, remote_port: u16, inode: u64) {
            let socket = Socket { protocol: Protocol::Udp, port, remote_port, inode };
            let line = format!("socket udp {port:04X} {remote_port:04X} {inode}");
            prop_assert_eq!(line.parse(), Ok(Reply::Socket(socket)));
        }
    }
}
