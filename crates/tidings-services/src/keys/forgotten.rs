//! The key in which an agent asks all others to forget members: `1795306960000 db-2,66234817,1795306958000`.
//!
//! The first word is the time of the write. Each other has a name, a run, and the time of the operator's request. Times
//! are Unix milliseconds, by the writer's clock. The node deletes this key when any other needs the capacity.

pub(crate) use tidings_driver::core::internal::FORGOTTEN_KEY;

use super::absent::{escape, unescape};

const MAX_BYTES: usize = 4_096;
const MAX_REQUESTS: usize = 128;

/// An operator's word that a member which had ended by a certain time is gone for good.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Request {
    pub(crate) name: String,
    pub(crate) run: u64,
    pub(crate) at_ms: u64,
}

/// Returns the key's value, with as many of the first `requests` as fit.
pub(crate) fn encode_requests(requests: &[Request], now_ms: u64) -> String {
    let mut text = now_ms.to_string();
    for Request { name, run, at_ms } in requests.iter().take(MAX_REQUESTS) {
        let word = format!(" {},{run},{at_ms}", escape(name).replace(',', "%2C"));
        if text.len() + word.len() <= MAX_BYTES {
            text.push_str(&word);
        }
    }
    text
}

/// Returns the time of the write, and the requests. Skips what it does not know.
pub(crate) fn parse_requests(text: &str) -> Option<(u64, Vec<Request>)> {
    if text.len() > MAX_BYTES {
        return None;
    }
    let parse = |word: &str| {
        let mut fields = word.split(',');
        let name = unescape(&fields.next()?.replace("%2C", ","));
        Some(Request { name, run: fields.next()?.parse().ok()?, at_ms: fields.next()?.parse().ok()? })
    };

    let mut words = text.split(' ');
    let written_ms = words.next()?.parse().ok()?;
    Some((written_ms, words.filter_map(parse).take(MAX_REQUESTS).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(name: &str) -> Request {
        Request { name: name.to_owned(), run: 7, at_ms: 5 }
    }

    #[test]
    fn requests_keep_their_published_text_whatever_the_name() {
        let requests = vec![request("db-2"), request("a b,%2C")];
        let text = "9 db-2,7,5 a%20b%2C%252C,7,5";
        assert_eq!(encode_requests(&requests, 9), text);
        assert_eq!(parse_requests(text), Some((9, requests)));
    }

    #[test]
    fn unknown_text_is_skipped_and_the_size_is_bounded() {
        assert_eq!(parse_requests("9 a b,1 c,x,1  db-2,7,5,later"), Some((9, vec![request("db-2")])));
        assert_eq!([parse_requests(""), parse_requests(&format!("9{}", " a,1,1".repeat(1_000)))], [None, None]);

        let many = Vec::from_iter((0..500).map(|number| request(&format!("{number:060}"))));
        let (_, kept) = parse_requests(&encode_requests(&many, 9)).unwrap();
        assert_eq!(kept, many[..63]);
    }
}
