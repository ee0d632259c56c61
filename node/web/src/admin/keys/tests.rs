//! Tests the rule for starting a rotation, and the forms of the status.

use super::majority::Unable;
use baton_messages::chain::Signer;
use baton_messages::signer::SignerView;

use super::*;
use crate::admin::show;
use crate::admin::status::tests::node_status;
use crate::admin::status::{Status, status};

const OLD: u8 = 0xaa;
const NEW: u8 = 0xbb;

fn signing(proposer: u8) -> Signing {
    let proposer = Hex(vec![proposer]);
    Signing {
        height: 9,
        signed: Some(SignedBlock { height: 8, proposer: proposer.clone(), app_hash: None }),
        proposer,
    }
}

/// Builds the members `a`, `b` and so on. A voter can sign with the new key (`y`), lacks it (`n`), has trouble with
/// it (`t`), does not reply (`?`), or is a witness or vote record (`w`). A learner has the key (`L`) or lacks it (`l`).
fn cluster(kinds: &str) -> KeysStatus {
    let key = |address, trouble| KeyStatus { address: Hex(vec![address]), needed: address == OLD, trouble };
    let member = |(name, kind): (char, char)| Holder {
        name: name.to_string(),
        is_voter: !"Ll".contains(kind),
        is_keyless: kind == 'w',
        error: (kind == '?').then(|| "timeout".to_owned()),
        keys: match kind {
            'w' | '?' => vec![],
            'n' | 'l' => vec![key(OLD, None)],
            _ => vec![key(OLD, None), key(NEW, (kind == 't').then(|| "sealed".to_owned()))],
        },
    };
    KeysStatus {
        signing: signing(OLD),
        is_stable: true,
        members: ('a'..).zip(kinds.chars()).map(member).collect(),
    }
}

#[test]
fn a_rotation_needs_a_majority_that_can_sign() {
    let names = |unable: Vec<Unable>| unable.into_iter().map(|member| member.name).collect::<String>();
    for (kinds, is_allowed, unable) in [
        ("", false, ""),
        ("y", true, ""),
        ("n", false, "a"),
        ("yn", false, "b"),
        ("yyn", true, "c"),
        ("yy?", true, "c"),
        ("yt?", false, "bc"),
        ("yynn", false, "cd"),
        ("yyynn", true, "de"),
        ("yyw", true, ""),
        ("ynw", false, "b"),
        ("y?w", false, "b"),
        ("yynww", false, "c"),
        ("yyynw", true, "d"),
        ("yww", true, ""),
        ("nww", false, "a"),
        ("ynnLL", false, "bc"),
        ("yll", true, "bc"),
    ] {
        let found = match cluster(kinds).check_rotation(&[NEW]) {
            Ok(unable) => (true, names(unable)),
            Err(NotReady::Minority { unable, .. }) => (false, names(unable)),
            Err(other) => panic!("{kinds}: {other}"),
        };
        assert_eq!(found, (is_allowed, unable.to_owned()), "{kinds}");
    }
    assert_eq!(
        KeysStatus { is_stable: false, ..cluster("yyy") }.check_rotation(&[NEW]),
        Err(NotReady::Unstable)
    );
}

#[test]
fn the_status_shows_each_key_on_each_member() {
    let status = KeysStatus { signing: signing(NEW), ..cluster("t?wl") };
    let expected = "\
proposer bb   signed up to 8 of 9

key aa: needed for the next block, or for blocks that DA has not included
  a  voter    can sign
  b  voter    did not report its keys: timeout
  d  learner  can sign

key bb: the proposer
  a  voter    cannot sign: sealed
  b  voter    did not report its keys: timeout
  d  learner  lacks the key
";
    assert_eq!(status.to_string(), expected);
    assert!(cluster("y").to_string().contains("key bb: not needed"));
    let json = serde_json::to_value(&status).unwrap();
    assert_eq!([&json["proposer"], &json["members"][0]["keys"][0]["address"]], ["bb", "aa"]);
    assert_eq!(serde_json::from_value::<KeysStatus>(json).unwrap(), status);
}

#[test]
fn the_cluster_status_shows_proposer_and_failing_keys() {
    let key = KeyView {
        signer: Signer { address: vec![NEW].into(), ..Signer::default() },
        needed: false,
        trouble: Some("sealed".to_owned()),
    };
    let node =
        NodeStatus { signer: Some(SignerView { keys: vec![key], ..SignerView::default() }), ..node_status() };
    let page = show::bare_page(&Status { signing: Some(signing(OLD)), ..status("n1", &node) });
    assert!(page.contains("\nproposer aa   signed up to 8 of 9\n"), "{page}");
    assert!(page.contains("n1 cannot sign for bb, which is not needed now: sealed"), "{page}");
}

#[test]
fn a_voter_that_the_survey_omits_still_counts() {
    let key =
        KeyView { signer: Signer { address: vec![NEW].into(), ..Signer::default() }, ..KeyView::default() };
    let survey = [MemberKeys { member: "n1".to_owned(), is_voter: true, keys: Ok(vec![key]), known: vec![] }];
    let checked = KeysStatus::new(signing(OLD), &node_status(), &survey).unwrap().check_rotation(&[NEW]);
    assert!(
        matches!(checked, Err(NotReady::Minority { able: 1, required: 2, voters: 2, .. })),
        "{checked:?}"
    );
    assert!(KeysStatus::new(signing(OLD), &NodeStatus::default(), &survey).is_err());
}
