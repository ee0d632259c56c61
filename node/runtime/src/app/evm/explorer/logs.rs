//! A transaction's token transfers and logs. Every topic and every byte of data can be reached.

use alloy_primitives::B256;
use baton_eth_rpc::error::RpcError;
use baton_web::explorer::{Cell, Sheet, Table};
use serde_json::json;

use super::Accounts;
use super::abi::{Argument, Decoded};
use super::answers::{Log, Receipt};
use super::cells::{Field, Unit, account, data, field, hex_of, tx_link};
use super::tokens::{Tokens, transfer_event};

/// Number of logs per sheet.
const LOGS: usize = 25;
/// Maximum number of rows in the table of token transfers.
const MAX_TRANSFERS: usize = 50;

impl Accounts {
    pub(super) async fn receipt(&self, hash: B256) -> Result<Option<Receipt>, RpcError> {
        self.query("eth_getTransactionReceipt", json!([hash])).await
    }

    /// Returns the table of a receipt's token transfers, if it has any.
    pub(super) async fn transfers(&self, receipt: &Receipt) -> Option<Table> {
        let all: Vec<&Log> = receipt.logs.iter().filter(|log| transfer_event(log).is_some()).collect();
        let shown = &all[..all.len().min(MAX_TRANSFERS)];
        let tokens = self.tokens(shown.iter().map(|log| log.address).collect()).await;
        let rows = shown.iter().filter_map(|log| tokens.transfer(log)).map(Vec::from).collect();
        let title = match all.len() {
            0 => return None,
            1..=MAX_TRANSFERS => "Token transfers".to_owned(),
            count => format!("Token transfers: the first {MAX_TRANSFERS} of {count}"),
        };
        Some(Table { title, columns: vec!["Token", "From", "To", "Amount"], rows, more: None })
    }

    /// Returns one table for each log of the page that starts at the index `from`.
    pub(super) async fn logs(&self, receipt: &Receipt, from: usize) -> Vec<Table> {
        let known = receipt.logs.iter().skip(from).take(LOGS).filter(|log| Decoded::event(log).is_some());
        let contracts = known.filter(|log| !log.is_of_coin()).map(|log| log.address).collect();
        tables(receipt, from, &self.tokens(contracts).await, &self.network.coin)
    }

    pub(super) async fn further_logs(&self, hash: B256, from: usize) -> Result<Option<Sheet>, RpcError> {
        let Some(receipt) = self.receipt(hash).await?.filter(|receipt| from < receipt.logs.len()) else {
            return Ok(None);
        };
        Ok(Some(Sheet { tables: self.logs(&receipt, from).await, ..sheet_of("Logs", hash, vec![]) }))
    }

    /// Returns the sheet with all data of one log. The transaction's gas limit bounds its size.
    pub(super) async fn whole_log(&self, hash: B256, index: usize) -> Result<Option<Sheet>, RpcError> {
        let log = self.receipt(hash).await?.and_then(|receipt| receipt.logs.into_iter().nth(index));
        Ok(log.map(|log| {
            let fields =
                vec![field("Contract", account(log.address)), field("Data", Cell::code(hex_of(&log.data)))];
            sheet_of(&format!("Log {}", log.log_index), hash, fields)
        }))
    }
}

/// Returns a sheet with details of a transaction, which links back to it.
pub(super) fn sheet_of(title: &str, hash: B256, mut fields: Vec<Field>) -> Sheet {
    fields.insert(0, field("Transaction", tx_link(hash)));
    Sheet { title: title.to_owned(), fields, ..Sheet::default() }
}

fn tables(receipt: &Receipt, from: usize, tokens: &Tokens, coin: &Unit) -> Vec<Table> {
    let (hash, count) = (receipt.transaction_hash, receipt.logs.len());
    let shown = receipt.logs.iter().enumerate().skip(from).take(LOGS);
    let mut tables: Vec<_> =
        shown.map(|(index, log)| table(log, tokens, coin, format!("log/{hash}/{index}"))).collect();
    let next = from + tables.len();
    if let Some(last) = tables.last_mut().filter(|_| next < count) {
        last.more =
            Some(Cell::text(format!("{} further logs", count - next)).to(format!("logs/{hash}/{next}")));
    }
    tables
}

/// Renders one log: its decoded arguments if the event is known, and then its raw topics and data.
fn table(log: &Log, tokens: &Tokens, coin: &Unit, whole: String) -> Table {
    let mut title = format!("Log {}", log.log_index);
    let mut fields = vec![field("Contract", account(log.address))];
    fields.extend(tokens.label(log.address).map(|label| field("Token", Cell::text(label))));
    if let Some(event) = Decoded::event(log) {
        title = format!("{title}: {}", event.name);
        fields.extend(event.arguments.into_iter().map(|(name, argument)| match (name, argument) {
            ("value", Argument::Unsigned(value)) if log.is_of_coin() => {
                field(name, Cell::text(coin.format(value)))
            }
            ("value", Argument::Unsigned(value)) => {
                field(name, Cell::text(tokens.amount(log.address, value)))
            }
            _ => field(name, argument.cell()),
        }));
    }
    let topics = log.topics.iter().enumerate();
    fields.extend(topics.map(|(index, topic)| (format!("Topic {index}"), Cell::code(topic.to_string()))));
    fields.extend(data(&log.data, whole));
    named_values(title, fields)
}

/// Returns a table without column headings, which the page shows like a sheet's fields.
pub(super) fn named_values(title: String, fields: Vec<Field>) -> Table {
    let rows = fields.into_iter().map(|(name, cell)| vec![Cell::text(name), cell]).collect();
    Table { title, columns: vec![], rows, more: None }
}

#[cfg(test)]
mod tests {
    use super::super::abi::tests::{TRANSFER, words};
    use super::super::answers::COIN_LOGGER;
    use super::*;

    #[test]
    fn a_log_shows_its_arguments_and_all_topics_and_data() {
        let topics = vec![TRANSFER, B256::with_last_byte(1), B256::with_last_byte(2)];
        let log = Log { topics, data: words(&[500, 9]).into(), ..Log::default() };
        let Table { title, rows, .. } = table(&log, &Tokens::default(), &Unit::coin("ETH"), String::new());
        let names: Vec<&str> = rows.iter().map(|row| row[0].text.as_str()).collect();
        assert_eq!(names, ["Contract", "from", "to", "value", "Topic 0", "Topic 1", "Topic 2", "Data"]);
        assert_eq!((title.as_str(), rows[3][1].text.as_str()), ("Log 0: Transfer", "500 base units"));
        assert_eq!(rows[7][1].text, hex_of(&log.data));
    }

    #[test]
    fn the_log_of_a_payment_shows_the_coin() {
        let topics = vec![TRANSFER, B256::with_last_byte(1), B256::with_last_byte(2)];
        let log =
            Log { address: COIN_LOGGER, topics, data: words(&[10u64.pow(18)]).into(), ..Log::default() };
        let rows = table(&log, &Tokens::default(), &Unit::coin("ETH"), String::new()).rows;
        assert_eq!(rows[3][1].text, "1 ether");
    }

    #[test]
    fn many_logs_are_shown_page_by_page() {
        let receipt = Receipt { logs: (0..LOGS + 2).map(|_| Log::default()).collect(), ..Receipt::default() };
        let first = tables(&receipt, 0, &Tokens::default(), &Unit::coin("ETH"));
        let more = Cell::text("2 further logs").to(format!("logs/{}/{LOGS}", B256::ZERO));
        assert_eq!((first.len(), first[LOGS - 1].more.clone()), (LOGS, Some(more)));
        let second = tables(&receipt, LOGS, &Tokens::default(), &Unit::coin("ETH"));
        assert_eq!((second.len(), second[1].more.clone()), (2, None));
    }
}
