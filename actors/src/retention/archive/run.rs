//! A *run*: consecutive signed blocks in one object, in the encodings that peers exchange.
//!
//! A sealed run has a power of two of blocks, and starts at a multiple of that number. Its length depends on the chain
//! alone. So all leaders write the same bytes under the same name, and a reader finds a block without an index.

use baton_messages::chain::{Data, Header, P2pData, P2pSignedHeader, SignedHeader};
use baton_messages::types::{Hash, Height};
use bytes::{Buf, BufMut, Bytes};

/// Limits of a sealed run. A single block may be larger.
pub(crate) const MAX_RUN_BLOCKS: u64 = 256;
const MAX_RUN_BYTES: usize = 1 << 20;

/// Returns the name of the sealed run that starts at `first`.
pub(crate) fn run_name(first: Height) -> String {
    format!("blocks/{:06}/{:012}", first.0 / 1_000_000, first.0)
}

/// Returns the heights at which the sealed run with this block can start, highest first.
pub(crate) fn possible_starts(height: Height) -> impl Iterator<Item = Height> {
    let lower = |start: &u64| (!start.is_multiple_of(MAX_RUN_BLOCKS)).then(|| start & (start - 1));
    std::iter::successors(Some(height.0), lower).filter(|start| *start > 0).map(Height)
}

/// The encoded headers and data of consecutive blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    first: Height,
    blocks: Vec<[Bytes; 2]>,
}

impl Run {
    pub(crate) const fn new(first: Height) -> Self {
        Self { first, blocks: vec![] }
    }

    #[must_use]
    pub const fn first(&self) -> Height {
        self.first
    }

    /// Returns the height after the last block.
    #[must_use]
    pub(crate) const fn end(&self) -> Height {
        Height(self.first.0 + self.blocks.len() as u64)
    }

    #[must_use]
    pub fn has(&self, height: Height) -> bool {
        (self.first..self.end()).contains(&height)
    }

    /// Returns the size of the blocks.
    pub(crate) fn bytes(&self) -> usize {
        self.blocks.iter().flatten().map(Bytes::len).sum()
    }

    pub(crate) fn block(&self, height: Height) -> Option<&[Bytes; 2]> {
        self.blocks.get(usize::try_from(height.0.checked_sub(self.first.0)?).ok()?)
    }

    /// Decodes a header. Returns `None` unless the run has a well-formed header of that height.
    #[must_use]
    pub fn header(&self, height: Height) -> Option<P2pSignedHeader> {
        P2pSignedHeader::decode(&self.block(height)?[0])
            .ok()
            .filter(|item| item.signed.header.height == height)
    }

    /// Decodes a block's data. Returns `None` unless the run has well-formed data of that height.
    #[must_use]
    pub fn data(&self, height: Height) -> Option<P2pData> {
        let item = P2pData::decode_from_peer(&self.block(height)?[1]).ok()?;
        (item.data.metadata.as_ref()?.height == height).then_some(item)
    }

    /// Decodes a block, without verifying it.
    pub(crate) fn signed_block(&self, height: Height) -> Result<(SignedHeader, Data), super::Error> {
        let decoded = self.header(height).zip(self.data(height));
        let damaged = || super::Error::damaged(&format!("block {height}"), "it is malformed");
        decoded.map(|(header, data)| (header.signed, data.data)).ok_or_else(damaged)
    }

    /// Returns a block's header if its signature and data are valid, and it follows `parent`.
    #[must_use]
    pub fn verified(&self, height: Height, parent: Option<&Header>) -> Option<Header> {
        let signed = self.header(height)?.signed;
        signed.verify_signer().ok()?;
        signed.header.validate_data(&self.data(height)?.data).ok()?;
        parent
            .is_none_or(|parent| signed.header.last_header_hash == parent.hash().0[..])
            .then_some(signed.header)
    }

    pub(crate) fn push(&mut self, signed: SignedHeader, data: Data) {
        let header = P2pSignedHeader { signed, da_height_hint: 0 }.encode();
        self.blocks.push([header.into(), P2pData { data, da_height_hint: 0 }.encode().into()]);
    }

    /// Splits off the leading run that no later block can change. At least one block stays.
    pub(crate) fn seal(&mut self) -> Option<Self> {
        let bytes = |count: usize| self.blocks[..count].iter().flatten().map(Bytes::len).sum::<usize>();
        let aligned = 1_usize << (self.first.0 | MAX_RUN_BLOCKS).trailing_zeros();
        let len = self.blocks.len();
        if len < 2 || (len <= aligned && bytes(len) <= MAX_RUN_BYTES) {
            return None;
        }
        let mut count = 1 << aligned.min(len - 1).ilog2();
        while count > 1 && bytes(count) > MAX_RUN_BYTES {
            count /= 2;
        }
        let sealed = Self { first: self.first, blocks: self.blocks.drain(..count).collect() };
        self.first = sealed.end();
        Some(sealed)
    }

    /// Encodes the first height, each header and data after its length, and the SHA-256 of all that.
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = self.first.0.to_be_bytes().to_vec();
        for item in self.blocks.iter().flatten() {
            bytes.put_u32(u32::try_from(item.len()).expect("a block is smaller than 4 GiB"));
            bytes.put_slice(item);
        }
        bytes.extend(Hash::of(&bytes).0);
        bytes.into()
    }

    pub(super) fn decode(mut bytes: Bytes) -> Result<Self, &'static str> {
        let sum = bytes.split_off(bytes.len().saturating_sub(size_of::<Hash>()));
        if Hash::of(&bytes).0[..] != sum {
            return Err("it does not have its checksum");
        }
        Self::parse(bytes).ok_or("it is malformed")
    }

    fn parse(mut bytes: Bytes) -> Option<Self> {
        let item = |bytes: &mut Bytes| {
            let len = bytes.try_get_u32().ok()? as usize;
            (len <= bytes.len()).then(|| bytes.split_to(len))
        };
        let mut run = Self::new(Height(u64::try_from(bytes.try_get_i64().ok()?).ok()?));
        for _ in 0..MAX_RUN_BLOCKS {
            run.blocks.push([item(&mut bytes)?, item(&mut bytes)?]);
            if bytes.is_empty() {
                return Some(run);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Returns the sealed runs of a leader that gets `batch` blocks at a time.
    fn sealed(first: u64, sizes: &[usize], batch: usize) -> Vec<(Height, Height)> {
        let zeros = Bytes::from(vec![0; 2 << 20]);
        let mut open = Run::new(Height(first));
        let mut runs = vec![];
        for sizes in sizes.chunks(batch) {
            open.blocks.extend(sizes.iter().map(|size| [Bytes::new(), zeros.slice(..size)]));
            runs.extend(std::iter::from_fn(|| open.seal()).map(|run| (run.first, run.end())));
            assert!((1..=MAX_RUN_BLOCKS as usize).contains(&open.blocks.len()));
        }
        runs
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn all_leaders_seal_the_same_runs_and_a_reader_finds_each_block(
            first in 1..2_000_u64,
            sizes in prop::collection::vec(prop_oneof![100 => 0..4_000_usize, 1 => 0..2_usize << 20], 600),
            batch in 2..400_usize,
        ) {
            let runs = sealed(first, &sizes, 1);
            prop_assert_eq!(&runs, &sealed(first, &sizes, batch));
            for height in (first..runs[runs.len() - 1].1.0).map(Height) {
                let found = possible_starts(height).find_map(|start| runs.iter().find(|run| run.0 == start));
                prop_assert!(found.is_some_and(|(_, end)| height < *end));
            }
        }

        #[test]
        fn any_content_with_a_checksum_decodes_to_itself_or_is_refused(
            mut bytes in prop::collection::vec(prop_oneof![6 => Just(0), 1 => 0..4_u8, 1 => any::<u8>()], 0..40),
        ) {
            bytes.extend(Hash::of(&bytes).0);
            if let Ok(run) = Run::decode(bytes.clone().into()) {
                prop_assert_eq!(&run.encode()[..], &bytes[..]);
                prop_assert!(run.data(run.first).is_none());
            }
        }
    }

    #[test]
    fn the_encoding_is_stable_and_any_damage_is_noticed() {
        let run = Run { first: Height(258), blocks: vec![["h".into(), "da".into()]] };
        let bytes = run.encode();
        assert_eq!(hex::encode(&bytes[..19]), "00000000000001020000000168000000026461");
        assert_eq!(run_name(Height(12_000_256)), "blocks/000012/000012000256");
        assert_eq!(Run::decode(bytes.clone()), Ok(run));
        for at in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1;
            assert!(Run::decode(flipped.into()).is_err() && Run::decode(bytes.slice(..at)).is_err());
        }
    }
}
