//! Restores the etcd that holds the vote record: `two-machines.md`.

use rustix::process::Signal;
use sim::process::RecordStore;

use super::SIGNED_BEYOND_TIP;
use crate::year::Year;

/// The statuses of a member that gets no vote from the record.
pub const NO_VOTE: &[&str] = &["not the one in the membership", "record was restored", "record was deleted"];

/// Restores etcd while both members run.
pub async fn restore_etcd(year: &mut Year) {
    etcd(year, "back up").back_up().await;
    // The record advances while a machine is down.
    let host = year.any_member();
    year.restart(host).await;
    etcd(year, "restore").restore().await;
    replace_record(year).await;
}

/// Restores etcd while both members are stopped, and first starts the one that lacks final blocks.
pub async fn start_laggard_first(year: &mut Year) {
    let ahead = year.leader().await;
    let behind = year.voters_except(ahead)[0];
    year.wait(ahead, "can-stop").await;
    // A member that has seen a newer record than the backup's would notice the restore.
    year.signal(&year.voters, Signal::STOP);
    etcd(year, "back up").back_up().await;
    year.kill(&[behind]).await;
    year.signal(&[ahead], Signal::CONT);
    year.advance().await;
    year.check().await;
    year.kill(&[ahead]).await;
    etcd(year, "restore").restore().await;
    year.start(&[behind]);
    year.check_refusal(&[behind], &[NO_VOTE, &[SIGNED_BEYOND_TIP, "start the other machine"]].concat()).await;
    year.start(&[ahead]);
    year.finalize().await;
    replace_record(year).await;
}

fn etcd<'a>(year: &'a mut Year, action: &str) -> &'a mut RecordStore {
    year.sh.note(&format!("# {action} etcd"));
    year.etcd.as_mut().expect("etcd runs")
}

async fn replace_record(year: &mut Year) {
    let leader = year.leader().await;
    let remove = format!("baton cluster remove record --forward {}", year.at(leader));
    year.change_once(&remove, &["there is no member record"]).await;
    // The new record must be able to elect the other machine.
    super::machines::fail_over(year).await;
}
