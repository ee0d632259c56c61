//! The file that `baton queue export` writes and `baton queue import` reads.
//!
//! ```text
//! # chain: my-chain
//! # since: 1200
//! 0x02f86c…
//! ```
//!
//! The comments are optional. `since` is a height up to which no block contains one of the transactions.

use std::io::Read;
use std::path::Path;

use baton_base::exit::ExitError;
use baton_messages::text::decode_lossy;
use baton_runtime::config::text;
use baton_web::admin::queue::{Hex, MAX_TXS_LINE_BYTES, PAGE_BYTES, export};

/// Maximum size of a file, in bytes.
const MAX_FILE_BYTES: u64 = 2 << 30;

/// Maximum size of a transaction, in bytes. It leaves room in a request for the transactions before it.
const MAX_TX_BYTES: usize = MAX_TXS_LINE_BYTES / 2 - 2 * PAGE_BYTES;

/// The contents of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Saved {
    pub(super) chain_id: Option<String>,
    pub(super) since: Option<u64>,
    /// Each transaction with its line number, or the reason why that line has none.
    pub(super) txs: Vec<(usize, Result<Hex, String>)>,
}

/// Decodes hex in either case, with or without `0x`.
pub(super) fn decode(text: &str) -> Result<Vec<u8>, hex::FromHexError> {
    hex::decode(text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")).unwrap_or(text))
}

impl Saved {
    pub(super) fn read(path: &Path) -> Result<Self, ExitError> {
        let failed =
            |why: &dyn std::fmt::Display| ExitError::usage(format!("cannot read {}: {why}", path.display()));
        let from: Box<dyn Read> = if path == Path::new("-") {
            Box::new(std::io::stdin())
        } else {
            Box::new(std::fs::File::open(path).map_err(|error| failed(&error))?)
        };
        let mut bytes = vec![];
        if from.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).map_err(|error| failed(&error))? as u64
            > MAX_FILE_BYTES
        {
            return Err(failed(&format!("it is larger than {MAX_FILE_BYTES} bytes")));
        }
        Self::parse(bytes).map_err(|why| failed(&why))
    }

    fn parse(bytes: Vec<u8>) -> Result<Self, String> {
        let mut saved = Self::default();
        for (number, line) in (1..).zip(decode_lossy(&bytes).lines()) {
            // Concatenated files have a byte-order mark and comments in the middle.
            let line = text::tidy(line.trim().trim_end_matches(','));
            if let Some(chain_id) = line.strip_prefix("# chain:").map(str::trim) {
                if saved.chain_id.get_or_insert_with(|| chain_id.to_owned()) != chain_id {
                    return Err(format!("line {number} names a second chain"));
                }
            } else if let Some(since) = line.strip_prefix("# since:") {
                let since = since.trim().parse().map_err(|_| format!("line {number} has no height"))?;
                saved.since = Some(saved.since.map_or(since, |earlier| earlier.min(since)));
            } else if !line.is_empty() && !line.starts_with('#') {
                let tx = match decode(line) {
                    Ok(tx) if tx.len() > MAX_TX_BYTES => {
                        Err(format!("the transaction has more than {MAX_TX_BYTES} bytes"))
                    }
                    Ok(tx) => Ok(Hex(tx)),
                    Err(error) => Err(format!("the line is not hex: {error}")),
                };
                saved.txs.push((number, tx));
            }
        }
        Ok(saved)
    }

    pub(super) fn text(&self) -> String {
        let txs = self.txs.iter().filter_map(|(_, tx)| Some(&tx.as_ref().ok()?.0[..]));
        export(self.chain_id.as_deref(), self.since, txs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPORT: &str = "# chain: c\n# since: 7\n0x01ff\n0x02\n";

    #[test]
    fn files_are_read_as_people_save_them() {
        let utf16 = format!("\u{feff}{EXPORT}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [
            EXPORT.into(),
            format!("\u{feff}{}", EXPORT.replace('\n', "\r\n\r\n")).into(),
            "# chain: c\n# since: 9\n  01FF \n# a remark\n\u{feff}# chain: c\n# since: 7\n\"0X02\",".into(),
            utf16,
        ] {
            assert_eq!(Saved::parse(bytes).unwrap().text(), EXPORT);
        }
    }

    #[test]
    fn a_bad_line_is_reported_with_its_number() {
        let saved = Saved::parse(b"0x01\n\n0x012\nk=v\n02".to_vec()).unwrap();
        let lines: Vec<_> = saved.txs.iter().map(|(line, tx)| (*line, tx.is_ok())).collect();
        assert_eq!(lines, [(1, true), (3, false), (4, false), (5, true)]);
        assert!(Saved::parse(b"# chain: a\n# chain: b".to_vec()).unwrap_err().contains("line 2"));
        assert!(Saved::parse(b"# since: soon".to_vec()).unwrap_err().contains("line 1"));
    }
}
