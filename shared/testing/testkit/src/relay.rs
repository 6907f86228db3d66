//! A TCP proxy in front of a server, which can delay, stall or drop its connections.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep_until},
};

use crate::http::listen;

/// The maximum number of bytes that one connection reads at a time.
const CHUNK_BYTES: usize = 64 * 1024;

/// A TCP proxy that clients connect to instead of the server. Dropping it closes its listener and all connections.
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
    /// The number of calls to [`Relay::cut`]. Each open connection closes when this number changes.
    cuts: u64,
}

impl Relay {
    /// Starts a relay to the nats-server at `url`, which runs on this machine.
    pub async fn start(url: &str) -> Self {
        let Ok(target) = url.trim_start_matches("nats://").parse() else {
            panic!("invalid address `{url}`");
        };
        let (listener, address) = listen().await;
        let (link, link_receiver) = watch::channel(LinkConditions::default());
        let open_count = Arc::new(AtomicUsize::new(0));
        let mut accepting = JoinSet::new();
        let count = Arc::clone(&open_count);
        accepting.spawn(async move {
            let mut all = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                let (link, count) = (link_receiver.clone(), Arc::clone(&count));
                all.spawn(async move {
                    count.fetch_add(1, Ordering::Relaxed);
                    relay_connection(client, target, link).await;
                    count.fetch_sub(1, Ordering::Relaxed);
                });
            }
        });
        Self {
            address,
            conditions: link,
            connections: open_count,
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
            .send_modify(|link| (link.delayed_prefix, link.delay) = (prefix, each_way));
    }

    /// Stops all traffic without closing any connection. New connections get no response.
    pub fn stall(&self) {
        self.conditions.send_modify(|link| link.is_stalled = true);
    }

    /// Closes every connection but continues to accept new ones.
    pub fn cut(&self) {
        self.conditions.send_modify(|link| link.cuts += 1);
    }
}

async fn relay_connection(
    client: TcpStream,
    target: SocketAddr,
    mut link: watch::Receiver<LinkConditions>,
) {
    if link.wait_for(|link| !link.is_stalled).await.is_err() {
        return;
    }
    let initial_cuts = link.borrow().cuts;
    let Ok(upstream) = TcpStream::connect(target).await else {
        return;
    };
    for stream in [&client, &upstream] {
        if stream.set_nodelay(true).is_err() {
            return;
        }
    }
    let ((client_reads, client_writes), (upstream_reads, upstream_writes)) =
        (client.into_split(), upstream.into_split());
    tokio::select! {
        () = pump(client_reads, upstream_writes, link.clone()) => {}
        () = pump(upstream_reads, client_writes, link.clone()) => {}
        _ = link.wait_for(|link| link.cuts != initial_cuts) => {}
    }
}

/// Forwards bytes in one direction until the connection closes.
async fn pump(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut link: watch::Receiver<LinkConditions>,
) {
    let (sender, mut chunks) = mpsc::unbounded_channel();
    let settings = link.clone();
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
            if sender.send((due, chunk)).is_err() {
                return;
            }
        }
    };
    let writing = async move {
        while let Some((due, chunk)) = chunks.recv().await {
            if let Some(due) = due {
                sleep_until(due).await;
            }
            let is_open = link.wait_for(|link| !link.is_stalled).await.is_ok();
            if !is_open || to.write_all(&chunk).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}
