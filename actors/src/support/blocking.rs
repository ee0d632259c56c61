//! Runs blocking disk I/O off the actors' thread.

use baton_storage::Completion;

/// Runs `work` on a blocking thread, or inline in a simulation.
///
/// # Panics
///
/// Panics if `work` panics.
pub(crate) async fn blocking<T: Send + 'static>(
    completion: Completion,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    match completion {
        Completion::Inline => work(),
        #[allow(clippy::disallowed_methods, reason = "a simulation does not come here")]
        Completion::Thread => match tokio::task::spawn_blocking(work).await {
            Ok(done) => done,
            Err(failed) => std::panic::resume_unwind(failed.into_panic()),
        },
    }
}
