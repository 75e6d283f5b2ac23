//! The lock of a cluster, so that two commands never change the same cluster at once.
//!
//! A command that changes a cluster holds the lock until it ends:
//!
//! ```no_run
//! # use std::sync::Arc;
//! # use ordeal_control::{Control, lock::{ClusterLock, LockError, Use}};
//! # async fn upgrade(control: &Arc<Control>) -> Result<(), LockError> {
//! let _lock = ClusterLock::acquire(control, Use::Operate).await?;
//! // Upgrade the nodes.
//! # Ok(())
//! # }
//! ```
//!
//! On each host, the agent holds a file lock and receives heartbeats. The lock
//! therefore ends with the command, even if that is killed, and with the host when it reboots. If
//! the machine of the harness disappears, the lock ends after a minute.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::join_all;
use ordeal_agent::requests::locks::{HoldLock, LockMode};
use ordeal_agent::requests::wire::FrameKind;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::link::Pending;
use super::requests::Encoded;
use super::{Control, ControlError, Session};
use crate::secrets;

/// The agent gives up after a minute without a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// The purpose for which a command locks the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// Needs exclusive access, such as `deploy` and `restore`.
    Exclusive,
    /// Tests the system. Operators may work on the cluster meanwhile, and the run records it.
    Run,
    /// Changes nodes or members, such as `upgrade`. One operator at a time.
    Operate,
    /// Changes single nodes at once, such as `kill`, `resume` and `fault`. Allowed during a run and
    /// during another operator's command, to test it or to unblock it.
    Intervene,
    /// Checks the quorum and acts on the result. Commands hold this or one of the next two in addition
    /// to their own lock, and only for one step.
    Step,
    /// A step during which no node may start either, such as wiping or copying a node's data.
    SoleStep,
    /// Starts or resumes nodes. Allowed during a [`Step`](Self::Step), which may be waiting for them.
    Start,
}

impl Use {
    fn name(self) -> &'static str {
        match self {
            Self::Exclusive => "exclusive",
            Self::Run => "run",
            Self::Operate => "operate",
            Self::Intervene => "intervene",
            Self::Step => "step",
            Self::SoleStep => "sole-step",
            Self::Start => "start",
        }
    }

    /// The uses that exclude this one.
    fn conflicting(self, mode: LockMode) -> &'static str {
        match (self, mode) {
            (Self::Step, _) => "step sole-step",
            (Self::SoleStep, _) => "step sole-step start",
            (Self::Start, _) => "sole-step",
            (Self::Intervene, _) => "exclusive",
            (Self::Operate, _) => "exclusive operate",
            // An operator may have started after this command took the lock.
            (_, LockMode::Resume) => "exclusive run",
            (_, LockMode::Seize) => "exclusive run operate intervene step sole-step start",
            _ => "exclusive run operate intervene",
        }
    }
}

/// The command that holds a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The command line.
    pub command: String,
    pub user: String,
    /// The machine that the command runs on.
    pub host: String,
    pub pid: u32,
    /// Seconds since the Unix epoch.
    pub since_s: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum LockError {
    #[error(
        "refused: the cluster is in use by {holder}; wait until it ends, stop it with Ctrl-C, or take \
         the cluster over with `ordeal heal --force --on {selector}`"
    )]
    InUse {
        holder: Box<Holder>,
        selector: String,
    },
    #[error("{host}: cannot lock the cluster: {output}")]
    Failed { host: String, output: String },
    #[error(transparent)]
    Control(#[from] ControlError),
}

/// A lock on all reachable hosts of a cluster. Dropping it releases the lock.
#[derive(Debug)]
pub struct ClusterLock {
    lost: watch::Receiver<Option<Holder>>,
    /// One task per host. Dropping the set ends them.
    _holding: JoinSet<()>,
    /// Keeps the SSH sessions usable.
    _control: Arc<Control>,
}

impl ClusterLock {
    /// Locks the cluster, or returns [`LockError::InUse`].
    pub async fn acquire(control: &Arc<Control>, purpose: Use) -> Result<Self, LockError> {
        Self::lock(control, purpose, LockMode::Take).await
    }

    /// Like [`acquire`](Self::acquire), for a caller that tries again: it never waits for the holder.
    pub async fn try_acquire(control: &Arc<Control>, purpose: Use) -> Result<Self, LockError> {
        Self::lock(control, purpose, LockMode::Try).await
    }

    /// Locks the cluster, and takes the lock away from another holder.
    pub async fn seize(control: &Arc<Control>, purpose: Use) -> Result<Self, LockError> {
        Self::lock(control, purpose, LockMode::Seize).await
    }

    /// Waits until another command has taken the cluster over, and returns its description.
    pub fn lost(&self) -> impl Future<Output = Holder> + Send + 'static {
        let mut lost = self.lost.clone();
        async move {
            let holder = lost.wait_for(Option::is_some).await;
            let holder = holder.ok().and_then(|holder| holder.clone());
            match holder {
                Some(holder) => holder,
                None => std::future::pending().await,
            }
        }
    }

    async fn lock(control: &Arc<Control>, purpose: Use, mode: LockMode) -> Result<Self, LockError> {
        let holder =
            serde_json::to_string(&Holder::this_command()).expect("a holder is plain data");
        let claims: Vec<Claim> = control
            .sessions()
            .map(|session| Claim {
                session: Arc::clone(session),
                purpose,
                holder: holder.clone(),
                selector: control.selector().to_owned(),
            })
            .collect();
        let (taken_over, lost) = watch::channel(None);
        let mut holding = JoinSet::new();
        // The command that locks the first host gets the others too. Otherwise two commands could
        // refuse each other.
        let (first, rest) = claims.split_at(claims.len().min(1));
        for claims in [first, rest] {
            let locking = claims.iter().map(|claim| claim.lock(mode));
            for (claim, locked) in claims.iter().zip(join_all(locking).await) {
                holding.spawn(claim.clone().hold(locked?, taken_over.clone()));
            }
        }
        Ok(Self {
            lost,
            _holding: holding,
            _control: Arc::clone(control),
        })
    }
}

impl Holder {
    pub fn this_command() -> Self {
        let user = nix::unistd::User::from_uid(nix::unistd::getuid());
        let host = nix::unistd::gethostname().unwrap_or_default();
        let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            command: format!("ordeal {}", secrets::typed_arguments()),
            user: user.ok().flatten().map_or_else(String::new, |it| it.name),
            host: host.to_string_lossy().into_owned(),
            pid: std::process::id(),
            since_s: since.as_secs(),
        }
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            command,
            user,
            host,
            pid,
            since_s,
        } = self;
        let since = SystemTime::UNIX_EPOCH + Duration::from_secs(*since_s);
        let since = humantime::format_rfc3339_seconds(since);
        write!(
            f,
            "`{command}` ({user}@{host}, process {pid}, since {since})"
        )
    }
}

/// The lock of one host.
#[derive(Clone, Debug)]
struct Claim {
    session: Arc<Session>,
    purpose: Use,
    /// A [`Holder`] as JSON.
    holder: String,
    selector: String,
}

impl Claim {
    /// Locks the host, or returns [`LockError::InUse`].
    async fn lock(&self, mode: LockMode) -> Result<Pending, LockError> {
        let conflicting = self
            .purpose
            .conflicting(mode)
            .split(' ')
            .map(String::from)
            .collect();
        let request = &Encoded::new(&HoldLock {
            purpose: self.purpose.name().into(),
            conflicting,
            holder: self.holder.clone(),
            mode,
        });
        let failed = |output| LockError::Failed {
            host: self.session.name().to_owned(),
            output,
        };
        let locking = async {
            let mut held = self.session.begin(request, true).await?;
            let (FrameKind::Reply, reply) = held
                .next()
                .await
                .map_err(|it| self.session.explain(request, it))?
            else {
                return Ok(held);
            };
            let other: String = self.session.decode(request, &reply)?;
            let holder = serde_json::from_str(&other)
                .map_err(|_| failed(format!("it is held by {other:?}")))?;
            Err(LockError::InUse {
                holder,
                selector: self.selector.clone(),
            })
        };
        timeout(ANSWER_TIMEOUT, locking)
            .await
            .unwrap_or_else(|_| Err(failed(format!("no answer within {ANSWER_TIMEOUT:?}"))))
    }

    /// Sends heartbeats. Locks the host again if the connection is lost.
    async fn hold(self, mut held: Pending, taken_over: watch::Sender<Option<Holder>>) {
        loop {
            send_heartbeats(held).await;
            held = loop {
                match self.lock(LockMode::Resume).await {
                    Ok(held) => break held,
                    Err(LockError::InUse { holder, .. }) => {
                        taken_over.send_replace(Some(*holder));
                        return;
                    }
                    Err(_) => sleep(RECONNECT_INTERVAL).await,
                }
            };
        }
    }
}

/// Sends heartbeats until the lock is lost.
async fn send_heartbeats(mut held: Pending) {
    loop {
        match timeout(HEARTBEAT_INTERVAL, held.next()).await {
            Ok(Ok((FrameKind::Credit, _))) => {}
            Err(_) if held.send_input(b".").is_ok() => {}
            _ => return,
        }
    }
}
