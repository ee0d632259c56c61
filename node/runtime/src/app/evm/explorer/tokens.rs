//! Token names and amounts. A contract chooses its own name, so a name is always shown with the address.

use std::collections::BTreeMap;

use alloy_primitives::{Address, Bytes, U64, U256, hex};
use baton_eth_rpc::error::RpcError;
use baton_web::explorer::{Cell, short};
use serde_json::json;

use super::Accounts;
use super::abi::{self, Argument, Decoded};
use super::answers::Log;
use super::cells::{Field, Unit, account, brief, field, untrusted};

/// Maximum number of contracts whose names one sheet reads. Further tokens are shown by address.
const MAX_TOKENS: usize = 16;
/// Gas limit of each call to a token.
const CALL_GAS: u64 = 200_000;
const MAX_NAME_CHARS: usize = 48;
const MAX_SYMBOL_CHARS: usize = 16;

/// Selectors of ERC-20's functions.
const NAME: [u8; 4] = hex!("06fdde03");
const SYMBOL: [u8; 4] = hex!("95d89b41");
const DECIMALS: [u8; 4] = hex!("313ce567");
const TOTAL_SUPPLY: [u8; 4] = hex!("18160ddd");
const BALANCE_OF: [u8; 4] = hex!("70a08231");

/// A contract's description of itself. Every part is optional in ERC-20.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Token {
    name: Option<String>,
    symbol: Option<String>,
    decimals: Option<u8>,
}

impl Token {
    /// Formats an amount. Without `decimals`, the amount is marked as unscaled.
    fn format(&self, amount: U256) -> String {
        match self.decimals {
            Some(decimals) => {
                let name = self.symbol.as_deref().unwrap_or("tokens").to_owned();
                Unit { name, decimals }.format(amount)
            }
            None => format!("{amount} base units"),
        }
    }

    fn label(&self) -> Option<&str> {
        self.name.as_deref().or(self.symbol.as_deref())
    }
}

/// The tokens that appear on one sheet.
#[derive(Debug, Default)]
pub(super) struct Tokens(BTreeMap<Address, Token>);

impl Tokens {
    pub(super) fn amount(&self, contract: Address, amount: U256) -> String {
        self.0.get(&contract).unwrap_or(&Token::default()).format(amount)
    }

    pub(super) fn label(&self, contract: Address) -> Option<&str> {
        self.0.get(&contract)?.label()
    }

    /// Returns a link with the token's name and its abbreviated address.
    pub(super) fn link(&self, contract: Address) -> Cell {
        let link = account(contract);
        match self.label(contract) {
            Some(label) => Cell { text: format!("{} {label}", short(&link.text)), code: false, ..link },
            None => brief(link),
        }
    }

    /// Returns token, sender, recipient and amount, if the log is a transfer of ERC-20, ERC-721 or ERC-1155.
    pub(super) fn transfer(&self, log: &Log) -> Option<[Cell; 4]> {
        let event = transfer_event(log)?;
        let amount = match (event.get("value"), event.get("tokenId")) {
            (Some(Argument::Unsigned(value)), _) => self.amount(log.address, value),
            (_, Some(id)) => format!("token #{}", id.cell().text),
            _ => format!("{} of token #{}", event.get("amount")?.cell().text, event.get("id")?.cell().text),
        };
        let (from, to) = (event.get("from")?.cell(), event.get("to")?.cell());
        Some([self.link(log.address), brief(from), brief(to), Cell::text(amount)])
    }
}

pub(super) fn transfer_event(log: &Log) -> Option<Decoded> {
    Decoded::event(log).filter(|event| event.name.starts_with("Transfer") && !log.is_of_coin())
}

impl Accounts {
    /// Reads the descriptions of the first contracts. A contract that cannot be read is shown by its address.
    pub(super) async fn tokens(&self, contracts: Vec<Address>) -> Tokens {
        let mut tokens = BTreeMap::new();
        for contract in contracts {
            if tokens.len() < MAX_TOKENS && !tokens.contains_key(&contract) {
                tokens.insert(contract, self.token(contract).await.unwrap_or_default());
            }
        }
        Tokens(tokens)
    }

    /// Returns the fields that describe a contract as a token.
    pub(super) async fn token_fields(&self, contract: Address) -> Result<Vec<Field>, RpcError> {
        let token = self.token(contract).await?;
        if token.label().is_none() {
            return Ok(vec![]);
        }
        let supply =
            number(&self.view(contract, TOTAL_SUPPLY.into()).await?).map(|supply| token.format(supply));
        let decimals = token.decimals.map(|decimals| decimals.to_string());
        let parts =
            [("Name", token.name), ("Symbol", token.symbol), ("Decimals", decimals), ("Supply", supply)];
        Ok(parts.into_iter().filter_map(|(name, text)| Some(field(name, Cell::text(text?)))).collect())
    }

    /// Returns a row with token and balance for each of `tokens` that reports a balance of `owner`.
    pub(super) async fn balances(&self, tokens: &Tokens, owner: Address) -> Result<Vec<Vec<Cell>>, RpcError> {
        let mut rows = vec![];
        for (contract, token) in &tokens.0 {
            let input = [BALANCE_OF.as_slice(), owner.into_word().as_slice()].concat();
            let balance = number(&self.view(*contract, input.into()).await?);
            rows.extend(
                balance.map(|balance| vec![tokens.link(*contract), Cell::text(token.format(balance))]),
            );
        }
        Ok(rows)
    }

    async fn token(&self, contract: Address) -> Result<Token, RpcError> {
        if let Some(token) = self.tokens.get(&contract) {
            return Ok(token);
        }
        let text = |output: &[u8], most| {
            abi::string(output).map(|text| untrusted(&text, most)).filter(|text| !text.is_empty())
        };
        let name = text(&self.view(contract, NAME.into()).await?, MAX_NAME_CHARS);
        let symbol = text(&self.view(contract, SYMBOL.into()).await?, MAX_SYMBOL_CHARS);
        let decimals = number(&self.view(contract, DECIMALS.into()).await?);
        let token = Token { name, symbol, decimals: decimals.and_then(|decimals| decimals.try_into().ok()) };
        self.tokens.insert(contract, token.clone());
        Ok(token)
    }

    /// Calls a contract on the latest state. The output is empty if the call reverts or halts.
    async fn view(&self, contract: Address, input: Bytes) -> Result<Bytes, RpcError> {
        let call = json!({ "to": contract, "input": input, "gas": U64::from(CALL_GAS) });
        let failures = [RpcError::reverted(&[]).code, RpcError::server("").code];
        match self.query("eth_call", json!([call, "latest"])).await {
            Err(error) if failures.contains(&error.code) => Ok(Bytes::new()),
            result => result,
        }
    }
}

fn number(output: &[u8]) -> Option<U256> {
    (output.len() == 32).then(|| U256::from_be_slice(output))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::super::abi::tests::{TRANSFER, words};
    use super::super::answers::COIN_LOGGER;
    use super::*;

    #[test]
    fn a_transfer_is_shown_in_the_units_of_its_token() {
        let [known, unknown] = [1, 2].map(Address::with_last_byte);
        let (name, symbol) = (Some("Dollar".to_owned()), Some("USD".to_owned()));
        let tokens = Tokens([(known, Token { name, symbol, decimals: Some(2) })].into());
        let shown = |address, indexed: usize, data: &[u64]| {
            let topics = [vec![TRANSFER], vec![B256::with_last_byte(7); indexed]].concat();
            let log = Log { address, topics, data: words(data).into(), ..Log::default() };
            tokens.transfer(&log).map(|[token, _, _, amount]| format!("{}: {}", token.text, amount.text))
        };
        assert_eq!(shown(known, 2, &[550]).unwrap(), "0x00000000…000001 Dollar: 5.5 USD");
        assert_eq!(shown(unknown, 2, &[550]).unwrap(), "0x00000000…000002: 550 base units");
        assert_eq!(shown(known, 3, &[]).unwrap(), "0x00000000…000001 Dollar: token #7");
        assert_eq!(shown(known, 2, &[]), None);
        assert_eq!(shown(COIN_LOGGER, 2, &[550]), None);
    }
}
