//! A program exits after `leave`, on each runtime, although the system's resolver hangs.
//!
//! Before glibc asks a name server for a name without a dot, it reads the file in `HOSTALIASES`. Here that is a named
//! pipe which never ends, so the lookup hangs, and sends nothing.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::fs::File;
use std::io::{self, Read};
use std::process::{self, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use std::{env, fs, thread};

use tidings_conformance::real_node;
use tidings_driver::Runtime;

const DEADLINE: Duration = Duration::from_secs(30);

/// Leaves once the test has closed the input.
async fn program<R: Runtime>() {
    let node = real_node::<R>("one").seed("hangs:7000").shutdown_timeout(Duration::from_millis(100));
    let node = node.leave_timeout(Duration::from_millis(100)).start().await.expect("the node starts");
    smol::unblock(|| io::stdin().read(&mut [0])).await.expect("the input");
    node.leave().await;
}

/// Runs the calling test again in a process of its own, where it calls `main`.
fn exits(main: fn()) {
    if env::var_os("IS_THE_PROGRAM").is_some() {
        return main();
    }

    let test = thread::current().name().expect("the test's name").to_owned();
    let pipe = env::temp_dir().join(format!("tidings-{test}-{}", process::id()));
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo").success());
    let mut command = Command::new(env::current_exe().expect("this program"));
    command.args(["--exact", &test]).env("IS_THE_PROGRAM", "1").env("HOSTALIASES", &pipe);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the program starts");

    let (sender, progress) = mpsc::channel();
    let (input, output, path) = (child.stdin.take(), child.stdout.take().expect("a pipe"), pipe.clone());
    thread::spawn(move || {
        // This returns when the resolver has opened the other end.
        let _held = File::options().write(true).open(path).expect("the pipe");
        drop(input);
        sender.send(io::read_to_string(output).expect("the output"))
    });

    let output = progress.recv_timeout(DEADLINE);
    let _ = (child.kill(), child.wait(), fs::remove_file(pipe));
    assert!(output.as_ref().is_ok_and(|output| output.contains("ok. 1 passed")), "{output:?}");
}

#[test]
fn on_tokio() {
    exits(|| tokio::runtime::Runtime::new().unwrap().block_on(program::<tidings_tokio::Tokio>()));
}

#[test]
fn on_tokio_with_one_thread() {
    exits(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(program::<tidings_tokio::Tokio>());
    });
}

#[test]
fn on_smol() {
    exits(|| smol::block_on(program::<tidings_smol::Smol>()));
}

#[test]
fn on_async_std() {
    exits(|| async_std::task::block_on(program::<tidings_async_std::AsyncStd>()));
}
