//! Contains a panic within the work on one aggregate, so that a broken invariant does not stop the service.
//!
//! Folds and deciders are deterministic, so a restarted process would receive the same message and panic again. The
//! caller of [`contain`] instead discards whatever the work was changing, and raises an incident with [`CODE`].

use std::{
    any::Any,
    cell::{Cell, RefCell},
    fmt,
    future::poll_fn,
    panic::{self, AssertUnwindSafe},
    sync::Once,
    task::Poll,
};

use tokio::task::JoinError;

/// The code of the incident that reports a [`Violation`].
pub const CODE: &str = domain::incident::INVARIANT_VIOLATED;

/// A contained panic.
///
/// INVARIANT: it contains only text from the source code, because incidents are stored and sent to notification
/// destinations. That also makes each repetition equal to the open incident, so that it raises no other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The file and line of the panic.
    location: Option<String>,
    /// The panic's message, if it is a literal. A formatted one, such as that of `assert_eq!`, can quote user data.
    message: Option<&'static str>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an internal invariant was violated")?;
        if let Some(location) = &self.location {
            write!(f, " at {location}")?;
        }
        if let Some(message) = self.message {
            write!(f, ": {message}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Violation {}

thread_local! {
    /// The location of the panic that is unwinding this thread. Only a panic hook has access to it.
    static LOCATION: Cell<Option<String>> = const { Cell::new(None) };
    static FIRST: RefCell<Option<Violation>> = const { RefCell::new(None) };
}

/// Runs `work`, and returns its panic as an error. After an error, whatever `work` borrowed mutably may be partly
/// updated.
pub fn contain<T>(work: impl FnOnce() -> T) -> Result<T, Violation> {
    install_hook();
    LOCATION.set(None);
    panic::catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let violation = describe(payload.as_ref());
        FIRST.with_borrow_mut(|first| {
            first.get_or_insert_with(|| violation.clone());
        });
        violation
    })
}

/// Like [`contain`], for a future. Its locks and permits are released as the panic unwinds.
pub fn contain_async<F: Future>(work: F) -> impl Future<Output = Result<F::Output, Violation>> {
    let mut work = Box::pin(work);
    poll_fn(
        move |context| match contain(|| work.as_mut().poll(context)) {
            Ok(progress) => progress.map(Ok),
            Err(violation) => Poll::Ready(Err(violation)),
        },
    )
}

/// Runs `work` on a blocking thread. Its panic continues in the calling task, where [`contain_async`] receives it.
/// Fails only if the runtime is shutting down.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    match tokio::task::spawn_blocking(|| contain(work)).await? {
        Ok(result) => Ok(result),
        Err(violation) => panic::resume_unwind(Box::new(violation)),
    }
}

/// Returns the first violation that this thread has contained since the last call. A simulation runs all services on
/// one thread, and fails even if a crash kept the incident from being stored.
pub fn take_first_on_this_thread() -> Option<Violation> {
    FIRST.take()
}

fn describe(payload: &(dyn Any + Send)) -> Violation {
    if let Some(from_other_thread) = payload.downcast_ref::<Violation>() {
        return from_other_thread.clone();
    }
    let violation = Violation {
        location: LOCATION.take(),
        message: payload.downcast_ref::<&'static str>().copied(),
    };
    tracing::error!(%violation, "contained a panic");
    violation
}

/// Records the location of each panic. The previous hook still prints the whole message to standard error.
fn install_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let location = info
                .location()
                .map(|it| format!("{}:{}", it.file(), it.line()));
            // The variable no longer exists while its thread is exiting.
            let _ = LOCATION.try_with(|it| it.set(location));
            previous(info);
        }));
    });
}
