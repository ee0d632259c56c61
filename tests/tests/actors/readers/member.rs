//! A member's gossip validation and serving at a rotation.

use baton_actors::following::p2p::judge::{Judge, Judgement};
use baton_actors::following::p2p::library::ServedBlocks;
use baton_messages::chain::{P2pData, P2pSignedHeader};
use baton_messages::command::{BlockEntry, Command, ForcedPosition, HeaderSignature};
use baton_messages::p2p::{Item, Verdict};
use baton_messages::types::Term;
use baton_storage::raft_types::{Entry, Payload, log_id};

use super::*;

fn commit(chain: &Chain, store: &Store, heights: RangeInclusive<u64>) {
    for height in heights {
        let (block, signature) = (chain.block(height).clone(), chain.signed(height).signature);
        let tail = Some(HeaderSignature { height: block.height(), hash: block.hash(), signature });
        let command =
            Command::Block(BlockEntry { term: Term(1), block, tail, forced: ForcedPosition::default() });
        let entry = Entry { log_id: log_id(1, height), payload: Payload::Normal(command) };
        store.writer(Box::new(|_| {})).import(&[entry]).expect("a healthy disk");
    }
}

#[test]
fn a_member_relays_the_key_that_its_log_shows() {
    let chain = Chain::new(&[(6, 1)]);
    let store = chain.machine.open();
    let mut judge = Judge::new(store.reader(), chain.machine.signer().address);
    let mut judge = |item| judge.judge(&item).expect("readable");
    let header = |signed| Item::Header(Arc::new(P2pSignedHeader { signed, da_height_hint: 0 }));
    let stolen = |height| header(sign(chain.key(1), &chain.sibling(height, 0)));
    let data = Item::Data(Arc::new(P2pData { data: chain.block(7).data().clone(), da_height_hint: 0 }));
    commit(&chain, &store, 1..=5);
    judge(stolen(7));
    assert_eq!([header(chain.signed(7)), data.clone()].map(&mut judge), [Judgement::TooEarly; 2]);
    commit(&chain, &store, 6..=6);
    for item in [header(chain.signed(5)), header(chain.signed(6)), header(chain.signed(7)), data] {
        assert_eq!(judge(item), Judgement::Verdict(Verdict::Accept));
    }
    let expected =
        [Judgement::Verdict(Verdict::Ignore), Judgement::Verdict(Verdict::Reject), Judgement::TooEarly];
    assert_eq!([5, 6, 7].map(stolen).map(judge), expected);
}

#[test]
fn a_header_is_served_only_with_its_public_key() {
    let chain = Chain::new(&[(6, 1)]);
    let store = chain.machine.open();
    commit(&chain, &store, 1..=9);
    let mut library = ServedBlocks::new(store.reader(), Signer::default());
    let served = |library: &ServedBlocks| {
        [5, 6].map(|at| library.header(Height(at)).expect("readable").map(|it| it.signed))
    };
    assert_eq!((served(&library), library.newest()), ([None, None], Ok(None)));
    store.filler().note_signer(&chain.signed(5).signer).expect("a healthy disk");
    assert_eq!((served(&library), library.newest()), ([Some(chain.signed(5)), None], Ok(Some(Height(5)))));
    library.learn(&chain.signed(9));
    assert_eq!(served(&library), [5, 6].map(|height| Some(chain.signed(height))));
}
