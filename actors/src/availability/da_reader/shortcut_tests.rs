//! Tests the reader with a layer that replies to a request without namespaces by itself.

use async_trait::async_trait;
use baton_messages::types::Timestamp;

use super::*;

const TAIL: DaHeight = DaHeight(700);

#[derive(Clone, Copy, Debug)]
enum Layer {
    PrunesBlocks,
    PrunesOnlyBlobs,
    FindsNoBlobs,
    Away,
}

#[async_trait(?Send)]
impl DaLayer for Layer {
    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        match self {
            _ if namespaces.is_empty() => Ok(vec![]),
            Self::FindsNoBlobs | Self::Away => Err(silent()),
            _ if height < TAIL => Err(DaError::Pruned(String::new())),
            _ => Ok(vec![]),
        }
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        match self {
            Self::Away => Err(silent()),
            Self::PrunesBlocks if height < TAIL => Err(DaError::Pruned(String::new())),
            _ => Ok(DaHead { height, time: Timestamp(1) }),
        }
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        panic!("the caller supplies the head")
    }

    async fn submit(&self, _: &[Blob]) -> Result<DaHeight, DaError> {
        panic!("a reader posts nothing")
    }
}

fn reader(layer: &Layer) -> DaReader<'_> {
    DaReader::direct(layer, &[Namespace::of("headers")], Duration::from_secs(60))
}

#[tokio::test(start_paused = true)]
async fn the_tail_is_exact_or_an_error() {
    for (layer, expected) in
        [(Layer::PrunesBlocks, Ok(TAIL)), (Layer::PrunesOnlyBlobs, Ok(TAIL)), (Layer::Away, Err(silent()))]
    {
        assert_eq!(reader(&layer).tail(DaHeight(1), DaHeight(1_000)).await, expected, "{layer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_is_not_taken_for_a_missing_block() {
    assert!(reader(&Layer::FindsNoBlobs).lacks(TAIL).await);
    assert!(!reader(&Layer::Away).lacks(TAIL).await);
}
