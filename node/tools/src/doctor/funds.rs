//! Judges the funds of a member that signs its own transactions.

use baton_celestia::address::Address;
use baton_celestia::funds::Limits;
use baton_ports::da::funds::Balance;
use baton_ports::da_cost::UTIA_PER_TIA;

use super::finding::Finding;
use super::posting::{CHECK, shortage};

/// Reports each limit that is below `fee_utia`, the fee of the smallest blob, and each risk of the grant.
pub(super) fn judge(address: &Address, limits: &Limits, fee_utia: u64) -> Vec<Finding> {
    let short = limits.grant.iter().chain([&limits.payer]).filter(|limit| limit.utia < fee_utia);
    let mut findings: Vec<_> = short.map(|limit| shortage(limit, fee_utia)).collect();
    if findings.is_empty() {
        let tia = limits.lowest().utia as f64 / UTIA_PER_TIA;
        let payer =
            limits.grant.as_ref().map(|_| format!(" from {}", limits.payer.source)).unwrap_or_default();
        findings.push(Finding::ok(CHECK, format!("the DA account {address} can spend {tia:.2} TIA{payer}")));
        findings.extend(limits.grant.as_ref().and_then(|grant| exposure(grant, &limits.payer)));
    }
    if let Some(end) = limits.expires.and_then(|seconds| jiff::Timestamp::from_second(seconds).ok()) {
        let remedy = "replace it by a grant with a spend limit and no expiration";
        findings.push(Finding::warning(CHECK, format!("the fee grant expires at {end}"), remedy));
    }
    findings
}

fn exposure(grant: &Balance, granter: &Balance) -> Option<Finding> {
    let found = format!("a thief of this member's account could stop finality: {grant}, and {granter}");
    let remedy = "keep more TIA in the granter's account than all its grants allow together";
    (grant.utia >= granter.utia).then(|| Finding::warning(CHECK, found, remedy))
}

#[cfg(test)]
mod tests {
    use baton_ports::da::funds::Source;

    use super::*;

    #[test]
    fn each_remedy_names_the_account_that_lacks_funds() {
        let (fund, grant_again) = ("send TIA to treasury", "give member a new fee grant");
        let bound = "keep more TIA in the granter's account than all its grants allow together";
        for (treasury, grant, remedies) in [
            (1_000, 400, &[][..]),
            (399, 400, &[fund][..]),
            (1_000, 399, &[grant_again][..]),
            (0, 0, &[grant_again, fund][..]),
            (1_000, 1_000, &[bound][..]),
            (1_000, u64::MAX, &[bound][..]),
        ] {
            let source = Source::Grant { granter: "treasury".to_owned(), grantee: "member".to_owned() };
            let limits = Limits {
                payer: Balance { utia: treasury, source: Source::Granter("treasury".to_owned()) },
                grant: Some(Balance { utia: grant, source }),
                expires: None,
            };
            let findings = judge(&Address::of(b"member"), &limits, 400);
            let found: Vec<_> = findings.iter().filter_map(|finding| finding.remedy.as_deref()).collect();
            assert_eq!(found, remedies, "{treasury} {grant}");
        }
    }
}
