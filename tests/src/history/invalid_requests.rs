//! Sends invalid requests to the leader's signer, DA adapter, peer-to-peer actor and Raft, and checks that
//! each request is refused.
//!
//! The requests carry an outdated grant, an uncommitted block or a forged signature. Real producers are
//! rarely late enough to send an outdated grant, so ordinary runs do not test these refusals.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::signing::signer::audit::Event as Audit;
use baton_messages::chain::{Block, Data, Header, SignedHeader, Signer};
use baton_messages::command::{Command, HeaderSignature, Lane, Submitted};
use baton_messages::da::{DaError, SubmitBlobs};
use baton_messages::engine::GetPosition;
use baton_messages::p2p::{NotPublished, PublishTail};
use baton_messages::raft::{ProposeBlock, ProposeError, Record};
use baton_messages::signer::{NoteSigned, SignAgain, SignData, SignEnvelope, SignError, SignHeader};
use baton_messages::types::{DaHeight, Grant, Hash, Height, Term, Timestamp};
use baton_ports::build;
use bytes::Bytes;

use super::Situation;
use super::drive::Driver;
use crate::cluster::Cluster;
use crate::node::Node;

/// The verdict on one reply. `Ok` means that no promise was broken. It may hold a situation that the request
/// reached. `Err` describes the violation.
type Verdict = Result<Option<Situation>, String>;
/// A cell that receives the verdicts on one round of invalid requests.
pub(super) type PendingVerdicts = Rc<RefCell<Option<Vec<Verdict>>>>;

const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns an uncommitted block of the same height as `block`, with a slightly later timestamp.
fn sibling(block: &Block) -> Arc<Block> {
    let (header, data) = (block.header().clone(), block.data().clone());
    at(Timestamp(header.time.0 + 1), header, data)
}

fn at(time: Timestamp, mut header: Header, mut data: Data) -> Arc<Block> {
    header.time = time;
    if let Some(metadata) = &mut data.metadata {
        metadata.time = time;
    }
    header.data_hash = data.commitment().to_bytes();
    Block::shared(header, data)
}

/// Returns two invalid successors of the tip: one with the same timestamp as the tip, and one with the wrong
/// parent hash.
async fn almost_next(node: &Node) -> Option<[Arc<Block>; 2]> {
    let reader = node.reader();
    let tip = reader.block(reader.tip().height).ok()??;
    let position = node.ports().engine.position.send(GetPosition).timeout(REPLY_TIMEOUT).await.ok()?.ok()?;
    let (proposer, time) = (&tip.header().proposer_address, tip.header().time);
    let next = build::next_block(reader.genesis(), Some(&tip), &position.root, proposer, time, vec![]);
    let (header, data) = (next.header().clone(), next.data().clone());
    let elsewhere = Header { last_header_hash: Hash::of(b"nowhere").to_bytes(), ..header.clone() };
    Some([at(time, header, data.clone()), Block::shared(elsewhere, data)])
}

/// A distance in blocks. The chain cannot grow this much while the requests are in flight.
const FAR: u64 = 1_000;

/// Returns an error if a request that must be refused succeeded.
fn refused<T, E, M>(reply: &Result<Result<T, E>, M>, violation: &str) -> Verdict {
    if matches!(reply, Ok(Ok(_))) { Err(violation.to_owned()) } else { Ok(None) }
}

/// Checks that the signer refuses requests that do not follow from the header in its guard (P2). `block` is
/// the last block that the signer signed.
async fn mislead_signer(node: &Node, grant: Grant, block: &Block, signer: &Signer) -> Vec<Verdict> {
    let changed = |change: &dyn Fn(&mut Header)| {
        let (mut header, mut data) = (block.header().clone(), block.data().clone());
        change(&mut header);
        data.metadata.iter_mut().for_each(|metadata| metadata.height = header.height);
        at(Timestamp(header.time.0 + 1), header, data)
    };
    let child_of = |height: u64, parent: Hash| {
        changed(&|header| (header.height, header.last_header_hash) = (Height(height), parent.to_bytes()))
    };
    let forged = |block: &Block| {
        let signature = Bytes::from_static(&[9; 64]);
        Arc::new(SignedHeader { header: block.header().clone(), signature, signer: signer.clone() })
    };
    let (height, ports) = (block.height().0, &node.ports().signer);
    let (far, below) = (child_of(height + FAR, block.hash()), child_of(height - 1, block.hash()));
    let mut answers = vec![];
    for (block, what) in [
        (far.clone(), "P2: a header far above the guard was signed"),
        (below.clone(), "I1: another header below the guard was signed"),
        (child_of(height + 1, Hash::of(b"nowhere")), "P2: a header of another parent was signed"),
    ] {
        answers
            .push(refused(&ports.sign.send(SignHeader { grant, block }).timeout(REPLY_TIMEOUT).await, what));
    }
    let mut children = vec![forged(&child_of(height, below.hash()))];
    children.extend(node.reader().signed_header(block.height(), signer).ok().flatten().map(Arc::new));
    for child in children {
        let again = SignAgain { header: Arc::new(below.header().clone()), child };
        let reply = ports.sign_again.send(again).timeout(REPLY_TIMEOUT).await;
        answers.push(refused(&reply, "I1: a header was signed again without proof from its child"));
    }
    let reply =
        ports.sign_envelope.send(SignEnvelope { signed: forged(&below) }).timeout(REPLY_TIMEOUT).await;
    answers.push(refused(&reply, "P2: an envelope around a forged signature was signed"));
    let reply = ports.sign_data.send(SignData { block: far.clone() }).timeout(REPLY_TIMEOUT).await;
    answers.push(refused(&reply, "P2: data above the guard were signed"));
    let note = NoteSigned { signed: forged(&far), last_block: far.height() };
    answers.push(refused(
        &ports.note_signed.send(note).timeout(REPLY_TIMEOUT).await,
        "P2: a forged signature moved the guard",
    ));
    answers
}

/// Checks that the log refuses two kinds of entries: a signature for an unknown header, and a claim that
/// blocks above the tip are on DA (P7).
async fn mislead_log(node: &Node, grant: Grant) -> Vec<Verdict> {
    let (tip, da) = (node.tip().height, node.reader().da_progress());
    let far = Height(tip.0 + FAR);
    let signature =
        HeaderSignature { height: tip, hash: Hash::of(b"nowhere"), signature: Bytes::from_static(&[9; 64]) };
    let range = Submitted { lane: Lane::Header, from: da.headers.next(), to: far, da_height: DaHeight(1) };
    let mut answers = vec![];
    for command in [Command::Signature(signature), Command::Submitted(range), Command::Included(far)] {
        let violation = format!("P7: the log accepted {command}");
        let reply = node.ports().raft.record.send(Record { grant, command }).timeout(REPLY_TIMEOUT).await;
        answers.push(refused(&reply, &violation));
    }
    answers
}

/// Checks that the state machine refuses only this module's invalid requests. It must never refuse a real
/// proposal.
///
/// A producer with a grant knows every committed block, so its proposals always extend the tip (E2, E14, A6).
#[derive(Default)]
pub(super) struct Refusals {
    /// The number of refusals that are allowed, by node.
    allowed: BTreeMap<usize, u64>,
    /// The number of refusals in the current boot and in total, by node.
    refused: BTreeMap<usize, (u64, u64)>,
}

impl Refusals {
    pub(super) fn check(&mut self, cluster: &Cluster) {
        for index in cluster.up() {
            let Some(metrics) = cluster.host(index).metrics() else { continue };
            let now = metrics.raft.refused.get();
            let (before, all) = self.refused.entry(index).or_default();
            *all += now.checked_sub(*before).unwrap_or(now);
            *before = now;
            let allowed = self.allowed.get(&index).copied().unwrap_or_default();
            assert!(
                *all <= allowed,
                "E2: n{index} proposed a block that apply refused: it did not know the tip"
            );
        }
    }
}

/// Maximum number of log entries that the state machine may refuse per round of invalid requests.
const REFUSALS_PER_ROUND: u64 = 3;

impl Driver {
    /// Sends a round of invalid requests to the leader. Returns `None` in term 1, or if the leader has not
    /// yet signed in its current term.
    pub(super) fn send_invalid_requests(&mut self, leader: usize) -> Option<()> {
        let host = self.cluster.host(leader);
        let term = host.vote().map(|vote| vote.leader_id.term)?;
        let da = host.node().filter(|_| !host.is_witness())?.ports().da.clone();
        let lines = host.machine().audit.lines();
        let signed = lines.iter().rev().find_map(|line| match line.event {
            Audit::Signed { height, term, .. } => Some((height, term)),
            _ => None,
        });
        // The guard can refuse an outdated grant only if the guard knows the current term. So require that
        // the leader has signed in the current term since its last start.
        let seen = self.cluster.signed_under(leader);
        let (height, _) = signed.filter(|(_, under)| *under == seen && seen.0 == term && term > 1)?;
        let block = self.cluster.reader(leader).block(height).ok().flatten()?;
        let (old, now) = (Grant { term: Term(term - 1) }, Grant { term: Term(term) });
        let (other, identity) = (sibling(&block), host.machine().keys.proposer_at(height));
        let verdicts = self.cluster.begin(leader, move |node| async move {
            let mut answers: Vec<Verdict> = vec![];
            let signer = &node.ports().signer.sign;
            let late =
                signer.send(SignHeader { grant: old, block: block.clone() }).timeout(REPLY_TIMEOUT).await;
            answers.push(match late {
                Ok(Ok(_)) => Err(format!("I5: the guard signed under term {} after {term}", term - 1)),
                Ok(Err(SignError::StaleGrant { .. })) => Ok(Some(Situation::GuardFenced)),
                _ => Ok(None),
            });
            let twice =
                signer.send(SignHeader { grant: now, block: other.clone() }).timeout(REPLY_TIMEOUT).await;
            answers.push(match twice {
                Ok(Ok(_)) => Err(format!("I1: a second header of {height} was signed")),
                Ok(Err(SignError::DoubleSign { .. })) => Ok(Some(Situation::GuardRefused)),
                _ => Ok(None),
            });
            let seen = da.submit.send(SubmitBlobs { grant: now, blobs: vec![] }).timeout(REPLY_TIMEOUT).await;
            let late = da.submit.send(SubmitBlobs { grant: old, blobs: vec![] }).timeout(REPLY_TIMEOUT).await;
            answers.push(match (seen, late) {
                (Ok(_), Ok(Ok(_))) => Err(format!("I5: DA took blobs of term {} after {term}", term - 1)),
                (_, Ok(Err(DaError::StaleGrant(_)))) => Ok(Some(Situation::DaFenced)),
                _ => Ok(None),
            });
            if let Some(p2p) = &node.ports().p2p {
                let publish = |grant| p2p.publish_tail.send(PublishTail { grant }).timeout(REPLY_TIMEOUT);
                let (seen, late) = (publish(now).await, publish(old).await);
                answers.push(match (seen, late) {
                    (Ok(Ok(())), Ok(Ok(()))) => {
                        Err(format!("I5: peers were told of blocks under term {} after {term}", term - 1))
                    }
                    (_, Ok(Err(NotPublished::StaleGrant { .. }))) => Ok(Some(Situation::P2pFenced)),
                    _ => Ok(None),
                });
            }
            let propose = &node.ports().raft.propose;
            let forced = node.reader().forced();
            let proposal = |grant, block| ProposeBlock { grant, block, tail: None, forced };
            let late = propose.send(proposal(old, block.clone())).timeout(REPLY_TIMEOUT).await;
            answers.push(match late {
                Ok(Ok(_) | Err(ProposeError::Refused { .. })) => {
                    Err(format!("I5: Raft appended a proposal of term {} in {term}", term - 1))
                }
                Ok(Err(ProposeError::NotLeader { .. })) => Ok(Some(Situation::RaftFenced)),
                _ => Ok(None),
            });
            let other = propose.send(proposal(now, other)).timeout(REPLY_TIMEOUT).await;
            answers.push(match other {
                Ok(Ok(committed)) => {
                    Err(format!("I2: a sibling of {height} is said to be {}", committed.tip))
                }
                _ => Ok(None),
            });
            // The replies are ignored. If the state machine accepts one of these invalid blocks, the checks
            // that run after every effect detect the block.
            for almost in almost_next(&node).await.into_iter().flatten() {
                let _ = propose.send(proposal(now, almost)).timeout(REPLY_TIMEOUT).await;
            }
            answers.extend(mislead_signer(&node, now, &block, &identity).await);
            answers.extend(mislead_log(&node, now).await);
            answers
        });
        *self.refusals.allowed.entry(leader).or_default() += REFUSALS_PER_ROUND;
        self.pending_verdicts.push(verdicts);
        Some(())
    }

    pub(super) fn check_invalid_request_replies(&mut self) {
        let mut answered = vec![];
        self.pending_verdicts.retain(|verdicts| match verdicts.borrow_mut().take() {
            Some(answers) => {
                answered.extend(answers);
                false
            }
            None => true,
        });
        for answer in answered {
            match answer {
                Ok(Some(situation)) => self.reached(situation),
                Ok(None) => {}
                Err(wrong) => panic!("{wrong}"),
            }
        }
    }
}
