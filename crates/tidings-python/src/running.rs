//! The native handle of a running node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, SystemTime};

use futures_lite::{StreamExt, stream};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyTuple};
use pythonize::pythonize;
use tidings_services::internal::warn_of_open_offer;
use tidings_tokio::{Batch, Lifetime, Message, NodeId, SeedState, Snapshot, Subscription, WaitError};

use crate::Cluster;
use crate::background::Background;
use crate::condition::Condition;
use crate::convert::{self, GivenId, Zero};
use crate::error::Error;
use crate::feed::{Feed, Item};
use crate::group::Group;
use crate::map::SharedMap;
use crate::owned::Owned;
use crate::selection::Selection;
use crate::services::Services;
use crate::settings::{self, duration};

/// A running node. Methods that wait return a `concurrent.futures.Future`.
#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Running(Owned<Inner>);

struct Inner {
    cluster: Cluster,
    zero: Zero,
    background: Arc<Background>,
}

/// An opaque wrapper of a received message, which Python passes back to answer a query.
#[pyclass(frozen)]
struct Received(Message);

impl Running {
    /// Runs a non-blocking operation on the cluster with the GIL released.
    fn with<T: Send>(&self, py: Python<'_>, act: impl FnOnce(&Cluster) -> T + Send) -> PyResult<T> {
        let Inner { cluster, background, .. } = self.0.get()?;
        Ok(background.run(py, || act(cluster)))
    }

    /// Like `with`, but converts the operation's error to a Python exception.
    fn attempt<T: Send, E: Send>(
        &self,
        py: Python<'_>,
        act: impl FnOnce(&Cluster) -> Result<T, E> + Send,
    ) -> PyResult<T>
    where
        Error: From<E>,
    {
        Ok(self.with(py, act)?.map_err(Error::from)?)
    }

    /// Spawns an async operation on the gossip thread, and returns a Python future of its converted result.
    fn later<'py, T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
        &self,
        py: Python<'py>,
        work: impl FnOnce(Cluster) -> F,
        convert: impl for<'a> FnOnce(Python<'a>, T) -> PyResult<Bound<'a, PyAny>> + Send + 'static,
    ) -> PyResult<Bound<'py, PyAny>> {
        let Inner { cluster, background, .. } = self.0.get()?;
        background.future(py, work(cluster.clone()), convert)
    }

    /// Splits a subscription into its initial snapshot and a feed of the later events.
    fn events<'py>(&self, py: Python<'py>, events: Subscription) -> PyResult<(Bound<'py, PyAny>, Feed)> {
        let Inner { zero, background, .. } = self.0.get()?;
        let zero = *zero;
        let snapshot = convert::snapshot(py, zero, events.snapshot())?;
        let items = events
            .map(move |event| -> Item { Box::new(move |py| convert::event(py, zero, &event.map_err(Error::lagged)?)) });
        Ok((snapshot, Feed::new(items, background)))
    }

    fn zero(&self) -> PyResult<Zero> {
        Ok(self.0.get()?.zero)
    }
}

#[pymethods]
impl Running {
    /// Starts a node. Returns a future of the node, its first snapshot and a feed of all its events.
    #[staticmethod]
    fn start<'py>(
        py: Python<'py>,
        settings: &Bound<'py, PyDict>,
        preset: &str,
        protocol: &Bound<'py, PyDict>,
        log_level: u8,
    ) -> PyResult<Bound<'py, PyAny>> {
        let builder = settings::builder(settings, preset, protocol)?;
        let background = Arc::new(Background::start(log_level)?);
        let started = Arc::clone(&background);
        let start = async {
            let cluster = builder.start().await?;
            // The runtime has one thread, so the node has not run yet, and no event is missed.
            Ok((cluster.subscribe(), cluster))
        };
        background.future(py, start, move |py, (events, cluster)| {
            let zero = Zero::new(cluster.now());
            let running = Running(Owned::new(Inner { cluster, zero, background: started }));
            let (snapshot, events) = running.events(py, events)?;
            Ok((running, snapshot, events).into_pyobject(py)?.into_any())
        })
    }

    fn id<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        convert::node_id(py, &self.with(py, Cluster::id)?)
    }

    fn local_addr(&self, py: Python<'_>) -> PyResult<(String, u16)> {
        let address = self.with(py, Cluster::local_addr)?;
        Ok((address.ip().to_string(), address.port()))
    }

    /// Returns whether the node is running. Always false in a forked child.
    fn is_running(&self) -> bool {
        self.0.get().is_ok_and(|inner| inner.cluster.is_running() && !inner.background.is_stopped())
    }

    fn set(&self, py: Python<'_>, key: &str, value: &str) -> PyResult<u64> {
        self.attempt(py, |cluster| cluster.set(key, value))
    }

    fn set_for(&self, py: Python<'_>, key: &str, value: &str, lifetime: f64) -> PyResult<u64> {
        let lifetime = Lifetime::For(duration("lifetime", lifetime)?);
        self.attempt(py, |cluster| cluster.set_with(key, value, lifetime))
    }

    fn set_for_grace_period(&self, py: Python<'_>, key: &str, value: &str) -> PyResult<u64> {
        self.attempt(py, |cluster| cluster.set_with(key, value, Lifetime::GracePeriod))
    }

    /// Atomically applies `changes`, where `None` deletes a key, if the keys in `expected` have the given versions.
    fn write(
        &self,
        py: Python<'_>,
        changes: Vec<(String, Option<String>)>,
        expected: Vec<(String, Option<u64>)>,
    ) -> PyResult<u64> {
        let batch = expected.into_iter().fold(Batch::new(), |batch, (key, version)| batch.if_version(key, version));
        let batch = changes.into_iter().fold(batch, |batch, (key, value)| match value {
            Some(value) => batch.set(key, value),
            None => batch.delete(key),
        });
        self.attempt(py, |cluster| cluster.write(batch))
    }

    fn delete(&self, py: Python<'_>, key: &str) -> PyResult<Option<u64>> {
        self.attempt(py, |cluster| cluster.delete(key))
    }

    fn delete_after_ttl(&self, py: Python<'_>, key: &str) -> PyResult<Option<u64>> {
        self.attempt(py, |cluster| cluster.delete_after_ttl(key))
    }

    fn republish(&self, py: Python<'_>) -> PyResult<usize> {
        self.attempt(py, Cluster::republish)
    }

    fn get(&self, py: Python<'_>, key: &str) -> PyResult<Option<String>> {
        self.with(py, |cluster| cluster.get(key).map(|value| value.to_string()))
    }

    fn get_versioned<'py>(&self, py: Python<'py>, key: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
        let held = self.with(py, |cluster| cluster.get_versioned(key))?;
        held.map(|held| convert::value(py, self.zero()?, &held)).transpose()
    }

    fn snapshot<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        convert::snapshot(py, self.zero()?, &self.with(py, Cluster::snapshot)?)
    }

    fn member<'py>(&self, py: Python<'py>, name: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
        let member = self.with(py, |cluster| cluster.member(name))?;
        member.map(|member| convert::member(py, self.zero()?, &member)).transpose()
    }

    fn live_nodes<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        convert::node_ids(py, &self.with(py, Cluster::live_nodes)?)
    }

    fn dead_nodes<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        convert::node_ids(py, &self.with(py, Cluster::dead_nodes)?)
    }

    fn left_nodes<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        convert::node_ids(py, &self.with(py, Cluster::left_nodes)?)
    }

    fn dialect(&self, py: Python<'_>) -> PyResult<String> {
        self.with(py, |cluster| cluster.dialect().to_string())
    }

    fn reachable_ratio(&self, py: Python<'_>) -> PyResult<f64> {
        self.with(py, Cluster::reachable_ratio)
    }

    fn busy_for(&self, py: Python<'_>) -> PyResult<Option<Duration>> {
        self.with(py, Cluster::busy_for)
    }

    fn throttled_for(&self, py: Python<'_>) -> PyResult<Option<Duration>> {
        self.with(py, Cluster::throttled_for)
    }

    fn congested_for(&self, py: Python<'_>) -> PyResult<Option<Duration>> {
        self.with(py, Cluster::congested_for)
    }

    fn is_live(&self, py: Python<'_>, id: GivenId) -> PyResult<bool> {
        self.with(py, |cluster| cluster.is_live(&id.into()))
    }

    fn is_open(&self, py: Python<'_>) -> PyResult<bool> {
        self.with(py, Cluster::is_open)
    }

    fn unconfirmed_for(&self, py: Python<'_>) -> PyResult<Option<Duration>> {
        self.with(py, Cluster::unconfirmed_for)
    }

    fn missing_key_values<'py>(&self, py: Python<'py>) -> PyResult<Option<(Bound<'py, PyAny>, Duration)>> {
        let missing = self.with(py, Cluster::missing_key_values)?;
        missing.map(|(id, time)| Ok((convert::node_id(py, &id)?, time))).transpose()
    }

    fn conflicts<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.with(py, Cluster::conflicts)?.iter().map(|conflict| convert::conflict(py, conflict)).collect()
    }

    fn recent_exchanges<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.with(py, Cluster::recent_exchanges)?.iter().map(|exchange| convert::exchange(py, exchange)).collect()
    }

    fn config<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        Ok(pythonize(py, &self.with(py, Cluster::config)?)?)
    }

    fn stats<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        Ok(pythonize(py, &self.with(py, Cluster::stats)?)?)
    }

    /// Returns each seed's address, its state, and the reason if it is unreachable.
    fn seeds(&self, py: Python<'_>) -> PyResult<Vec<(String, &'static str, Option<String>)>> {
        let seeds = self.with(py, Cluster::seeds)?;
        let described = seeds.into_iter().map(|seed| {
            let (state, reason) = match seed.state {
                SeedState::Reachable => ("reachable", None),
                SeedState::ThisNode => ("this-node", None),
                SeedState::Unreachable { reason, .. } => ("unreachable", Some(reason)),
                _ => ("untried", None),
            };
            (seed.address.to_string(), state, reason)
        });
        Ok(described.collect())
    }

    fn set_seeds(&self, py: Python<'_>, seeds: Vec<String>) -> PyResult<()> {
        self.attempt(py, |cluster| cluster.set_seeds(seeds))
    }

    fn set_advertise_addr<'py>(&self, py: Python<'py>, address: &str) -> PyResult<Bound<'py, PyAny>> {
        convert::node_id(py, &self.attempt(py, |cluster| cluster.set_advertise_addr(address))?)
    }

    fn forget(&self, py: Python<'_>, id: GivenId) -> PyResult<()> {
        self.attempt(py, |cluster| cluster.forget(&id.into()))
    }

    fn encryption(&self, py: Python<'_>) -> PyResult<String> {
        self.with(py, |cluster| cluster.encryption().to_string())
    }

    fn certificate_expiry(&self, py: Python<'_>) -> PyResult<Option<SystemTime>> {
        self.with(py, Cluster::certificate_expiry)
    }

    /// Reloads the certificates. Returns a future, because it reads files.
    fn reload_tls<'py>(&self, py: Python<'py>, force: bool) -> PyResult<Bound<'py, PyAny>> {
        let reload = |cluster: Cluster| async move {
            Ok(if force { cluster.force_reload_tls() } else { cluster.reload_tls().map(|()| Vec::new()) }?)
        };
        self.later(py, reload, |py, names| names.into_pyobject(py))
    }

    /// Reloads the key file. Returns a future of the names of the live members that a forced reload cuts off.
    fn reload_key<'py>(&self, py: Python<'py>, force: bool) -> PyResult<Bound<'py, PyAny>> {
        let reload = |cluster: Cluster| async move {
            Ok(if force { cluster.force_reload_key() } else { cluster.reload_key().map(|()| Vec::new()) }?)
        };
        self.later(py, reload, |py, names| names.into_pyobject(py))
    }

    /// Replaces the keys with the key-file text `keys`. Returns the names of the members that `force` cuts off.
    fn set_keys(&self, py: Python<'_>, keys: &str, force: bool) -> PyResult<Vec<String>> {
        self.attempt(py, |cluster| match force {
            true => cluster.force_set_keys(keys.parse()?),
            false => cluster.set_keys(keys.parse()?).map(|()| Vec::new()),
        })
    }

    /// Dials `addresses`, and returns a future of the id of a member that answered.
    fn join<'py>(&self, py: Python<'py>, addresses: Vec<String>) -> PyResult<Bound<'py, PyAny>> {
        let join = |cluster: Cluster| async move { Ok(cluster.join(addresses).await?) };
        self.later(py, join, |py, peer| convert::node_id(py, &peer))
    }

    fn wait_for_members<'py>(&self, py: Python<'py>, count: usize, timeout: f64) -> PyResult<Bound<'py, PyAny>> {
        let timeout = duration("timeout", timeout)?;
        let wait = |cluster: Cluster| async move { Ok(cluster.wait_for_members(count, timeout).await?) };
        self.later(py, wait, |py, live| Ok(convert::node_ids(py, &live)?.into_pyobject(py)?.into_any()))
    }

    fn wait_for_key<'py>(
        &self,
        py: Python<'py>,
        key: String,
        name: Option<String>,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        let timeout = duration("timeout", timeout)?;
        let wait = |cluster: Cluster| async move { Ok(cluster.wait_for_key(name.as_deref(), &key, timeout).await?) };
        self.later(py, wait, |py, (node, value)| {
            Ok((convert::node_id(py, &node)?, &*value).into_pyobject(py)?.into_any())
        })
    }

    fn wait_until_synced<'py>(&self, py: Python<'py>, timeout: f64) -> PyResult<Bound<'py, PyAny>> {
        let timeout = duration("timeout", timeout)?;
        self.later(py, |cluster| async move { Ok(cluster.wait_until_synced(timeout).await?) }, none)
    }

    fn wait_for_ended_members<'py>(&self, py: Python<'py>, timeout: f64) -> PyResult<Bound<'py, PyAny>> {
        let timeout = duration("timeout", timeout)?;
        self.later(py, |cluster| async move { Ok(cluster.wait_for_ended_members(timeout).await?) }, none)
    }

    fn wait_until_stopped<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let wait = |cluster: Cluster| async move {
            cluster.wait_until_stopped().await;
            Ok(())
        };
        self.later(py, wait, none)
    }

    fn wait_until_replicated<'py>(&self, py: Python<'py>, version: u64, timeout: f64) -> PyResult<Bound<'py, PyAny>> {
        let timeout = duration("timeout", timeout)?;
        self.later(py, |cluster| async move { Ok(cluster.wait_until_replicated(version, timeout).await?) }, none)
    }

    fn wait_for_copies<'py>(
        &self,
        py: Python<'py>,
        version: u64,
        count: usize,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        let timeout = duration("timeout", timeout)?;
        self.later(py, |cluster| async move { Ok(cluster.wait_for_copies(version, count, timeout).await?) }, none)
    }

    fn copies(&self, py: Python<'_>, version: u64) -> PyResult<usize> {
        self.with(py, |cluster| cluster.copies(version))
    }

    fn kept_out<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.with(py, Cluster::kept_out)?.iter().map(|kept_out| convert::kept_out(py, kept_out)).collect()
    }

    fn is_synced(&self, py: Python<'_>) -> PyResult<bool> {
        self.with(py, Cluster::is_synced)
    }

    fn version(&self, py: Python<'_>) -> PyResult<u64> {
        self.with(py, Cluster::version)
    }

    fn replicated_version(&self, py: Python<'_>) -> PyResult<u64> {
        self.with(py, Cluster::replicated_version)
    }

    fn versions_behind(&self, py: Python<'_>) -> PyResult<u64> {
        self.with(py, Cluster::versions_behind)
    }

    /// Returns a future of the first snapshot after the event `sequence`. Python's `wait_for` calls this in a loop,
    /// with `waited` as the seconds of `timeout` already used.
    fn snapshot_after<'py>(
        &self,
        py: Python<'py>,
        sequence: u64,
        timeout: f64,
        waited: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        // Clamp the timeout, which is negative if the caller computed it from a past deadline.
        let (zero, after) = (self.zero()?, duration("timeout", if timeout < 0.0 { 0.0 } else { timeout })?);
        let left = after.saturating_sub(duration("waited", waited)?);
        let is_newer = move |snapshot: &Snapshot| snapshot.sequence > sequence && !left.is_zero();
        let wait = |cluster: Cluster| async move {
            let awaited = "a condition".to_owned();
            Ok(cluster.wait_for(is_newer, left).await.map_err(|error| match error {
                WaitError::TimedOut { found, .. } => WaitError::TimedOut { awaited, found, after },
                WaitError::Stopped { found, .. } => WaitError::Stopped { awaited, found },
                other => other,
            })?)
        };
        self.later(py, wait, move |py, snapshot| convert::snapshot(py, zero, &snapshot))
    }

    /// Returns a snapshot and a feed of later events, with key changes filtered by `prefix`.
    fn subscribe<'py>(&self, py: Python<'py>, prefix: String) -> PyResult<(Bound<'py, PyAny>, Feed)> {
        self.events(py, self.with(py, |cluster| cluster.subscribe_prefix(prefix))?)
    }

    fn group(&self, py: Python<'_>, condition: Option<Py<PyAny>>, selection: Selection, hold: f64) -> PyResult<Group> {
        let Inner { zero, background, .. } = self.0.get()?;
        let hold = duration("hold", hold)?;
        let condition = Condition::new(condition, *zero);
        condition.close_at_exit(py);

        let group = self.with(py, |cluster| selection.group(cluster, Arc::clone(&condition), hold))?;
        Ok(Group::new(group, condition, *zero, background))
    }

    fn services(&self, py: Python<'_>, hold: f64) -> PyResult<Services> {
        let Inner { cluster, zero, background } = self.0.get()?;
        let hold = duration("hold", hold)?;
        let services = background.enter(py, || tidings_services::Services::with_hold(cluster, hold))?;
        Ok(Services::new(services, *zero, background))
    }

    fn shared_map(&self, py: Python<'_>) -> PyResult<SharedMap> {
        Ok(SharedMap::new(self.attempt(py, Cluster::shared_map)?, &self.0.get()?.background))
    }

    fn held_members<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        convert::node_ids(py, &self.with(py, Cluster::held_members)?)
    }

    /// Returns a feed of member additions, updates and removals. An exception from `condition` ends the feed.
    fn changes(&self, py: Python<'_>, condition: Option<Py<PyAny>>, selection: Selection, hold: f64) -> PyResult<Feed> {
        let Inner { zero, background, .. } = self.0.get()?;
        let zero = *zero;
        let hold = duration("hold", hold)?;
        let condition = Condition::new(condition, zero);
        if !hold.is_zero() {
            condition.close_at_exit(py);
        }

        let mut changes = Some(self.with(py, |cluster| selection.changes(cluster, Arc::clone(&condition), hold))?);
        let items = stream::poll_fn(move |context| -> Poll<Option<Item>> {
            let Some(next) = changes.as_mut().map(|changes| changes.poll_next(context)) else {
                return Poll::Ready(None);
            };
            let Some(error) = condition.take_error(context.waker()) else {
                let item = |change| -> Item { Box::new(move |py| convert::change(py, zero, &change)) };
                return next.map(|change| change.map(item));
            };
            changes = None;
            Poll::Ready(Some(Box::new(|_| Err(error))))
        });
        Ok(Feed::new(items, background))
    }

    /// Returns a feed that yields the ids of the live members, in order of name, whenever they change.
    fn watch_live_nodes(&self, py: Python<'_>) -> PyResult<Feed> {
        let items = self.with(py, Cluster::watch_live_nodes)?.map(|mut live| -> Item {
            live.sort_by(|one, other| one.name().cmp(other.name()));
            Box::new(move |py| Ok(PyTuple::new(py, convert::node_ids(py, &live)?)?.into_any()))
        });
        Ok(Feed::new(items, &self.0.get()?.background))
    }

    /// Returns a feed that yields each live member's value for `key` whenever one changes.
    fn watch_key(&self, py: Python<'_>, key: String) -> PyResult<Feed> {
        let watch = self.with(py, |cluster| cluster.watch_key(key))?;
        let items = watch.map(|values: BTreeMap<NodeId, Arc<str>>| -> Item {
            Box::new(move |py| {
                let all = PyDict::new(py);
                for (id, value) in &values {
                    all.set_item(convert::node_id(py, id)?, &**value)?;
                }
                Ok(all.into_any())
            })
        });
        Ok(Feed::new(items, &self.0.get()?.background))
    }

    fn send<'py>(&self, py: Python<'py>, to: GivenId, body: Vec<u8>) -> PyResult<Bound<'py, PyAny>> {
        self.later(py, |cluster| async move { Ok(cluster.send(&to.into(), body).await?) }, none)
    }

    fn broadcast(&self, py: Python<'_>, body: &[u8]) -> PyResult<()> {
        self.attempt(py, |cluster| cluster.broadcast(body))
    }

    /// Sends a query, and returns a feed of its answers.
    fn query(&self, py: Python<'_>, body: &[u8], timeout: f64) -> PyResult<Feed> {
        let timeout = duration("timeout", timeout)?;
        let answers = self.attempt(py, |cluster| cluster.query(body, timeout))?;
        let items = stream::unfold(answers, |mut answers| async {
            let answer = answers.next().await?;
            let item: Item = Box::new(move |py| convert::answer(py, &answer.from, &answer.body));
            Some((item, answers))
        });
        Ok(Feed::new(items, &self.0.get()?.background))
    }

    /// Returns a feed of the messages sent to this node.
    fn messages(&self) -> PyResult<Feed> {
        let Inner { cluster, background, .. } = self.0.get()?;
        let items = stream::unfold(cluster.clone(), |cluster| async {
            let message = cluster.receive().await?;
            let item: Item = Box::new(move |py| {
                let received = Bound::new(py, Received(message.clone()))?.into_any();
                convert::message(py, &message, received)
            });
            Some((item, cluster))
        });
        Ok(Feed::new(items, background))
    }

    fn answer(&self, py: Python<'_>, query: &Bound<'_, Received>, body: &[u8]) -> PyResult<()> {
        let query = &query.get().0;
        self.attempt(py, |cluster| cluster.answer(query, body))
    }

    /// Leaves the cluster. Returns a future of the number of members notified, and whether notifying timed out.
    fn leave<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let leave = |cluster: Cluster| async move { Ok(cluster.leave().await) };
        self.later(py, leave, |py, report| Ok((report.notified, report.timed_out).into_pyobject(py)?.into_any()))
    }

    /// Stops the node. Returns a future of whether another member has confirmed its writes.
    fn shutdown<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let shutdown = |cluster: Cluster| async move { Ok(cluster.shutdown().await) };
        self.later(py, shutdown, |py, report| Ok(report.handed_over.into_pyobject(py)?.to_owned().into_any()))
    }

    /// Signals the node's threads to end, without waiting. Does nothing in a forked child.
    fn stop(&self, py: Python<'_>) {
        if let Ok(Inner { cluster, background, .. }) = self.0.get() {
            background.run(py, || warn_of_open_offer(cluster));
            background.stop();
        }
    }
}

pub(crate) fn none(py: Python<'_>, (): ()) -> PyResult<Bound<'_, PyAny>> {
    Ok(py.None().into_bound(py))
}
