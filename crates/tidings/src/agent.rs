//! `tidings agent`: a cluster member for programs in any language, with an HTTP API and a web page.

mod checks;
mod config;
#[cfg_attr(not(feature = "data-dir"), path = "agent/data_dir/disabled.rs")]
mod data_dir;
#[cfg_attr(not(feature = "dns"), path = "agent/dns/disabled.rs")]
mod dns;
mod error;
mod hangup;
mod log;
mod monitor;
mod open_files;
mod outages;
mod plaintext;
mod print_config;
mod reconfigure;
mod reload;
mod report;
mod resolver;
pub(crate) mod server;
mod service;
mod services_file;
mod slow_links;
mod start;
mod tokens;
mod writer;

use std::io::{self, Write};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;

use tidings_http::internal::{AgentOptions, catalogue_of, history_of, is_this_machine, open_to_all};
use tidings_http::{Api, ApiBuilder, Token};
use tidings_tokio::{Cluster, MapHandover, Tokio};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Notify, oneshot};
use tokio::task::JoinSet;
use tracing::{error, info, warn};

pub(crate) use self::config::{AgentArgs, Settings, socket};
use self::config::{ConfigError, Environment, Loaded, environment};
use self::dns::Dns;
pub(crate) use self::error::AgentError;
use self::log::Log;
use self::monitor::{Monitor, Prepared};
use self::reconfigure::{Configuration, Reconfigurer};
use self::resolver::Resolver;
use self::server::{Port, Server};
use self::services_file::ServicesFile;
use self::tokens::Tokens;
use self::writer::Writer;
use crate::generated_token::{self, Generated};
use crate::logfmt::Line;
use crate::stop::Stop;

/// The exit code for invalid settings, the same as for invalid flags.
const USAGE: u8 = 2;
/// The exit code if the agent stopped before it had notified enough peers, which may then report it as dead, or
/// before its successor had all shared keys.
const NO_GOODBYE: u8 = 3;

/// Runs the agent until a signal or the API stops it, then leaves the cluster.
pub(crate) async fn run(args: AgentArgs) -> Result<ExitCode, AgentError> {
    match run_with(&args).await {
        Err(error) if error.is_usage() => {
            crate::complain(&error);
            Ok(ExitCode::from(USAGE))
        }
        result => result,
    }
}

async fn run_with(args: &AgentArgs) -> Result<ExitCode, AgentError> {
    let environment = Environment::of_process();
    let loaded = Loaded::from(args, &environment)?;
    let token_in_env = environment.get(environment::TOKEN)?;
    if args.print_config {
        return print_config::print_and_check(loaded, token_in_env);
    }
    let tokens = Tokens::load(&loaded, token_in_env)?;
    loaded.check(tokens.has_full())?;
    let log = Log::start(&loaded.settings.log)?;
    loaded.doubts.iter().for_each(|doubt| warn!("{doubt}"));
    let configuration = Configuration::new(args, &environment, &loaded);
    let ended = tokio::select! {
        ended = run_node(loaded, tokens, configuration, &log) => ended,
        never = log.sum_up() => match never {},
    };
    log.finish();
    ended
}

/// A node that has just started, with the agent's other ports.
struct Started {
    writer: Arc<Writer>,
    monitor: Arc<Monitor>,
    port: Option<Port>,
    dns: Option<Arc<Dns>>,
}

/// Peers learn of the node only after the last wait in here, so the future may be dropped without a goodbye.
async fn start_node(loaded: &mut Loaded, tokens: &mut Tokens) -> Result<Started, AgentError> {
    let checks = Prepared::all(loaded)?;
    start::check_first(loaded).await?;

    // Bind the ports before joining, so that peers never learn of a node that fails to start.
    let listener = match loaded.settings.http.listen {
        Some(address) => Some(TcpListener::bind(address).await.map_err(|source| AgentError::Http { address, source })?),
        None => None,
    };
    let resolver = Resolver::of_system();
    let dns = Dns::bind(&loaded.settings.dns, Arc::clone(&resolver)).await?;
    open_files::share_out(&mut loaded.settings);
    let settings = &loaded.settings;
    let data_dir = start::prepare(loaded).await?;
    let port = listener.map(|listener| guard_port(listener, settings, tokens)).transpose()?;

    let monitor = Monitor::start(settings, &checks, resolver);
    let writer = Arc::new(start::start(loaded, data_dir, monitor.first_results().await).await?);
    Ok(Started { writer, monitor, port, dns })
}

async fn run_node(
    mut loaded: Loaded,
    mut tokens: Tokens,
    configuration: Configuration,
    log: &Log,
) -> Result<ExitCode, AgentError> {
    let mut stop = Stop::listen().map_err(AgentError::Signals)?;
    let hangup = hangup::Hangup::listen().map_err(AgentError::Signals)?;
    let Some(started) = stop.unless_asked(start_node(&mut loaded, &mut tokens)).await else {
        return Ok(ExitCode::SUCCESS);
    };
    let Started { writer, monitor, port, dns } = started?;
    let settings = &loaded.settings;
    let (cluster, registrations) = (writer.publisher.cluster.clone(), Arc::clone(&writer.publisher.registrations));
    monitor.attach(&cluster, &registrations);

    let data_dir = writer.data_dir.clone();
    let history_file = data_dir.as_ref().map(|data_dir| data_dir.history_file());
    let services_file =
        data_dir.as_ref().map(|data_dir| data_dir.services_file()).filter(|_| settings.remembers_services);
    let failures = Arc::<reload::ReloadFailures>::default();
    let reconfigurer = Arc::new(Reconfigurer {
        configuration: Arc::new(Mutex::new(configuration)),
        cluster: cluster.clone(),
        monitor: Arc::clone(&monitor),
        registrations: Arc::clone(&registrations),
        writer: Arc::clone(&writer),
        log_filter: log.filter.clone(),
        tokens: tokens.has_full().then(|| Arc::new(tokens)),
        failures: Arc::clone(&failures),
        thread: reload::ReloadThread::default(),
    });
    let leave = Arc::new(Notify::new());
    let api = api(&cluster, settings, Arc::clone(&reconfigurer), dns.clone(), Arc::clone(&leave));
    let (restored_history, stored_history) = oneshot::channel();
    let descriptors = Arc::<open_files::Descriptors>::default();
    let api = api.diagnostics(descriptors.clone()).stored_history(stored_history).build();
    let api = api.map_err(|error| ConfigError::Missing { name: "http.token_file", advice: error.to_string() })?;
    let mut beside = JoinSet::new();
    beside.spawn(Arc::clone(&registrations).keep_expiring::<Tokio>());
    beside.spawn(monitor.follow_rounds(registrations));
    let history_file = history_file.zip(history_of(&api));
    match history_file.clone() {
        Some((file, history)) => _ = beside.spawn(file.keep_stored(history, restored_history)),
        None => drop(restored_history),
    }
    let services_file = match services_file.zip(catalogue_of(&api)) {
        Some(((path, applies), catalogue)) => {
            let file = ServicesFile::new(path, settings, catalogue);
            let Some(keep_stored) = stop.unless_asked(Arc::clone(&file).restore(applies)).await else {
                let (report, ()) = tokio::join!(cluster.leave(), writer.flush());
                return Ok(finish(data_dir, &api, !report.timed_out).await);
            };
            beside.spawn(keep_stored);
            Some(file)
        }
        None => None,
    };
    let http = port.map(|port| Server::start(port, api.standalone(), settings.http.patience()));
    let http = http.transpose().map_err(AgentError::Output)?;
    if let Some(http) = http.as_ref().filter(|_| settings.http.announce) {
        tell_port(&cluster, &api, http.address);
    }
    beside.spawn(service::keep_alive(cluster.clone(), api.clone()));
    beside.spawn(report::publish(cluster.clone(), vec![writer.clone(), failures, descriptors]));
    beside.spawn(outages::log(api.clone()));
    beside.spawn(slow_links::log(cluster.clone()));
    beside.spawn(Arc::clone(&writer).keep_expiring_drains());
    if let Some((dns, catalogue)) = dns.clone().zip(catalogue_of(&api)) {
        beside.spawn(dns.serve(catalogue));
    }
    beside.spawn(hangup.reload(reconfigurer));
    if let Some(warning) = open_to_all(&cluster) {
        warn!("{}; {}", warning.text, warning.advice);
    }

    let mut live = cluster.watch_live_nodes();
    let serve = async {
        if let Some(data_dir) = &data_dir {
            beside.spawn(Arc::clone(data_dir).keep_stored());
            data_dir.settle().await;
        }
        announce(&cluster, http.as_ref().map(|http| http.address), dns.map(|dns| dns.address()));
        service::ready();
        while live.changed().await.is_some() {}
    };
    tokio::select! {
        biased;
        () = stop.asked() => {}
        () = leave.notified() => info!("leaving on request over HTTP"),
        () = serve => {
            error!("the gossip loop has ended; this is a defect, please report it with the log");
            return Ok(ExitCode::FAILURE);
        }
    }
    service::stopping();
    api.set_leaving();
    info!("leaving the cluster; another signal after one second stops the agent at once");
    let flush_services = async {
        if let Some(file) = services_file {
            file.flush().await;
        }
    };
    let flush_history = async {
        if let Some((file, history)) = history_file {
            file.flush(history).await;
        }
    };
    let flush = async { tokio::join!(writer.flush(), flush_services, flush_history) };
    let all_know = tokio::select! {
        (report, ..) = async { tokio::join!(cluster.leave(), flush) } => {
            if report.timed_out {
                warn!("could not notify enough peers; they may report this node as dead");
            }
            let is_unfinished = report.shared_map == Some(MapHandover::Unfinished);
            if is_unfinished {
                error!("could not hand over all shared keys within leave_timeout; raise that, and start this agent again");
            }
            !report.timed_out && !is_unfinished
        }
        () = stop.asked_again() => {
            warn!("second signal: stopping without notifying peers");
            false
        }
    };
    if let Some(http) = http {
        http.stop().await;
    }
    beside.shutdown().await;
    Ok(finish(data_dir, &api, all_know).await)
}

/// Stores the unread messages, which only the API has by now, and returns the exit code.
async fn finish(data_dir: Option<Arc<data_dir::DataDir>>, api: &Api, all_know: bool) -> ExitCode {
    if let Some(data_dir) = data_dir
        && !data_dir.store_unread(api).await
    {
        return ExitCode::FAILURE;
    }
    if all_know { ExitCode::SUCCESS } else { ExitCode::from(NO_GOODBYE) }
}

/// Prints the `ready` line with the actual addresses, for scripts. Does not wait for the write to finish.
fn announce(cluster: &Cluster, http: Option<SocketAddr>, dns: Option<SocketAddr>) {
    let id = cluster.id();
    let mut line = Line::new("ready")
        .field("name", id.name())
        .field("generation_id", id.generation_id())
        .field("address", id.gossip_advertise_addr())
        .field("listen", cluster.local_addr());
    if let Some(address) = http {
        line = line.field("http", address);
    }
    if let Some(address) = dns {
        line = line.field("dns", address);
    }
    tokio::task::spawn_blocking(move || {
        if let Err(error) = write_out(&format!("{line}\n")) {
            warn!(%error, "cannot write the ready line to the output");
        }
    });
}

/// Publishes the API's port to the members. They combine it with the host of this node's gossip address.
fn tell_port(cluster: &Cluster, api: &Api, http: SocketAddr) {
    let host = cluster.id().gossip_advertise_addr().host().to_owned();
    if http.ip().to_canonical().is_loopback() && !is_this_machine(&host) {
        warn!("http.announce: the API listens at {http}, which agents on other hosts cannot reach");
    }
    if let Err(error) = api.announce(http.port()) {
        warn!(%error, "cannot publish the port of the API");
    }
}

fn write_out(text: &str) -> io::Result<()> {
    let mut out = io::stdout();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        // A closed stdout must not stop the agent.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Gives `tokens` a generated token if the API at `listener` needs one.
fn guard_port(listener: TcpListener, settings: &Settings, tokens: &mut Tokens) -> Result<Port, AgentError> {
    if tokens.has_full() || settings.http.allows_anonymous {
        return Ok(Port::new(listener, ()));
    }

    let address = listener.local_addr().map_err(AgentError::Output)?;
    // With port 0, the next run has another address, and so another file.
    let is_temporary = settings.http.listen != Some(address);
    let Generated { token, path, lock } =
        generated_token::generate(address, settings.named_data_dir(), is_temporary).map_err(AgentError::Token)?;
    let finding = match path.parent() == settings.named_data_dir() {
        true => "Give that file to the commands with --token-file",
        false => "This user's commands find it",
    };
    info!(
        "the API's token is in {}. {finding}, and 'tidings ui' prints a link to the web UI. For other users, set \
         http.token_file",
        path.display()
    );
    tokens.add_generated(Token::new(&token).expect("a generated token is valid"), path);
    Ok(Port::new(listener, lock))
}

/// Configures the HTTP API for the agent's node. `POST /v1/leave` notifies `leave`.
fn api(
    cluster: &Cluster,
    settings: &Settings,
    reconfigurer: Arc<Reconfigurer>,
    dns: Option<Arc<Dns>>,
    leave: Arc<Notify>,
) -> ApiBuilder {
    let (tokens, data_dir) = (reconfigurer.tokens.clone(), reconfigurer.writer.data_dir.clone());
    let mut builder = Api::builder(cluster)
        .writable()
        .receive_messages()
        .services(settings.service_hold)
        .max_streams(settings.http.max_streams)
        .log_lines_lost(log::lines_lost)
        .on_leave(move || leave.notify_one())
        .diagnostics(reconfigurer.monitor.clone())
        .diagnostics(reconfigurer.writer.clone())
        .diagnostics(reconfigurer.failures.clone())
        .registrations(Arc::clone(&reconfigurer.registrations))
        .key_writer(reconfigurer.writer.clone())
        .on_reload_request(move |request| Arc::clone(&reconfigurer).reload(request));
    if let Some(dns) = dns {
        builder = builder.diagnostics(dns);
    }
    if let Ok(map) = cluster.shared_map() {
        builder = builder.shared_map(map);
    }
    if let Some(data_dir) = data_dir {
        builder = data_dir.serve(builder);
    }
    match tokens {
        Some(tokens) => builder.token_source(tokens),
        None => builder.allow_anonymous().loopback_only(),
    }
}
