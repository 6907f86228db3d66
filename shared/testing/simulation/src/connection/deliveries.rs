//! Deliveries to a process, and its acknowledgments.

use std::sync::Arc;

use async_trait::async_trait;
use journal::{
    Unavailable,
    delivery::{Acknowledge, Deliveries, Delivery, Handle, OutstandingCounter},
    stored::Entry,
    tail::Tail,
    turn::{Turn, Turns},
};
use tokio::time::{Duration, sleep_until};

use super::{CallKind, ProcessLink};

pub(super) struct FaultyDeliveries {
    inner: Box<dyn Deliveries>,
    link: Arc<ProcessLink>,
    /// A delivery that has arrived but has not been returned yet. It is kept here so that it is not lost while the
    /// process is paused.
    waiting: Option<Delivery>,
}

impl FaultyDeliveries {
    pub fn new(inner: Box<dyn Deliveries>, link: &Arc<ProcessLink>) -> Self {
        Self {
            inner,
            link: Arc::clone(link),
            waiting: None,
        }
    }
}

#[async_trait]
impl Deliveries for FaultyDeliveries {
    async fn next(&mut self) -> Delivery {
        if self.waiting.is_none() {
            self.link.wait_until_running().await;
            while self.link.network.is_in_outage() {
                sleep_until(self.link.network.outage_until()).await;
            }
            self.waiting = Some(self.inner.next().await);
        }
        self.link.wait_until_running().await;
        match self.waiting.take() {
            Some(delivery) => {
                self.link.notify_delivered(&delivery.message);
                Delivery {
                    handle: Arc::new(FaultyAcknowledger {
                        inner: Arc::clone(&delivery.handle),
                        link: Arc::clone(&self.link),
                    }),
                    ..delivery
                }
            }
            None => std::future::pending().await,
        }
    }

    fn outstanding_counter(&self) -> OutstandingCounter {
        self.inner.outstanding_counter()
    }

    async fn stop(self: Box<Self>) -> Result<(), Unavailable> {
        let number = self.link.transmit_call(CallKind::Other).await;
        let stopped = self.inner.stop().await;
        self.link.transmit_response(CallKind::Other, number).await;
        stopped
    }
}

struct FaultyAcknowledger {
    inner: Handle,
    link: Arc<ProcessLink>,
}

#[async_trait]
impl Acknowledge for FaultyAcknowledger {
    async fn ack(&self) -> Result<(), Unavailable> {
        self.link.transmit_call(CallKind::Ack).await;
        if self.link.should_drop_ack() {
            return Ok(());
        }
        self.inner.ack().await
    }

    async fn in_progress(&self) -> Result<(), Unavailable> {
        self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("report progress")?;
        self.inner.in_progress().await
    }

    fn release(&self) {
        self.inner.release();
    }

    async fn retry_later(&self, delay: Duration) -> Result<(), Unavailable> {
        self.link.transmit_call(CallKind::Other).await;
        if self.link.should_drop_ack() {
            return Ok(());
        }
        self.inner.retry_later(delay).await
    }
}

/// A subscription that delivers nothing while its process is paused or dead.
pub(super) struct Pausable<T> {
    inner: T,
    link: Arc<ProcessLink>,
}

impl<T> Pausable<T> {
    pub fn new(inner: T, link: &Arc<ProcessLink>) -> Self {
        let link = Arc::clone(link);
        Self { inner, link }
    }
}

#[async_trait]
impl Tail for Pausable<Box<dyn Tail>> {
    async fn next(&mut self) -> Entry {
        self.link.wait_until_running().await;
        self.inner.next().await
    }

    async fn next_batch(&mut self, max: usize) -> Vec<Entry> {
        self.link.wait_until_running().await;
        self.inner.next_batch(max).await
    }
}

#[async_trait]
impl Turns for Pausable<Box<dyn Turns>> {
    async fn next(&mut self) -> Turn {
        self.link.wait_until_running().await;
        self.inner.next().await
    }
}
