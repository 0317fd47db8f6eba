//! The web page that shows the cluster through one or more nodes.
//!
//! The browser loads a single document without external references. It is assembled on first use from `index.html`,
//! `style.css` and the files in `script/`, which share one scope, in the order of [`SCRIPTS`]. Their types are
//! in JSDoc comments and in `script/types.d.ts`.

mod guide;

use std::sync::LazyLock;

use axum::http::{HeaderName, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde::Serialize;
use serde_json::json;

use super::problem::Problem;

const SCRIPTS: &[&str] = &[
    include_str!("page/script/text.js"),
    include_str!("page/script/parts.js"),
    include_str!("page/script/controls.js"),
    include_str!("page/script/client.js"),
    include_str!("page/script/link.js"),
    include_str!("page/script/reading.js"),
    include_str!("page/script/route.js"),
    include_str!("page/script/session.js"),
    include_str!("page/script/picture.js"),
    include_str!("page/script/present.js"),
    include_str!("page/script/overview.js"),
    include_str!("page/script/subject.js"),
    include_str!("page/script/timeline.js"),
    include_str!("page/script/views.js"),
    include_str!("page/script/services.js"),
    include_str!("page/script/members.js"),
    include_str!("page/script/key-form.js"),
    include_str!("page/script/key-table.js"),
    include_str!("page/script/keys.js"),
    include_str!("page/script/shared.js"),
    include_str!("page/script/log.js"),
    include_str!("page/script/charts.js"),
    include_str!("page/script/about.js"),
    include_str!("page/script/main.js"),
];

/// The assembled page, with the nonce placeholders still in it.
static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let document = include_str!("page/index.html").replace("{{style}}", include_str!("page/style.css"));
    document.replace("{{script}}", &SCRIPTS.concat())
});

/// A node whose view of the cluster the page can show.
#[derive(Clone, Debug, Serialize)]
pub struct PageNode {
    /// The node's name.
    pub name: String,
    /// The path prefix of the node's API, such as `/nodes/one`. It may be empty.
    pub api: String,
    /// Whether the page hides its controls for changing keys.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// Whether the node has `/v1/services`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub services: bool,
    /// Whether the node has `/v1/shared`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
    /// Whether the node has `/v1/history`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub history: bool,
}

/// Returns the routes of the page: `/`, `/guide`, and `/page.json`, which lists `nodes`.
pub fn router(nodes: Vec<PageNode>) -> Router {
    let list = async move || Json(json!({"nodes": nodes}));
    // When nested at `/cluster`, the page is not served at `/cluster/`, so the guide links to `index.html`.
    let router =
        Router::new().route("/", get(document)).route("/index.html", get(document)).route("/guide", get(guide::guide));
    router.route("/page.json", get(list))
}

/// Serves the page. Its content security policy allows only the style and script that carry a fresh nonce, so a key or
/// value could not run as code even if it were inserted as markup.
async fn document() -> Result<Response, Problem> {
    serve(&DOCUMENT)
}

/// Fills in a fresh nonce and serves `document` with the security headers.
fn serve(document: &str) -> Result<Response, Problem> {
    let nonce = nonce()?;
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; img-src data:; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
         trusted-types 'none'"
    );
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    ];
    Ok((headers, Html(document.replace("{{nonce}}", &nonce))).into_response())
}

fn nonce() -> Result<String, Problem> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| {
        let detail = format!(
            "the system provides no random bytes ({error}), which the web UI needs; the API works without them"
        );
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "no-random-bytes", detail)
    })?;
    Ok(base16ct::lower::encode_string(&bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_page_is_complete_and_self_contained() {
        assert_eq!(DOCUMENT.matches("{{").count(), 2, "a part is missing");
        assert_eq!(DOCUMENT.matches("nonce=\"{{nonce}}\"").count(), 2);
        for outside in ["src=\"", "@import", "url(", "import(", "https:", "<link rel=\"stylesheet"] {
            assert!(!DOCUMENT.contains(outside), "{outside}");
        }
    }

    #[test]
    fn text_never_becomes_markup() {
        for way in ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "setAttribute(\"on"] {
            assert!(!SCRIPTS.concat().contains(way), "{way}");
        }
    }

    #[test]
    fn page_nonces_are_unique() {
        let (one, two) = (nonce().unwrap(), nonce().unwrap());
        assert!(one.len() == 32 && one != two);
    }
}
