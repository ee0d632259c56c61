//! Tests eligibility and leadership transfers among members with differing settings.

use baton_messages::settings::ClusterSettings;

use super::*;

#[test]
fn a_new_leaders_settings_are_the_reference_for_eligibility() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.supervisor.do_send(caught_up());
        rig.advance(60, &[Condition { config: Hash::of(b"other"), ..fit(2) }]).await;
        let reasons = rig.view().await.eligibility.reasons;
        assert_eq!(reasons, [differs()], "D11");
        elect(&rig.supervisor, 2);
        pass(1).await;
        let view = rig.view().await;
        assert_eq!(view.eligibility.reasons, [], "it is the leader whose settings count");
        assert_eq!(view.grant.map(|grant| grant.term), Some(Term(2)));
    });
}

/// Hazard D11: some settings must be equal on all members. An operator changes such a setting on one member
/// at a time, so the members differ for a while. A leader that shuts down during this time must still
/// transfer leadership.
#[test]
fn shutdown_transfers_leadership_despite_differing_settings() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        let old = Condition { config: Hash::of(b"old"), producing: true, ..fit(2) };
        rig.supervisor.do_send(follows(1, 2));
        rig.supervisor.do_send(caught_up());
        rig.advance(60, &[old]).await;
        let view = rig.view().await;

        assert!(view.eligibility.reasons.contains(&differs()), "{view:?}");
        elect(&rig.supervisor, 2);
        let other = Condition { config: Hash::of(b"old"), ..unfit(2, &differs().to_string()) };
        rig.advance(90, std::slice::from_ref(&other)).await;
        assert!(rig.view().await.eligibility.reasons.is_empty(), "its own settings are the leader's now");
        assert_eq!(*rig.hand_off(None).borrow(), None);
        rig.advance(60, std::slice::from_ref(&other)).await;
        assert_eq!(rig.transfers.count(), 0, "an order to a member with other settings is refused");
        rig.supervisor.do_send(Shutdown);
        rig.advance(90, &[other]).await;
        assert_eq!(rig.transfers.count(), 1);
    });
}

/// Returns the ineligibility reason of a member whose settings differ from the cluster's.
fn differs() -> Reason {
    Kind::Settings.because(DIFFERS)
}

/// Some settings must be equal on all members, except on witnesses, which do not use them. So a witness's
/// settings differ from the other members' settings. A witness that leads must transfer leadership anyway.
#[test]
fn a_leading_witness_transfers_despite_differing_settings() {
    sim_run(1, || async {
        let config = supervisor::Config {
            witness: true,
            settings: ClusterSettings { hash: Hash::of(b"none"), ..ClusterSettings::default() },
            ..supervisor::Config::default()
        };
        let rig = Rig::with(config, vec![]).of_three();
        rig.supervisor.do_send(leads(1));
        rig.advance(60, &[Condition { config: Hash::of(b"one"), ..fit(2) }]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)], "P6");
    });
}

#[test]
fn settings_do_not_count_as_different_while_a_witness_leads() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        rig.supervisor.do_send(caught_up());
        rig.supervisor.do_send(follows(1, 3));
        let other = Condition { config: Hash::of(b"old"), ..fit(3) };
        rig.advance(60, std::slice::from_ref(&other)).await;
        assert_eq!(rig.view().await.eligibility.reasons, [differs()]);
        // The next leader is a witness. A witness has no settings to compare with, so this node's settings no
        // longer count as different.
        rig.supervisor.do_send(follows(2, 2));
        let reasons = vec!["witness: it has no engine and no key".to_owned().into()];
        let witness = Condition { witness: true, reasons, config: Hash::of(b"none"), ..fit(2) };
        rig.advance(60, &[witness]).await;
        assert_eq!(rig.view().await.eligibility.reasons, []);
    });
}

#[test]
fn a_leader_transfers_to_the_majoritys_settings() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let others = [2, 3].map(|id| Condition { config: Hash::of(b"new"), ..fit(id) });
        rig.advance(60, &others[..1]).await;
        assert_eq!(rig.transfers.count(), 0);
        rig.advance(60, &others).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)], "D11");
    });
}

/// Every member has other settings, so none have a majority. The leader then becomes unable to produce. It must
/// transfer leadership, although the target's settings differ.
///
/// The transfer adds no risk: a crash of the leader also puts a member with the new settings in charge.
#[test]
fn a_leader_without_grant_transfers_despite_differing_settings() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let others = [2_u64, 3]
            .map(|id| Condition { config: Hash::of(&id.to_be_bytes()), ..unfit(id, &differs().to_string()) });
        rig.advance(60, &others).await;
        assert_eq!(rig.transfers.count(), 0, "D11: it makes blocks");
        rig.engine_trouble(Some("away"));
        rig.advance(60, &others).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)], "L3");
    });
}

#[test]
fn a_leader_without_a_grant_prefers_a_target_with_equal_settings() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let others = [Condition { config: Hash::of(b"new"), ..unfit(2, &differs().to_string()) }, fit(3)];
        rig.advance(60, &others).await;
        rig.engine_trouble(Some("away"));
        rig.advance(60, &others).await;
        assert_eq!(rig.transfers.take(), [transfer_to(3)], "D11");
    });
}

/// The leader's engine fails, so the leader prepares a transfer to a member with different settings. The
/// engine recovers while that member is still catching up. The leader must cancel the transfer and resume
/// production.
#[test]
fn a_transfer_to_differing_settings_ends_if_the_leader_recovers() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let behind = Condition {
            config: Hash::of(b"new"),
            tip: Height(7),
            executed: Height(5),
            ..unfit(2, &differs().to_string())
        };
        rig.advance(60, std::slice::from_ref(&behind)).await;
        rig.engine_trouble(Some("away"));
        rig.advance(60, std::slice::from_ref(&behind)).await;
        assert!(rig.view().await.hand_over.is_some_and(|waits| waits.contains("n2")), "F2: it waits");
        rig.engine_trouble(None);
        rig.advance(60, std::slice::from_ref(&behind)).await;
        let view = rig.view().await;
        assert_eq!((view.hand_over, view.grant.map(|grant| grant.term)), (None, Some(Term(1))));
        rig.advance(300, &[Condition { executed: Height(7), ..behind }]).await;
        assert_eq!(rig.transfers.count(), 0);
    });
}

#[test]
fn a_stalled_leader_transfers_despite_differing_settings() {
    sim_run(1, || async {
        let config =
            supervisor::Config { stalled_after: Duration::from_secs(1), ..supervisor::Config::default() };
        let log = Log::default();
        let rig = Rig::with(config, vec![finishing(&log, 5)]).leading();
        let other = Condition { config: Hash::of(b"new"), ..unfit(2, &differs().to_string()) };
        rig.advance(900, std::slice::from_ref(&other)).await;
        assert_eq!(rig.transfers.count(), 0);
        rig.advance(600, &[other]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)], "L3");
    });
}
