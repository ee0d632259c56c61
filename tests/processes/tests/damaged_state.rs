//! Damages the Ethereum state of a stopped node, so that any build of it computes a wrong root.

use alloy_primitives::Address;
use baton_base::home::{Home, open_options};
use baton_evm_engine::state::{self, tables};
use baton_storage::{Batch, Family, Store};

/// Changes an account's balance in the store, but not in its trie. The root is wrong once a block changes the account.
pub fn damage_balance(home: &Home, address: Address) {
    let genesis = baton_base::genesis::load(&home.genesis()).expect("a home has a genesis");
    let store = Store::open(open_options(home, &genesis)).expect("the store opens");
    let (backend, key) = (store.backend(), tables::Key::Account(address).bytes());
    let balance = state::account(backend.as_ref(), address).expect("readable").expect("funded").balance;
    let balance = balance.to_be_bytes_trimmed_vec();
    let mut record = backend.get(Family::KvState, &key).expect("readable").expect("stored").to_vec();
    let start = record.windows(balance.len()).position(|bytes| bytes == balance).expect("it has the balance");
    record[start + balance.len() - 1] ^= 1;
    let mut batch = Batch::default();
    batch.put(Family::KvState, key, record);
    backend.write(batch).expect("writable");
    backend.sync().expect("writable");
    store.close();
}
