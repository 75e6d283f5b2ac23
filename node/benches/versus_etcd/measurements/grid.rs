//! Every kind of request, compared with etcd in one run.

use crate::client::grpc::Grpc;
use crate::client::http::Http;
use crate::client::{FullClient, Outcome, PAGE_LEN, TEXT};
use crate::cluster::{Cluster, System};
use crate::figure::{CLIENTS_PER_CONNECTION, Figure, connect_all, share_connections};
use crate::load::{self, Operation, Plan};
use crate::{Options, table};
use anyhow::{Result, ensure};
use clap::ValueEnum;
use std::iter::repeat_n;

/// Number of keys that are stored before a measurement.
const STORED_KEYS: u64 = 1_000;
/// Puts overwrite so few keys that their values have at most this size together.
const STATE_BYTES_MAX: usize = 100_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Request {
    /// A put of 100 bytes
    SmallPut,
    /// A put of 64 kB
    MediumPut,
    /// A put of 1 MB
    LargePut,
    /// A compare-and-set by value, whose condition holds
    Cas,
    /// A transaction that reads and writes two keys
    Transaction,
    /// A linearizable read
    Read,
    /// A linearizable read of 100 keys
    Page,
    /// A lease that is acquired and released
    Lease,
}

impl Request {
    fn is_put(self) -> bool {
        matches!(
            self,
            Request::SmallPut | Request::MediumPut | Request::LargePut
        )
    }

    fn value_len(self) -> usize {
        match self {
            Request::MediumPut => 64_000,
            Request::LargePut => 1_000_000,
            _ => TEXT.len(),
        }
    }

    /// The number of keys to draw from.
    fn keys(self, options: &Options) -> u64 {
        match self {
            // So many that no two clients ask for the same lease.
            Request::Lease => 1 << 62,
            _ if self.is_put() => options
                .keys
                .min((STATE_BYTES_MAX / self.value_len()) as u64),
            // Every page is full.
            _ => STORED_KEYS - PAGE_LEN,
        }
    }

    async fn send(self, client: &mut impl FullClient, key: u64, value: &[u8]) -> Result<Outcome> {
        match self {
            Request::SmallPut | Request::MediumPut | Request::LargePut => {
                client.put(key, value).await
            }
            Request::Cas => client.cas(key).await,
            Request::Transaction => client.transact(key).await,
            Request::Read => client.get(key, "index").await,
            Request::Page => client.page(key).await,
            Request::Lease => client.lease(key).await,
        }
    }
}

/// Prints a table for each of the requests, or for all if there are none.
pub(crate) async fn run(options: &Options, requests: &[Request]) -> Result<()> {
    let all = Request::value_variants().iter();
    for &request in all.filter(|request| requests.is_empty() || requests.contains(request)) {
        let options = Options {
            value_len: request.value_len(),
            keys: request.keys(options),
            ..options.clone()
        };
        let cell =
            async |&system: &System, clients| measure(&options, system, request, clients).await;
        let title = request.to_possible_value().expect("none is hidden");
        let systems = [System::Ordeal, System::Etcd];
        let name = |system: &System| system.name().to_owned();
        let rows = table::run(&options, title.get_name(), &systems, name, cell).await?;
        table::print_ratios(&rows[0], &rows[1], "rate", |figure| figure.measured.rate());
    }
    Ok(())
}

async fn measure(
    options: &Options,
    system: System,
    request: Request,
    clients: usize,
) -> Result<Figure> {
    let cluster = Cluster::start(&options.recipe(system))?;
    let address = cluster.address(cluster.leader().await?);
    let plan = options.plan(Operation::Put);
    if system == System::Etcd {
        let addresses = repeat_n(address, clients.div_ceil(CLIENTS_PER_CONNECTION));
        let connections = connect_all(addresses, Grpc::connect).await?;
        let connect = async || Ok(share_connections(&connections, clients));
        measure_with(&cluster, connections[0].clone(), connect, request, plan).await
    } else {
        let connect = async || connect_all(repeat_n(address, clients), Http::connect).await;
        measure_with(
            &cluster,
            Http::connect(address).await?,
            connect,
            request,
            plan,
        )
        .await
    }
}

/// Stores keys through `filler` first. The clients connect afterwards, since idle connections are closed.
async fn measure_with<C: FullClient + 'static>(
    cluster: &Cluster,
    mut filler: C,
    connect: impl AsyncFn() -> Result<Vec<C>>,
    request: Request,
    plan: Plan,
) -> Result<Figure> {
    if !request.is_put() && request != Request::Lease {
        for key in 0..STORED_KEYS {
            let outcome = filler.put(key, TEXT.as_bytes()).await?;
            ensure!(
                outcome == Outcome::Done,
                "cannot store the keys: {outcome:?}"
            );
        }
    }

    let clients = connect().await?;
    let before = cluster.processor_time();
    let send =
        async move |client: &mut C, key, value: &[u8]| request.send(client, key, value).await;
    let measured = load::run_with(clients, plan, send).await?;
    Ok(Figure::new(cluster, before, plan, measured))
}
