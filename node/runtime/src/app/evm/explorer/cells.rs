//! Formats amounts, addresses, bytes and untrusted text.

use alloy_primitives::{Address, B256, U256};
use baton_eth_rpc::error::RpcError;
use baton_web::explorer::{Cell, State, short};

/// Maximum number of bytes of call data or log data on a transaction's sheet. A link leads to the rest.
pub(super) const MAX_DATA_BYTES: usize = 1_024;

/// A labelled value of a sheet.
pub(super) type Field = (String, Cell);

/// The unit of an amount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Unit {
    pub(super) name: String,
    pub(super) decimals: u8,
}

impl Unit {
    /// Returns the unit of the native coin with this symbol.
    pub(super) fn coin(symbol: &str) -> Self {
        Self { name: if symbol == "ETH" { "ether" } else { symbol }.to_owned(), decimals: 18 }
    }

    /// Formats an amount that is given in the smallest denomination, without rounding.
    pub(super) fn format(&self, amount: U256) -> String {
        format!("{} {}", decimal(amount, self.decimals), self.name)
    }

    /// Returns the cell for the value of a call. A failed call has paid nothing.
    pub(super) fn payment(&self, amount: U256, has_failed: bool) -> Cell {
        if has_failed && !amount.is_zero() {
            Cell::text(format!("not paid: {}", self.format(amount))).state(State::Failed)
        } else {
            Cell::text(self.format(amount))
        }
    }
}

fn decimal(amount: U256, decimals: u8) -> String {
    let decimals = usize::from(decimals);
    let digits = format!("{:0>width$}", amount.to_string(), width = decimals + 1);
    let (whole, fraction) = digits.split_at(digits.len() - decimals);
    match fraction.trim_end_matches('0') {
        "" => whole.to_owned(),
        fraction => format!("{whole}.{fraction}"),
    }
}

/// Formats a price per gas.
pub(super) fn price(wei: U256) -> String {
    if wei < U256::from(1_000_000) { format!("{wei} wei") } else { format!("{} gwei", decimal(wei, 9)) }
}

/// Truncates text that a contract supplied to `most` characters. Characters that are invisible, break the line or
/// change the direction of writing are replaced, because they can make the text imitate other content.
pub(super) fn untrusted(text: &str, most: usize) -> String {
    let is_hidden = |letter: char| {
        letter.is_control()
            || matches!(letter, '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{feff}')
            || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{e0000}'..='\u{e007f}')
    };
    let mut letters = text.trim().chars().map(|letter| if is_hidden(letter) { '\u{fffd}' } else { letter });
    let mut shown: String = letters.by_ref().take(most).collect();
    shown.extend(letters.next().map(|_| '…'));
    shown
}

pub(super) fn field(name: &str, cell: Cell) -> Field {
    (name.to_owned(), cell)
}

/// Returns a link to an account, with the address in its checksummed form (EIP-55).
pub(super) fn account(address: Address) -> Cell {
    Cell::code(address.to_string()).to(format!("account/{address}"))
}

pub(super) fn tx_link(hash: B256) -> Cell {
    Cell::code(hash.to_string()).to(format!("tx/{hash}"))
}

pub(super) fn block_link(number: u64) -> Cell {
    Cell::text(number.to_string()).to(format!("block/{number}"))
}

/// Abbreviates a hash or an address for a table.
pub(super) fn brief(cell: Cell) -> Cell {
    Cell { text: short(&cell.text), ..cell }
}

pub(super) fn hex_of(bytes: &[u8]) -> String {
    format!("0x{}", hex::encode(bytes))
}

/// Returns the field `Data`. Long data is truncated, and followed by a link to the sheet at `whole`.
pub(super) fn data(bytes: &[u8], whole: String) -> Vec<Field> {
    if bytes.len() <= MAX_DATA_BYTES {
        return vec![field("Data", Cell::code(hex_of(bytes)))];
    }
    let rest = Cell::text(format!("all {} bytes", bytes.len())).to(whole);
    vec![field("Data", Cell::code(hex_of(&bytes[..MAX_DATA_BYTES]) + "…")), field("Whole data", rest)]
}

/// Returns the cell for a value that the node could not read.
pub(super) fn unreadable(error: &RpcError) -> Cell {
    Cell::text(format!("not available on this node: {error}")).state(State::Failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_exact_and_end_without_zeros() {
        for (amount, decimals, shown) in [
            (1_000_000_000_000_000_000_u64, 18, "1"),
            (100_000_000_000_000_000, 18, "0.1"),
            (1, 18, "0.000000000000000001"),
            (0, 18, "0"),
            (10_500_000, 6, "10.5"),
            (100, 0, "100"),
        ] {
            assert_eq!(decimal(U256::from(amount), decimals), shown);
        }
        assert_eq!(decimal(U256::MAX, u8::MAX).len(), 257);
        assert_eq!(Unit::coin("ETH").format(U256::ZERO), "0 ether");
        assert_eq!(Unit::coin("TIA").format(U256::ZERO), "0 TIA");
        assert_eq!([7_u64, 1_500_000_000].map(|wei| price(U256::from(wei))), ["7 wei", "1.5 gwei"]);
    }

    #[test]
    fn untrusted_text_is_bounded_and_has_no_hidden_characters() {
        for (text, shown) in [
            ("<b>ä", "<b>ä"),
            ("ääääää", "ääää…"),
            ("a\nb\0", "a\u{fffd}b\u{fffd}"),
            ("\u{202e}CD\u{200b}", "\u{fffd}CD\u{fffd}"),
        ] {
            assert_eq!(untrusted(text, 4), shown);
        }
    }

    #[test]
    fn long_data_links_to_the_whole() {
        assert_eq!(data(&[1, 2], "all".to_owned()), [field("Data", Cell::code("0x0102"))]);
        let fields = data(&[0; MAX_DATA_BYTES + 1], "all".to_owned());
        assert!(fields[0].1.text.ends_with("00…"));
        assert_eq!(fields[1].1, Cell::text("all 1025 bytes").to("all"));
    }
}
