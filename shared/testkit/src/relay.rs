//! A TCP relay to a server that can delay, stall or drop its connections.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep_until},
};

/// The maximum number of bytes that one connection reads at a time.
const CHUNK_BYTES: usize = 64 * 1024;

/// An address that clients connect to instead of the server's. Dropping the relay closes it.
pub struct Relay {
    address: SocketAddr,
    conditions: watch::Sender<LinkConditions>,
    connections: Arc<AtomicUsize>,
    _accepting: JoinSet<()>,
}

#[derive(Clone, Copy, Default)]
struct LinkConditions {
    delay: Duration,
    /// Only writes that start with this prefix are delayed.
    delayed_prefix: &'static str,
    is_stalled: bool,
    /// The number of times the connections were cut.
    cuts: u64,
}

impl Relay {
    /// Starts a relay to the nats-server at `url`, which runs on this machine.
    pub async fn start(url: &str) -> Self {
        let Ok(target) = url.trim_start_matches("nats://").parse() else {
            panic!("invalid address `{url}`");
        };
        let listener = match TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await {
            Ok(listener) => listener,
            Err(error) => panic!("cannot bind a port for the relay: {error}"),
        };
        let address = match listener.local_addr() {
            Ok(address) => address,
            Err(error) => panic!("the relay has no address: {error}"),
        };
        let (wire, carrying) = watch::channel(LinkConditions::default());
        let carried = Arc::new(AtomicUsize::new(0));
        let mut accepting = JoinSet::new();
        let count = Arc::clone(&carried);
        accepting.spawn(async move {
            let mut all = JoinSet::new();
            while let Ok((near, _)) = listener.accept().await {
                let (wire, count) = (carrying.clone(), Arc::clone(&count));
                all.spawn(async move {
                    count.fetch_add(1, Ordering::Relaxed);
                    relay_connection(near, target, wire).await;
                    count.fetch_sub(1, Ordering::Relaxed);
                });
            }
        });
        Self {
            address,
            conditions: wire,
            connections: carried,
            _accepting: accepting,
        }
    }

    pub fn port(&self) -> u16 {
        self.address.port()
    }

    pub fn url(&self) -> String {
        format!("nats://{}", self.address)
    }

    /// Returns true while a client is connected through the relay.
    pub fn is_used(&self) -> bool {
        self.connections.load(Ordering::Relaxed) > 0
    }

    /// Delays all bytes sent from now on, in each direction.
    pub fn delay(&self, each_way: Duration) {
        self.delay_only("", each_way);
    }

    /// Delays the writes that start with `prefix`. Later bytes on the same connection are queued behind them.
    pub fn delay_only(&self, prefix: &'static str, each_way: Duration) {
        self.conditions
            .send_modify(|wire| (wire.delayed_prefix, wire.delay) = (prefix, each_way));
    }

    /// Stops all traffic without closing any connection. New connections get no response.
    pub fn stall(&self) {
        self.conditions.send_modify(|wire| wire.is_stalled = true);
    }

    /// Closes every connection but continues to accept new ones.
    pub fn cut(&self) {
        self.conditions.send_modify(|wire| wire.cuts += 1);
    }
}

async fn relay_connection(
    near: TcpStream,
    target: SocketAddr,
    mut wire: watch::Receiver<LinkConditions>,
) {
    if wire.wait_for(|wire| !wire.is_stalled).await.is_err() {
        return;
    }
    let breaks = wire.borrow().cuts;
    let Ok(far) = TcpStream::connect(target).await else {
        return;
    };
    for stream in [&near, &far] {
        if stream.set_nodelay(true).is_err() {
            return;
        }
    }
    let ((near_reads, near_writes), (far_reads, far_writes)) =
        (near.into_split(), far.into_split());
    tokio::select! {
        () = pump(near_reads, far_writes, wire.clone()) => {}
        () = pump(far_reads, near_writes, wire.clone()) => {}
        _ = wire.wait_for(|wire| wire.cuts != breaks) => {}
    }
}

/// Forwards bytes in one direction until the connection closes.
async fn pump(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut wire: watch::Receiver<LinkConditions>,
) {
    let (take, mut chunks) = mpsc::unbounded_channel();
    let settings = wire.clone();
    let reading = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let chunk = buffer.split_at(length).0.to_vec();
            let LinkConditions {
                delay,
                delayed_prefix: delayed,
                ..
            } = *settings.borrow();
            let is_delayed = chunk.starts_with(delayed.as_bytes());
            let due = is_delayed.then(|| Instant::now() + delay);
            if take.send((due, chunk)).is_err() {
                return;
            }
        }
    };
    let writing = async move {
        while let Some((due, chunk)) = chunks.recv().await {
            if let Some(due) = due {
                sleep_until(due).await;
            }
            let passes = wire.wait_for(|wire| !wire.is_stalled).await.is_ok();
            if !passes || to.write_all(&chunk).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}
