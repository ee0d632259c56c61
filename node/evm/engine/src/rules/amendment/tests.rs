use alloy_primitives::Address;
use baton_messages::types::Timestamp;
use serde_json::{Value, json};

use super::*;
use crate::rules::genesis;

const ADMIN: Address = Address::repeat_byte(0x11);

/// A node with its amendments.
struct Node {
    planner: Planner,
    recorded: Amendments,
}

fn file(edit: impl FnOnce(&mut Value)) -> Chain {
    let mut file: Value = serde_json::from_str(&genesis::new(7, &[])).unwrap();
    file["timestamp"] = json!("0x0");
    edit(&mut file["config"]);
    Chain::read(&file.to_string()).unwrap()
}

fn tip(height: u64) -> Tip {
    Tip { height: Height(height), time: Timestamp(height * 1_000_000_000), ..Tip::default() }
}

fn paused(height: u64) -> Position {
    Position::Leader { tip: tip(height), is_paused: true }
}

fn running(height: u64) -> Position {
    Position::Leader { tip: tip(height), is_paused: false }
}

fn refund(height: Option<u64>) -> Value {
    json!({ "height": height, "accounts": { ADMIN.to_string(): { "balance": "7" } } })
}

impl Node {
    fn new(edit: impl FnOnce(&mut Value)) -> Self {
        Self { planner: Planner(Arc::new(file(edit))), recorded: Amendments::default() }
    }

    fn run(&mut self, request: &Request, position: Position) -> Result<Plan, String> {
        let plan = self.planner.plan(&self.recorded, request, position)?;
        self.recorded = self.recorded.edited(&plan.edit);
        Ok(plan)
    }

    fn accept(&mut self, file: &Value, replace: bool, position: Position) -> Result<Plan, String> {
        let text = file.to_string();
        self.run(&Request::Accept { text, height: None, replace, allow_public_keys: false }, position)
    }

    fn chain(&self) -> Chain {
        self.planner.chain(&self.recorded).unwrap()
    }

    fn heights(&self) -> Vec<u64> {
        self.chain().state_changes().iter().map(|change| change.height()).collect()
    }
}

#[test]
fn an_amended_chain_equals_one_with_the_change_in_its_file() {
    let mut node = Node::new(|_| {});
    let plan = node.accept(&refund(None), false, paused(4)).unwrap();
    let evolve =
        json!({ "activationHeight": 5, "batchTransactions": false, "stateChanges": [refund(Some(5))] });
    let mut released = Node::new(|config| config["evolve"] = evolve);
    assert_eq!(node.chain().schedule(), released.chain().schedule());
    let notice = node.recorded.notice(&node.planner.0.rules(), Height(5));
    assert_eq!(notice, released.chain().rules().notice(Height(5)));
    assert!(String::from_utf8_lossy(&notice).contains(&plan.hash));

    assert_eq!(released.accept(&refund(Some(5)), false, running(9)).unwrap().edit, Edit::default());
    released.accept(&refund(Some(12)), false, running(9)).unwrap();
    assert_eq!(released.heights(), [5, 12]);
}

#[test]
fn a_postponed_change_runs_once() {
    let mut node = Node::new(|_| {});
    node.accept(&refund(Some(10)), false, running(4)).unwrap();
    for height in [8, 20] {
        assert!(node.accept(&refund(Some(height)), false, running(4)).unwrap_err().contains("--replace"));
    }
    node.accept(&refund(Some(20)), true, running(4)).unwrap();
    assert_eq!(node.heights(), [20]);
}

#[test]
fn a_repeated_file_without_a_height_does_not_run_again() {
    let mut node = Node::new(|_| {});
    assert!(node.accept(&refund(None), false, running(4)).unwrap_err().contains("baton pause"));
    for position in [paused(4), paused(4), running(9)] {
        assert_eq!(node.accept(&refund(None), false, position).unwrap().start.height, Some(Height(5)));
    }
    assert!(node.accept(&refund(None), true, paused(9)).unwrap_err().contains("add --height 10"));
    assert_eq!(node.heights(), [5]);
}

#[test]
fn only_a_change_that_has_not_run_can_be_withdrawn() {
    let mut node = Node::new(|_| {});
    let withdrawal =
        Request::Withdraw { hash: node.accept(&refund(Some(5)), false, running(1)).unwrap().hash };
    assert!(node.run(&withdrawal, running(5)).unwrap_err().contains("has reached block 5"));
    node.run(&withdrawal, running(4)).unwrap();
    assert_eq!(node.chain().schedule(), node.planner.0.schedule());
    assert!(node.accept(&refund(Some(5)), false, running(5)).unwrap_err().contains("has reached block 5"));
}

#[test]
fn a_chain_takes_more_changes_than_a_genesis() {
    let mut node = Node::new(|_| {});
    for height in 1..=30 {
        node.accept(&refund(Some(height)), false, running(height - 1)).unwrap();
    }
    assert_eq!(node.heights().len(), 30);
}

#[test]
fn a_full_node_takes_several_changes_and_needs_their_heights() {
    let (mut node, behind) = (Node::new(|_| {}), Position::Follower { executed: tip(1) });
    assert!(node.accept(&refund(None), false, behind).unwrap_err().contains("--height"));
    for height in [9, 5] {
        node.accept(&refund(Some(height)), false, behind).unwrap();
    }
    assert_eq!((node.heights(), node.chain().extensions().unwrap().from), (vec![5, 9], 5));
}

#[test]
fn a_fork_can_be_moved_until_its_first_time() {
    let mut node = Node::new(|config| config["osakaTime"] = json!(100));
    let osaka = |time: u64| json!({ "config": { "osakaTime": time } });
    assert!(node.accept(&osaka(200), false, running(100)).unwrap_err().contains("has reached time 100"));
    assert!(node.accept(&osaka(50), false, running(50)).unwrap_err().contains("has reached time 50"));
    assert_eq!(node.accept(&osaka(200), false, running(99)).unwrap().start.time, Some(100));
    node.accept(&osaka(300), false, running(150)).unwrap();
    assert_eq!(node.chain().genesis().config.osaka_time, Some(300));
}

#[test]
fn an_amendment_that_does_not_fit_the_chain_is_refused() {
    let public = genesis::dev_accounts()[0].address;
    for (file, part) in [
        (json!({}), "changes nothing"),
        (json!({ "acounts": {} }), "unknown field"),
        (json!({ "config": { "chainId": 9 } }), "config.chainId"),
        (json!({ "config": { "amsterdamTime": 1_800_000_000_000_u64 } }), "milliseconds"),
        (json!({ "config": { "evolve": { "stateChanges": [] } } }), "beside"),
        (json!({ "config": { "evolve": { "contractSizeLimit": 9 } } }), "has reached block 1"),
        (json!({ "senders": { "add": [ADMIN] } }), "needs a list of senders"),
        (json!({ "admins": { "mintAdmin": public } }), "key is public"),
    ] {
        let mut node = Node::new(|config| config["evolve"] = json!({ "mintAdmin": ADMIN }));
        let refusal = node.accept(&file, false, paused(4)).unwrap_err();
        assert!(refusal.contains(part), "{file}: {refusal}");
    }
}

#[test]
fn scheduled_protections_leave_earlier_blocks_alone() {
    let mut node = Node::new(|config| config["evolve"] = json!({ "proposerControlAdmin": ADMIN }));
    node.accept(&json!({ "protect": 9 }), false, running(4)).unwrap();
    let after = node.chain();
    assert_eq!(after.rules_at(8, u64::MAX), node.planner.0.rules_at(8, u64::MAX));
    let protections = |number| {
        let is_strict = after.extensions().unwrap().is_strict(number);
        [is_strict, after.has_pending_rotations_at(number), !after.has_batches_at(number)]
    };
    assert_eq!([protections(8), protections(9)], [[false; 3], [true; 3]]);
    assert_eq!(node.accept(&json!({ "protect": 20 }), false, running(4)).unwrap().edit, Edit::default());
}

#[test]
fn a_development_account_can_get_a_role_in_a_trial() {
    let mut node = Node::new(|config| config["evolve"] = json!({ "mintAdmin": ADMIN }));
    let text = json!({ "admins": { "mintAdmin": genesis::dev_accounts()[0].address } }).to_string();
    let request = |allow_public_keys| Request::Accept {
        text: text.clone(),
        height: Some(5),
        replace: false,
        allow_public_keys,
    };
    node.run(&request(true), running(1)).unwrap();

    let mut file: Value = serde_json::from_str(&genesis::new(7, &genesis::dev_accounts())).unwrap();
    file["config"]["evolve"] = json!({ "mintAdmin": ADMIN });
    let trial = Planner(Arc::new(Chain::read(&file.to_string()).unwrap()));
    trial.plan(&Amendments::default(), &request(false), running(1)).unwrap();
}
