//! The store's own protocol, over simulated TCP: a line of `KEY=VALUE` words, and one byte that acknowledges it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_lite::io::BufReader;
use futures_lite::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tidings_driver::{Member, Runtime};
use tidings_sim::runtime::{Simulated, Stream};
use tokio::sync::Mutex;

use super::{Shard, Value};

pub(super) const PORT: u16 = 8080;

pub(super) async fn send(member: &Member, entries: Vec<(String, Value)>) -> io::Result<()> {
    let line = String::from_iter(entries.iter().map(|(key, value)| format!("{key}={} ", value.0))) + "\n";
    let call = async {
        let mut stream = Simulated::connect(Simulated::resolve(member.name(), PORT).await?[0]).await?;
        stream.write_all(line.as_bytes()).await?;
        stream.read_exact(&mut [0]).await
    };
    Simulated::timeout(Duration::from_secs(2), call).await.ok_or(io::ErrorKind::TimedOut)?
}

pub(super) async fn listen(shard: Arc<Mutex<Shard>>) -> io::Result<()> {
    let listener = Simulated::bind(([0, 0, 0, 0], PORT).into()).await?;
    Simulated::spawn(async move {
        while let Ok((stream, _)) = Simulated::accept(&listener).await {
            let shard = Arc::clone(&shard);
            Simulated::spawn(async move { _ = answer(stream, &shard).await });
        }
    });
    Ok(())
}

async fn answer(mut stream: Stream, shard: &Mutex<Shard>) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new(&mut stream).read_line(&mut line).await?;
    let words = line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?.split_whitespace();
    for (key, value) in words.filter_map(|word| word.split_once('=')) {
        let value = Value(value.parse().map_err(io::Error::other)?);
        shard.lock().await.put(key.to_owned(), value).map_err(io::Error::other)?;
    }
    stream.write_all(&[1]).await
}
