use std::time::Duration;

use tidings_services::Offer;
use tokio::signal;
use tokio_util::sync::CancellationToken;
use tower::BoxError;

/// Runs a server that shuts down gracefully once `stop` is cancelled.
pub async fn run(
    server: impl IntoFuture<Output = Result<(), impl Into<BoxError>>>,
    offer: Offer,
    stop: &CancellationToken,
) -> Result<(), BoxError> {
    let result = tokio::select! {
        result = server => result.map_err(Into::into),
        result = stop_on_signal(&offer, stop) => result,
    };
    result.inspect_err(|error| offer.fail(&error.to_string()))
}

async fn stop_on_signal(offer: &Offer, stop: &CancellationToken) -> Result<(), BoxError> {
    #[cfg(unix)]
    let mut terminate = signal::unix::signal(signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = signal::windows::ctrl_shutdown()?;
    tokio::select! {
        result = signal::ctrl_c() => result?,
        _ = terminate.recv() => {}
    }

    offer.drain("stopping").await;
    stop.cancel();
    tokio::time::sleep(Duration::from_secs(10)).await;
    eprintln!("stopping although calls are still open");
    Ok(())
}
