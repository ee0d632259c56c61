//! Counts the fees that the DA layer reports.

use baton_messages::command::Lane;
use baton_messages::da::Blob;
use baton_messages::da_deadline::Fee;
use baton_ports::da_cost::Pricing;
use prometheus_client::metrics::counter::Counter;

use super::DaSubmitter;

baton_ports::metrics! {
    /// Metrics of the fees that were paid.
    pub struct Metrics {
        prefix "spending" {
            pub paid: Counter => "da_paid_utia", "Fees of the included submissions that this member signed itself";
        }
    }
}

/// Returns the gas of a submission by Celestia's formula.
pub(super) fn gas(blobs: &[Blob]) -> u64 {
    let pricing = Pricing::default();
    pricing.submission_gas() + blobs.iter().map(|blob| pricing.blob_gas(blob.data.len())).sum::<u64>()
}

impl DaSubmitter {
    /// Counts the fee of the lane's last submission, which DA has included.
    pub(super) fn count_fee(&mut self, lane: Lane) {
        let Some(fee @ Fee { utia, .. }) = self.lane(lane).terms.fee.take() else { return };
        self.fee_metrics.paid.inc_by(utia);
        self.lane(lane).last_fee = Some(fee);
    }
}
