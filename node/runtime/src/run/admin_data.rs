//! Connects the admin socket's commands to the queue and the store.

use baton_storage::Store;
use baton_web::admin::checkpoint::Checkpoints;
use baton_web::admin::keys::Keys;
use baton_web::admin::queue::Queue;
use baton_wiring::wiring::Node;

use crate::app::Admit;
use crate::config::template::template;
use crate::config::{Config, table};

pub(super) fn queue(config: &Config, store: &Store, node: &Node, admit: Option<Admit>) -> Queue {
    Queue {
        store: store.clone(),
        engine: config.settings.value(table::ENGINE_KIND),
        admit,
        post_each: node.post_each.clone(),
        drop_txs: node.sequencer.drop_txs.clone(),
        find: node.sequencer.find.clone(),
    }
}

pub(super) fn keys(store: &Store, node: &Node) -> Keys {
    Keys { survey: node.survey_keys.clone(), reader: store.reader() }
}

pub(super) fn checkpoints(config: &Config, store: &Store) -> Checkpoints {
    Checkpoints {
        store: store.clone(),
        path: config.files.checkpoint(),
        settings: template(&config.settings),
    }
}
