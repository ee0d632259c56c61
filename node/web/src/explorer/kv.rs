//! The key-value app's explorer extension, which adds a sheet (view) for each key.

use baton_messages::types::{Height, Tx};
use baton_ports::engine::kv::View;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;

use super::{Cell, Explorer, Part, Sheet, path, reading, shown};

/// Maximum number of characters shown of a value.
const MAX_VALUE_CHARS: usize = 10_000;

/// The explorer extension over the key-value app's state.
#[derive(Clone, Debug)]
pub struct Keys(pub View);

impl Keys {
    async fn get(&self, key: Vec<u8>) -> Option<Bytes> {
        let view = self.0.clone();
        reading(move || view.get(&key)).await.ok().flatten()
    }
}

impl Explorer for Keys {
    fn tx<'a>(&'a self, _: Option<Height>, tx: &'a Tx) -> BoxFuture<'a, Part> {
        async move {
            let Some(at) = tx.0.iter().position(|byte| *byte == b'=') else { return Part::default() };
            let (key, value) = (tx.0[..at].trim_ascii(), tx.0[at + 1..].trim_ascii());
            let key = ("Key".to_owned(), shown(key, 200).to(path(&[b"key", key])));
            Part { fields: vec![key, ("Value".to_owned(), shown(value, MAX_VALUE_CHARS))], tables: vec![] }
        }
        .boxed()
    }

    fn find<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Option<String>> {
        async move { self.get(text.into()).await.map(|_| path(&[b"key", text.as_bytes()])) }.boxed()
    }

    fn sheet<'a>(&'a self, path: &'a [Vec<u8>]) -> BoxFuture<'a, Option<Sheet>> {
        async move {
            let [kind, key] = path else { return None };
            if kind != b"key" {
                return None;
            }
            let value = self.get(key.clone()).await;
            let value = value.map_or_else(|| Cell::text("no value"), |value| shown(&value, MAX_VALUE_CHARS));
            let fields = vec![("Key".to_owned(), shown(key, 200)), ("Value now".to_owned(), value)];
            Some(Sheet { title: "Key".to_owned(), live: true, fields, ..Sheet::default() })
        }
        .boxed()
    }
}
