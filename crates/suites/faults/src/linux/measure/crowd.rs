//! Emulates thousands of members in one process for a single real agent, over real connections and the real wire
//! format.
//!
//! Each member echoes the fingerprint that it receives, so it always agrees with the agent. That costs the agent as
//! much as a quiet cluster does, and the emulation needs no member tables. It cannot show the cost of changes: no
//! member dies or writes.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::process::id;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tidings_core::internal::{KeyValueUpdate, NodeDelta};
use tidings_core::wire::frame::{self, FrameDecoder};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Packet, Status, decode, encode, hash_of};
use tidings_core::{Address, DecodeLimits, NodeId, Run, ValueStatus};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// The agent's default cluster id.
const CLUSTER: &str = "default-cluster";
const PORT: u16 = 7000;
/// The number of key-values per emulated member, the same as the real agent has.
const KEYS: u64 = super::flock::KEYS as u64;
/// How many members, with their key-values, fit in one packet of a table transfer.
const A_PIECE: usize = 40;
/// The timeout for connecting to, reading from and writing to the agent.
const PATIENCE: Duration = Duration::from_secs(6);
/// The agent's gossip interval. The emulated members spread their dials across it.
const ROUND_MS: u64 = 1_000;

/// What each member publishes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Keys {
    Usual,
    OwnService,
    /// So many instances of a service that all members offer.
    Instances(u8),
}

impl Keys {
    pub(super) fn instances(self) -> u64 {
        match self {
            Keys::Usual => 0,
            Keys::OwnService => 1,
            Keys::Instances(count) => count.into(),
        }
    }
}

/// The emulated members, which stop on drop.
#[derive(Debug)]
pub(super) struct Crowd {
    seed: Address,
    key_values: usize,
    _end: oneshot::Sender<()>,
}

/// The state that all emulated members share.
struct Shared {
    /// Sorted by hash.
    members: Vec<Member>,
    /// The agent's address and fingerprint, from its latest message.
    agent: Mutex<Option<(SocketAddr, u64)>>,
    /// A counter from which the next dialling member is derived.
    turn: AtomicU64,
}

struct Member {
    id: NodeId,
    hash: NodeHash,
    run: Run,
    address: SocketAddrV4,
    counter: AtomicU64,
    key_values: Vec<KeyValueUpdate>,
}

impl Crowd {
    /// Starts `count` emulated members, each listening on its own address.
    pub(super) fn start(count: u16, keys: Keys) -> Result<Crowd> {
        allow_files(u64::from(count) + 1_000)?;
        let mut members = (0..count).map(|number| Member::new(number, keys)).collect::<Result<Vec<_>>>()?;
        members.sort_by_key(|member| member.hash);
        let seed = members.first().context("the crowd has no members")?.id.gossip_advertise_addr().clone();
        let key_values = members.iter().map(|member| member.key_values.len()).sum();
        let shared = Arc::new(Shared { members, agent: Mutex::new(None), turn: AtomicU64::new(0) });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listeners = runtime.block_on(listen(&shared))?;
        let (end, ended) = oneshot::channel::<()>();
        thread::spawn(move || {
            for (at, listener) in listeners.into_iter().enumerate() {
                runtime.spawn(accept(Arc::clone(&shared), at, listener));
            }
            let _ = runtime.block_on(ended);
        });
        Ok(Crowd { seed, key_values, _end: end })
    }

    /// Returns how many key-values all members have together.
    pub(super) fn key_values(&self) -> usize {
        self.key_values
    }

    /// Returns one member's gossip address, for use as the agent's seed.
    pub(super) fn seed(&self) -> String {
        self.seed.to_string()
    }
}

async fn listen(shared: &Shared) -> Result<Vec<TcpListener>> {
    let mut listeners = Vec::with_capacity(shared.members.len());
    for Member { address, .. } in &shared.members {
        let listener = TcpListener::bind(address).await;
        listeners.push(listener.with_context(|| format!("cannot listen at {address}"))?);
    }
    Ok(listeners)
}

async fn accept(shared: Arc<Shared>, at: usize, listener: TcpListener) {
    while let Ok((stream, _)) = listener.accept().await {
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            // Errors are harmless: the agent resumes an aborted exchange with another member.
            let _ = shared.answer_all(at, stream).await;
        });
    }
}

impl Member {
    fn new(number: u16, keys: Keys) -> Result<Member> {
        let [high, low] = number.to_be_bytes();
        let network = u8::try_from(64 + id() % 64)?;
        let host = Ipv4Addr::new(127, network, high, low);
        let id = NodeId::new(format!("member-{number}"), 1, Address::new(host.to_string(), PORT));
        let run = Run::new(u32::from(number) + 1).context("a run")?;
        let (hash, address) = (hash_of(CLUSTER, &id), SocketAddrV4::new(host, PORT));

        let pairs = match keys {
            Keys::Usual => {
                (1..=KEYS).map(|key| (format!("key-{key}"), format!("a value of the usual length, {key}"))).collect()
            }
            Keys::OwnService => vec![(format!("service.s{number}"), format!("{host}:8080"))],
            Keys::Instances(count) => {
                let instances =
                    (0..u16::from(count)).map(|id| (format!("worker-{id}"), format!("{host}:{}", 8080 + id)));
                let list = Vec::from_iter(instances.clone().map(|(id, address)| format!("{id}=serving,{address}")));
                let derived = [
                    ("agent.service.orders".into(), list.join(" ")),
                    ("service.orders".into(), format!("{host}:8080")),
                ];
                instances.map(|(id, address)| (format!("agent.instance.orders/{id}"), address)).chain(derived).collect()
            }
        };
        let update = |((key, value), version): ((String, String), u64)| KeyValueUpdate {
            key: key.into(),
            value: value.into(),
            version,
            status: ValueStatus::Set,
        };
        let key_values = pairs.into_iter().zip(1..).map(update).collect();
        Ok(Member { id, hash, run, address, counter: AtomicU64::new(1), key_values })
    }

    fn entry(&self) -> Entry {
        Entry {
            node: Named::Id(self.id.clone()),
            run: self.run,
            incarnation: 0,
            status: Status::Live { seen_ms: 500 },
            max_version: self.key_values.len() as u64,
            last_gc_version: 0,
        }
    }

    fn key_values(&self) -> NodeDelta {
        let version = Some(self.key_values.len() as u64);
        NodeDelta {
            node_id: self.id.clone(),
            from_version_excluded: 0,
            last_gc_version: 0,
            key_values: self.key_values.clone(),
            max_version: version,
            sender_complete_version: version,
            run: Some(self.run),
        }
    }
}

impl Shared {
    fn message(&self, member: &Member, kind: Kind, fingerprint: u64) -> Message {
        Message {
            fingerprint,
            ..Message::new(kind, member.hash, member.run, member.counter.fetch_add(1, Ordering::Relaxed))
        }
    }

    /// Answers the agent's messages on one inbound connection, as the member at index `at`.
    async fn answer_all(self: &Arc<Self>, at: usize, mut stream: TcpStream) -> Result<()> {
        let member = &self.members[at];
        let mut decoder = FrameDecoder::new(1 << 20);
        while let Some(asked) = read(&mut stream, &mut decoder).await? {
            if let Some(Named::Id(agent)) = asked.own.as_ref().map(|own| &own.node) {
                let address = agent.gossip_advertise_addr().to_string().parse()?;
                *self.agent.lock().unwrap_or_else(PoisonError::into_inner) = Some((address, asked.fingerprint));
            } else if let Some(agent) = &mut *self.agent.lock().unwrap_or_else(PoisonError::into_inner) {
                agent.1 = asked.fingerprint;
            }
            let Some(answer) = self.answer(member, &asked) else { break };
            write(&mut stream, answer).await?;
            // The crowd dials the agent as often as the agent dials the crowd, as in a real cluster.
            if asked.kind == Kind::Open && asked.known > 0 && asked.cursor.is_none() {
                let shared = Arc::clone(self);
                tokio::spawn(async move { shared.dial().await });
            }
        }
        Ok(())
    }

    fn answer(&self, member: &Member, asked: &Message) -> Option<Message> {
        let kind = if asked.kind == Kind::More { Kind::More } else { Kind::Answer };
        let mut answer = self.message(member, kind, asked.fingerprint);
        answer.own = (asked.own.is_some() || asked.who).then(|| member.entry());
        if let Some(from) = asked.cursor {
            let start = self.members.partition_point(|member| member.hash < from);
            self.tell(&mut answer, self.members[start..].iter().take(A_PIECE));
            answer.next = self.members.get(start + A_PIECE).map(|member| member.hash);
        } else if !asked.wants.is_empty() {
            let wanted = self.members.iter().filter(|member| asked.wants.contains(&member.hash));
            self.tell(&mut answer, wanted.take(A_PIECE));
        } else if asked.kind == Kind::More && !asked.who {
            return None;
        }
        Some(answer)
    }

    fn tell<'a>(&self, answer: &mut Message, members: impl Iterator<Item = &'a Member>) {
        for member in members {
            answer.rumours.push(member.entry());
            answer.delta.node_deltas.push(member.key_values());
        }
    }

    /// Dials the agent from a pseudo-random member, at a pseudo-random point of the round.
    async fn dial(&self) -> Result<()> {
        // Multiples of the golden ratio spread evenly over members and time, with no random generator.
        let turn = self.turn.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        sleep(Duration::from_millis((turn >> 20) % ROUND_MS)).await;
        let agent = *self.agent.lock().unwrap_or_else(PoisonError::into_inner);
        let (address, fingerprint) = agent.ok_or_else(|| anyhow!("no agent yet"))?;
        let at = usize::try_from((turn >> 32) % self.members.len() as u64)?;
        let member = &self.members[at];
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddrV4::new(*member.address.ip(), 0).into())?;
        let mut stream = timeout(PATIENCE, socket.connect(address)).await??;
        let mut message = self.message(member, Kind::Open, fingerprint);
        message.known = u32::try_from(self.members.len() + 1)?;
        message.void_after_ms = u32::try_from(PATIENCE.as_millis())?;
        write(&mut stream, message).await?;
        read(&mut stream, &mut FrameDecoder::new(1 << 20)).await?;
        Ok(())
    }
}

/// Reads the next message, or returns `None` if the peer has closed the connection.
async fn read(stream: &mut TcpStream, decoder: &mut FrameDecoder) -> Result<Option<Message>> {
    loop {
        let count = timeout(PATIENCE, stream.read(decoder.space())).await??;
        if count == 0 {
            return Ok(None);
        }
        if let Some(packet) = decoder.advance(count)? {
            return Ok(Some(decode(&packet, &DecodeLimits::default())?.packet.message));
        }
    }
}

async fn write(stream: &mut TcpStream, message: Message) -> Result<()> {
    let cluster_id = if message.own.is_some() { CLUSTER } else { "" };
    let packet = encode(&Packet { cluster_id: cluster_id.into(), message });
    Ok(timeout(PATIENCE, stream.write_all(&frame::encode(&packet)?)).await??)
}

/// Raises the open-file limit to at least `count`, since each member needs a listening socket.
fn allow_files(count: u64) -> Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current.is_some_and(|current| current < count) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(count), maximum })
            .with_context(|| format!("this process may not have {count} files open; raise 'ulimit -n'"))?;
    }
    Ok(())
}
