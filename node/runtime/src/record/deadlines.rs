//! The deadlines of a vote record: this node's credentials, the servers' certificates, and etcd's quota.

use std::error::Error;
use std::sync::Once;
use std::time::Duration;

use baton_transport::validity;
use baton_web::deadlines::{Deadline, Kind};
use tracing::warn;

use super::credentials::Certificates;
use super::kubernetes::Access;
use super::{EtcdTls, Location, Settings, etcd};
use crate::expiry::{self, Reading, Trend};

/// The subject of the store's deadlines.
const SERVER: &str = "record";
/// The subject of this node's credentials.
const CLIENT: &str = "record-client";
const MAX_METRICS_BYTES: usize = 4 << 20;
/// Half of the time for a reading, so that the rest remains for gRPC.
const METRICS_TIMEOUT: Duration = Duration::from_secs(5);

/// The warning about an unknown quota, which a process logs once.
static NO_QUOTA: Once = Once::new();

impl Settings {
    /// Returns the number of servers in the record's address.
    pub(crate) fn servers(&self) -> usize {
        match &self.location {
            Some(Location::Etcd(key)) => key.endpoints.len(),
            Some(Location::Kubernetes(_)) => 1,
            None => 0,
        }
    }

    pub(crate) fn credential_deadlines(&self) -> Reading {
        let Some(Access { certificates, token, .. }) = self.access(0)? else { return Ok(vec![]) };
        let mut all = Vec::from_iter(token.and_then(|token| expiry::of_token(CLIENT, &token.bytes)));
        if let Some(Certificates { ca, identity: Some(own) }) = certificates {
            let periods = validity::of_chain(&own.cert.certificates()?, &ca.certificates()?);
            all.extend(Deadline::of_certificates(CLIENT, periods));
        }
        Ok(all)
    }

    pub(crate) async fn server_deadlines(&self, index: usize, room: &mut Trend, now: i64) -> Reading {
        let Some(access) = self.access(index)? else { return Ok(vec![]) };
        let client = access.client()?;
        let authorities =
            access.certificates.map(|files| files.ca.certificates()).transpose()?.unwrap_or_default();
        let Some(Location::Etcd(key)) = &self.location else {
            let reply = client.get(access.server.join("version")?).send().await?;
            return Ok(expiry::of_server(SERVER, &reply, &authorities));
        };
        // Before etcd 3.6, only the metrics have the quota.
        let request = client.get(access.server.join("metrics")?).timeout(METRICS_TIMEOUT);
        let (mut all, free) = match request.send().await {
            Ok(mut reply) if reply.status().is_success() => {
                let mut metrics = vec![];
                while let Some(chunk) = reply.chunk().await?.filter(|_| metrics.len() < MAX_METRICS_BYTES) {
                    metrics.extend_from_slice(&chunk);
                }
                (
                    expiry::of_server(SERVER, &reply, &authorities),
                    free_bytes(&String::from_utf8_lossy(&metrics)),
                )
            }
            // With `--listen-client-http-urls`, the client port serves only gRPC.
            Ok(_) | Err(_) => {
                let (presented, free) = etcd::inspect(&key.endpoints[index], self.etcd_tls.clone()).await?;
                if free.is_none() {
                    NO_QUOTA.call_once(|| {
                        warn!("etcd's client port reports no quota: monitor its space yourself")
                    });
                }
                let periods = validity::of_chain(presented.as_slice(), &authorities);
                (Deadline::of_certificates(SERVER, periods), free)
            }
        };
        let left = free.and_then(|free| room.seconds_left(now, free));
        all.extend(left.map(|seconds| expiry::forecast(Kind::Space, SERVER, now, seconds)));
        Ok(all)
    }

    /// Returns the HTTP access to one server.
    fn access(&self, index: usize) -> Result<Option<Access>, Box<dyn Error>> {
        Ok(match &self.location {
            Some(Location::Etcd(key)) => {
                let certificates = self.etcd_tls.as_ref().map(EtcdTls::read).transpose()?;
                let scheme = if certificates.is_some() { "https" } else { "http" };
                let server = format!("{scheme}://{}", key.endpoints[index]).parse()?;
                Some(Access { server, connect_to: None, certificates, token: None })
            }
            Some(Location::Kubernetes(_)) => Some(self.kubernetes()?.load()?),
            None => None,
        })
    }
}

/// Returns the room below etcd's quota. The quota applies to the file, which stops growing if etcd compacts.
fn free_bytes(metrics: &str) -> Option<f64> {
    let value =
        |name: &str| metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
    let quota = value("etcd_server_quota_backend_bytes ").filter(|quota| *quota > 0.0)?;
    Some(quota - value("etcd_mvcc_db_total_size_in_bytes ")?)
}
