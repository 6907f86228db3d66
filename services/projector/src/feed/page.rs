//! A page of stored events, held until the client has received it.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use host::mutex::lock;
use tokio::{task::AbortHandle, time::sleep};

use super::{slots::PagePermit, watch::FellBehind};

/// The time limit for a client to consume a whole page. A connection that reads nothing can stay open for this
/// long, while an active client consumes a page in milliseconds. Without the limit, a stalled client would hold
/// both memory and a `PagePermit` that other clients are waiting for.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Events that have been read but not sent yet, and the `PagePermit` under which they were read. The page holds the
/// permit, so that the number of permits limits the number of pages in memory.
pub struct Page<T> {
    buffer: Arc<Mutex<PageBuffer<T>>>,
    timeout_task: Option<AbortHandle>,
}

struct PageBuffer<T> {
    unsent: VecDeque<T>,
    permit: Option<PagePermit>,
    fell_behind: bool,
}

impl<T: Send + 'static> Page<T> {
    pub fn empty() -> Self {
        let held = PageBuffer {
            unsent: VecDeque::new(),
            permit: None,
            fell_behind: false,
        };
        Self {
            buffer: Arc::new(Mutex::new(held)),
            timeout_task: None,
        }
    }

    pub fn new(unsent: VecDeque<T>, permit: PagePermit) -> Self {
        if unsent.is_empty() {
            return Self::empty();
        }
        let held = Arc::new(Mutex::new(PageBuffer {
            unsent,
            permit: Some(permit),
            fell_behind: false,
        }));
        // While the connection's send buffer is full, nothing polls for the next event, so only a timer can detect
        // the stall.
        let page = Arc::downgrade(&held);
        let timeout_task = tokio::spawn(async move {
            sleep(PAGE_TIMEOUT).await;
            if let Some(held) = page.upgrade() {
                lock(&held).release();
            }
        });
        Self {
            buffer: held,
            timeout_task: Some(timeout_task.abort_handle()),
        }
    }

    pub fn is_empty(&self) -> bool {
        lock(&self.buffer).unsent.is_empty()
    }

    /// Returns the next event. Once the page is exhausted, releases the permit and returns `None`.
    pub fn pop(&mut self) -> Result<Option<T>, FellBehind> {
        let next = {
            let mut buffer = lock(&self.buffer);
            if buffer.fell_behind {
                return Err(FellBehind);
            }
            let next = buffer.unsent.pop_front();
            if next.is_none() {
                buffer.permit = None;
            }
            next
        };
        if next.is_none()
            && let Some(timeout_task) = self.timeout_task.take()
        {
            timeout_task.abort();
        }
        Ok(next)
    }
}

impl<T> PageBuffer<T> {
    fn release(&mut self) {
        self.fell_behind = !self.unsent.is_empty();
        self.unsent = VecDeque::new();
        self.permit = None;
    }
}

impl<T> Drop for Page<T> {
    fn drop(&mut self) {
        if let Some(timeout_task) = &self.timeout_task {
            timeout_task.abort();
        }
    }
}
