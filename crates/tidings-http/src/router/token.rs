//! The token that callers must send.

use std::fmt;

use axum::http::{HeaderMap, HeaderValue, header};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use subtle::ConstantTimeEq;
use tidings_tokio::internal::plain;

/// Minimum length of a token in bytes.
const SHORTEST: usize = 16;
/// Maximum length of a token in bytes.
const LONGEST: usize = 4_096;

/// The authorization scheme of a [proof](Token::proof_for).
const PROOF: &str = "Tidings-Proof";

/// A secret that grants access to the API. Generate one with `openssl rand -hex 32`.
#[derive(Clone)]
pub struct Token(Vec<u8>);

/// The error for an invalid [`Token`], or for an API that lacks one. It does not contain the rejected text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenError(pub(super) Fault);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Malformed { bytes: usize },
    Placeholder,
    Missing,
}

impl fmt::Display for TokenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Fault::Malformed { bytes } => write!(
                f,
                "a token has {SHORTEST} to {LONGEST} printable ASCII characters and no spaces, and this one has {bytes} \
                 bytes; `openssl rand -hex 32` makes one"
            ),
            Fault::Placeholder => f.write_str(
                "the token is a placeholder such as ${NAME} that was not filled in, so anybody can guess it; `openssl \
                 rand -hex 32` makes a real one",
            ),
            Fault::Missing => f.write_str(
                "the API has no token; give it one with ApiBuilder::token or read_token. Behind your own \
                 authentication, call ApiBuilder::allow_anonymous instead",
            ),
        }
    }
}

impl std::error::Error for TokenError {}

impl Token {
    /// Parses a token, stripping surrounding blanks and quotes.
    ///
    /// # Errors
    ///
    /// Returns an error unless the token has 16 to 4,096 printable ASCII characters and no spaces. A template's
    /// placeholder, such as `${NAME}`, `$(NAME)` or `{{ name }}`, is an error too.
    pub fn new(text: &str) -> Result<Token, TokenError> {
        let text = plain(text);
        if has_placeholder(text) {
            return Err(TokenError(Fault::Placeholder));
        }
        if !(SHORTEST..=LONGEST).contains(&text.len()) || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(TokenError(Fault::Malformed { bytes: text.len() }));
        }
        Ok(Token(text.as_bytes().to_vec()))
    }

    /// Compares the request's bearer token with this one in constant time. Returns `None` if the request has none.
    pub(crate) fn is_shown(&self, headers: &HeaderMap) -> Option<bool> {
        let (scheme, shown) = split(headers.get(header::AUTHORIZATION)?)?;
        // Strip quotes, which a client may have kept from a shared env file.
        let shown = str::from_utf8(shown).map_or(shown, |shown| plain(shown).as_bytes());
        scheme.eq_ignore_ascii_case(b"bearer").then(|| shown.ct_eq(&self.0).into())
    }

    /// Returns an `authorization` header that proves knowledge of the token to the agent `name`. An eavesdropper could
    /// only use it to read that agent's view of the members, which every member knows anyway.
    pub(crate) fn proof_for(&self, name: &str) -> String {
        // HMAC accepts a key of any length, so this cannot fail.
        let code = Hmac::<Sha256>::new_from_slice(&self.0).map(|mac| {
            let code = mac.chain_update(b"whom it sees: ").chain_update(name.as_bytes()).finalize().into_bytes();
            base16ct::lower::encode_string(&code)
        });
        format!("{PROOF} {}", code.unwrap_or_default())
    }

    /// Returns whether a request to the agent `name` contains a valid proof.
    pub(crate) fn is_proved(&self, name: &str, headers: &HeaderMap) -> bool {
        let shown = headers.get(header::AUTHORIZATION);
        shown.is_some_and(|shown| shown.as_bytes().ct_eq(self.proof_for(name).as_bytes()).into())
    }
}

/// Returns whether `text` has a variable that a shell or a template should have replaced. The marks alone do not count,
/// because a random password may contain them.
fn has_placeholder(text: &str) -> bool {
    let is_name = |name: &str| name.len() > 3 && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.: ".contains(c));
    let is_variable = |name: &str| is_name(name) && !name.contains(char::is_lowercase) && name.contains('_');
    let has = |(open, close): (&str, &str)| {
        (text.starts_with(open) && text.ends_with(close))
            || text.split(open).skip(1).filter_map(|rest| rest.split_once(close)).any(|(name, _)| is_name(name))
    };
    [("${", "}"), ("$(", ")"), ("{{", "}}")].into_iter().any(has)
        || text.strip_prefix(['$', '%']).is_some_and(|rest| is_variable(rest.trim_end_matches('%')))
}

/// Splits an `Authorization` value into its scheme and the rest, at the first space.
fn split(value: &HeaderValue) -> Option<(&[u8], &[u8])> {
    let value = value.as_bytes();
    let space = value.iter().position(|byte| *byte == b' ')?;
    Some((&value[..space], &value[space..]))
}

/// Compares in constant time.
impl PartialEq for Token {
    fn eq(&self, other: &Token) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

/// Hides the secret.
impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "0123456789abcdef";

    fn shown(authorization: &'static str) -> Option<bool> {
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, HeaderValue::from_static(authorization))]);
        Token::new(SECRET).unwrap().is_shown(&headers)
    }

    #[test]
    fn only_the_exact_token_grants_access() {
        assert_eq!(shown("Bearer 0123456789abcdef"), Some(true));
        assert_eq!(shown("bearer  0123456789abcdef "), Some(true));
        assert_eq!(shown("Bearer \"0123456789abcdef\""), Some(true));
        for wrong in ["Bearer 0123456789abcdeF", "Bearer 0123456789abcde", "Bearer 0123456789abcdef0", "Bearer "] {
            assert_eq!(shown(wrong), Some(false), "{wrong:?}");
        }
        for none in ["Bearer", "Basic 0123456789abcdef", "0123456789abcdef"] {
            assert_eq!(shown(none), None, "{none:?}");
        }
    }

    #[test]
    fn token_proof_is_agent_specific_and_hides_the_token() {
        let token = Token::new(SECRET).unwrap();
        let proof = token.proof_for("one");
        // Agents of all versions must agree on it. `printf 'whom it sees: one' | openssl dgst -sha256 -hmac 0123456789abcdef` prints it.
        assert_eq!(proof, "Tidings-Proof 2274ee97de2deb4981fc188df6bcdaaef7d9939c4257fef0368cddbc0d0b95b5");
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, HeaderValue::try_from(proof).unwrap())]);
        assert!(token.is_proved("one", &headers) && !token.is_proved("two", &headers));
        assert!(!Token::new("another-secret-word").unwrap().is_proved("one", &headers));
        assert!(token.is_shown(&headers).is_none() && !token.is_proved("one", &HeaderMap::new()));
    }

    #[test]
    fn unfilled_placeholder_is_no_token() {
        for unfilled in [
            "${TIDINGS_HTTP_TOKEN}",
            "\"${TIDINGS_HTTP_TOKEN:?}\"\n",
            "$(TIDINGS_HTTP_TOKEN)",
            "$(cat /run/secrets/token)",
            "{{ tidings_http_token }}",
            "{{.Values.httpToken}}",
            "${{secrets.HTTP_TOKEN}}",
            "production-${TOKEN}",
            "$TIDINGS_HTTP_TOKEN",
            "%TIDINGS_HTTP_TOKEN%",
        ] {
            assert_eq!(Token::new(unfilled), Err(TokenError(Fault::Placeholder)), "{unfilled}");
        }
        for random in
            ["$2b$12$R9h/cIPz0gi.URNNX3kh2O", "x7${q#9}Lm$(2)p{{4Zk", "$kq8Zw_3mNp0vXr5T", "%7GQ2M9XK4TB8WZ3%"]
        {
            assert!(Token::new(random).is_ok(), "{random}");
        }
    }

    #[test]
    fn a_token_is_long_enough_and_fits_a_header() {
        for good in [" 0123456789abcdef\n", "\u{feff}0123456789abcdef", "\"0123456789abcdef\""] {
            assert_eq!(Token::new(good).unwrap().0, SECRET.as_bytes(), "{good:?}");
        }
        for bad in ["", "0123456789abcde", "0123456789 abcdef", "0123456789abcdeü"] {
            assert!(Token::new(bad).unwrap_err().to_string().contains("openssl"), "{bad:?}");
        }
        assert!(Token::new(&"x".repeat(LONGEST)).is_ok() && Token::new(&"x".repeat(LONGEST + 1)).is_err());
        assert!(!format!("{:?}", Token::new(SECRET)).contains(SECRET));
    }
}
