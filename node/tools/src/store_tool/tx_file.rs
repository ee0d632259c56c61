//! Reads the file of `store generate --txs-from`.
//!
//! The whole file is checked before the first block is generated, so a mistake leaves the store empty.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use baton_messages::types::Tx;

/// Maximum size of the file, whose transactions are kept in memory.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// Upper bound on a transaction's tag and length in a block.
const FRAMING_BYTES: u64 = 5;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("the file must be smaller than {MAX_FILE_BYTES} bytes")]
    FileSize,
    #[error("line {line}: expected a block number and a transaction in hex")]
    Syntax { line: u64 },
    #[error("line {line}: block {block} is not between 1 and --blocks")]
    Number { line: u64, block: u64 },
    #[error("line {line}: block {block} exceeds block.max_bytes")]
    BlockSize { line: u64, block: u64 },
}

/// Returns the transactions by block number, each block's in the order of the file.
pub(super) fn read(path: &Path, blocks: u64, max_block_bytes: u64) -> Result<BTreeMap<u64, Vec<Tx>>, Error> {
    let mut file = BufReader::new(File::open(path)?).take(MAX_FILE_BYTES);
    let txs = parse(&mut file, blocks, max_block_bytes);
    if file.limit() == 0 { Err(Error::FileSize) } else { txs }
}

fn parse(file: impl BufRead, blocks: u64, max_block_bytes: u64) -> Result<BTreeMap<u64, Vec<Tx>>, Error> {
    let mut listed = BTreeMap::<u64, (u64, Vec<Tx>)>::new();
    for (line, text) in (1..).zip(file.lines()) {
        let text = text?;
        if text.trim().is_empty() {
            continue;
        }
        let (block, tx) = parse_line(&text).ok_or(Error::Syntax { line })?;
        if !(1..=blocks).contains(&block) {
            return Err(Error::Number { line, block });
        }
        let (bytes, txs) = listed.entry(block).or_default();
        *bytes += tx.0.len() as u64 + FRAMING_BYTES;
        if *bytes > max_block_bytes {
            return Err(Error::BlockSize { line, block });
        }
        txs.push(tx);
    }
    Ok(listed.into_iter().map(|(block, (_, txs))| (block, txs)).collect())
}

fn parse_line(text: &str) -> Option<(u64, Tx)> {
    let (block, tx) = text.trim().split_once(char::is_whitespace)?;
    let tx = tx.trim_start();
    let bytes = hex::decode(tx.strip_prefix("0x").unwrap_or(tx)).ok().filter(|bytes| !bytes.is_empty())?;
    Some((block.parse().ok()?, Tx(bytes.into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_keep_the_order_of_their_lines() {
        let tx = |byte| Tx(vec![byte].into());
        let txs = parse("3 0x02\n\n1\tff\r\n3  01".as_bytes(), 3, 12).unwrap();
        assert_eq!(txs, BTreeMap::from([(1, vec![tx(255)]), (3, vec![tx(2), tx(1)])]));
    }

    #[test]
    fn errors_name_the_line() {
        let error = |second: &str| parse(format!("1 00\n{second}").as_bytes(), 3, 12).unwrap_err();
        for text in ["1", "1 0x", "1 0", "x 00", "1 00 00"] {
            assert!(matches!(error(text), Error::Syntax { line: 2 }), "{text}");
        }
        assert!(matches!(error("0 00"), Error::Number { line: 2, block: 0 }));
        assert!(matches!(error("4 00"), Error::Number { line: 2, block: 4 }));
        assert!(matches!(error("1 0000"), Error::BlockSize { line: 2, block: 1 }));
    }
}
