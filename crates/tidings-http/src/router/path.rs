//! The parameters in a request's path.

use axum::extract::{FromRequestParts, NestedPath, Path};
use axum::http::request::Parts;

use super::problem::Problem;

/// The route's own parameters, in order. One that the route lacks is empty.
///
/// Axum's `Path` also has the parameters of the path at which a service mounts the router, perhaps under the same names.
pub(crate) struct OwnPath<const N: usize>(pub(crate) [String; N]);

impl<S: Send + Sync, const N: usize> FromRequestParts<S> for OwnPath<N> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Path(all) = Path::<Vec<String>>::from_request_parts(parts, state).await?;
        let in_mount = match NestedPath::from_request_parts(parts, state).await {
            // `{{` is a literal brace.
            Ok(mount) => mount.as_str().replace("{{", "").matches('{').count(),
            Err(_) => 0,
        };
        let mut own = all.into_iter().skip(in_mount);
        Ok(OwnPath(std::array::from_fn(|_| own.next().unwrap_or_default())))
    }
}
