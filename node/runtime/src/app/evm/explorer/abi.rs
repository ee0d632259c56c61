//! Decodes widely used functions, events and errors. The node has no contract's ABI, so it matches their hashes.

use std::sync::LazyLock;

use alloy_primitives::{Address, B256, I256, U256, keccak256};
use baton_web::explorer::Cell;

use super::answers::Log;
use super::cells::{account, hex_of};

/// Functions and errors: token standards, wrapped coins, Uniswap V2's router, and OpenZeppelin's errors.
const CALLS: &[&str] = &[
    "transfer(address to,uint256 value)",
    "transferFrom(address from,address to,uint256 value)",
    "safeTransferFrom(address from,address to,uint256 tokenId)",
    "approve(address spender,uint256 value)",
    "setApprovalForAll(address operator,bool approved)",
    "balanceOf(address owner)",
    "mint(address to,uint256 value)",
    "burn(uint256 value)",
    "deposit()",
    "withdraw(uint256 value)",
    "transferOwnership(address newOwner)",
    "multicall(bytes[] data)",
    "getReserves()",
    "swap(uint256 amount0Out,uint256 amount1Out,address to,bytes data)",
    "swapExactTokensForTokens(uint256 amountIn,uint256 amountOutMin,address[] path,address to,uint256 deadline)",
    "swapTokensForExactTokens(uint256 amountOut,uint256 amountInMax,address[] path,address to,uint256 deadline)",
    "swapExactTokensForETH(uint256 amountIn,uint256 amountOutMin,address[] path,address to,uint256 deadline)",
    "swapExactETHForTokens(uint256 amountOutMin,address[] path,address to,uint256 deadline)",
    "ERC20InsufficientBalance(address sender,uint256 balance,uint256 needed)",
    "ERC20InsufficientAllowance(address spender,uint256 allowance,uint256 needed)",
    "ERC20InvalidReceiver(address receiver)",
    "ERC721NonexistentToken(uint256 tokenId)",
    "ERC721InsufficientApproval(address operator,uint256 tokenId)",
    "SafeERC20FailedOperation(address token)",
    "OwnableUnauthorizedAccount(address account)",
    "AccessControlUnauthorizedAccount(address account,bytes32 neededRole)",
    "EnforcedPause()",
    "ReentrancyGuardReentrantCall()",
];

/// Events. ERC-20 and ERC-721 share hashes, and differ in the number of topics.
const EVENTS: &[&str] = &[
    "Transfer(address indexed from,address indexed to,uint256 value)",
    "Transfer(address indexed from,address indexed to,uint256 indexed tokenId)",
    "Approval(address indexed owner,address indexed spender,uint256 value)",
    "Approval(address indexed owner,address indexed approved,uint256 indexed tokenId)",
    "ApprovalForAll(address indexed owner,address indexed operator,bool approved)",
    "TransferSingle(address indexed operator,address indexed from,address indexed to,uint256 id,uint256 amount)",
    "Deposit(address indexed to,uint256 value)",
    "Withdrawal(address indexed from,uint256 value)",
    "OwnershipTransferred(address indexed previousOwner,address indexed newOwner)",
    "Upgraded(address indexed implementation)",
    "Sync(uint112 reserve0,uint112 reserve1)",
    "Swap(address indexed sender,uint256 amount0In,uint256 amount1In,uint256 amount0Out,uint256 amount1Out,\
     address indexed to)",
    "Swap(address indexed sender,address indexed recipient,int256 amount0,int256 amount1,uint160 sqrtPriceX96,\
     uint128 liquidity,int24 tick)",
];

static KNOWN_CALLS: LazyLock<Vec<Signature>> = LazyLock::new(|| Signature::all(CALLS));
static KNOWN_EVENTS: LazyLock<Vec<Signature>> = LazyLock::new(|| Signature::all(EVENTS));

struct Signature {
    hash: B256,
    name: &'static str,
    params: Vec<Param>,
}

struct Param {
    kind: &'static str,
    name: &'static str,
    is_indexed: bool,
}

/// A decoded argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Argument {
    Address(Address),
    Unsigned(U256),
    Signed(I256),
    Bool(bool),
    Word(B256),
    /// An argument of variable length, which is not decoded.
    Dynamic,
}

/// A decoded call, error or event.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Decoded {
    pub(super) name: &'static str,
    pub(super) arguments: Vec<(&'static str, Argument)>,
}

impl Signature {
    fn all(declarations: &[&'static str]) -> Vec<Self> {
        declarations.iter().copied().filter_map(Self::parse).collect()
    }

    fn parse(declaration: &'static str) -> Option<Self> {
        let (name, params) = declaration.strip_suffix(')')?.split_once('(')?;
        let param = |text: &'static str| {
            let (kind, name) = (text.split_once(' ')?.0, text.rsplit_once(' ')?.1);
            Some(Param { kind, name, is_indexed: text.contains(" indexed ") })
        };
        let params: Vec<Param> = params.split(',').filter_map(param).collect();
        let kinds: Vec<&str> = params.iter().map(|param| param.kind).collect();
        Some(Self { hash: keccak256(format!("{name}({})", kinds.join(","))), name, params })
    }

    /// Decodes the arguments. Returns `None` if the topics or the data do not fit the signature.
    fn decode(&self, topics: &[B256], data: &[u8]) -> Option<Decoded> {
        let (mut topics, mut words) =
            (topics.iter().copied(), data.as_chunks::<32>().0.iter().map(B256::from));
        let argument = |param: &Param| {
            let word = if param.is_indexed { topics.next() } else { words.next() }?;
            Some((param.name, Argument::read(param.kind, word)?))
        };
        let arguments = self.params.iter().map(argument).collect::<Option<_>>()?;
        topics.next().is_none().then_some(Decoded { name: self.name, arguments })
    }
}

impl Argument {
    fn read(kind: &str, word: B256) -> Option<Self> {
        let number = U256::from_be_bytes(word.0);
        match kind {
            "address" => (number.bit_len() <= 160).then(|| Self::Address(Address::from_word(word))),
            "bool" => (number <= U256::ONE).then(|| Self::Bool(!number.is_zero())),
            "bytes32" => Some(Self::Word(word)),
            _ if kind.starts_with("uint") => Some(Self::Unsigned(number)),
            _ if kind.starts_with("int") => Some(Self::Signed(I256::from_raw(number))),
            _ => Some(Self::Dynamic),
        }
    }

    pub(super) fn cell(self) -> Cell {
        match self {
            Self::Address(address) => account(address),
            Self::Unsigned(number) => Cell::text(number.to_string()),
            Self::Signed(number) => Cell::text(number.to_string()),
            Self::Bool(value) => Cell::text(value.to_string()),
            Self::Word(word) => Cell::code(word.to_string()),
            Self::Dynamic => Cell::text("…"),
        }
    }
}

impl Decoded {
    /// Decodes call data, or the output of a call that reverted with a custom error.
    pub(super) fn call(data: &[u8]) -> Option<Self> {
        let (selector, data) = data.split_at_checked(4)?;
        KNOWN_CALLS.iter().find(|known| known.hash.starts_with(selector))?.decode(&[], data)
    }

    pub(super) fn event(log: &Log) -> Option<Self> {
        let (hash, topics) = log.topics.split_first()?;
        KNOWN_EVENTS
            .iter()
            .filter(|known| known.hash == *hash)
            .find_map(|known| known.decode(topics, &log.data))
    }

    pub(super) fn get(&self, name: &str) -> Option<Argument> {
        self.arguments.iter().find(|(known, _)| *known == name).map(|(_, argument)| *argument)
    }

    /// Formats the call as `name(parameter: value, …)`.
    pub(super) fn text(&self) -> String {
        let arguments =
            self.arguments.iter().map(|(name, argument)| format!("{name}: {}", argument.cell().text));
        format!("{}({})", self.name, arguments.collect::<Vec<_>>().join(", "))
    }
}

/// Returns the name of the called function if it is known, and otherwise its selector.
pub(super) fn function(input: &[u8]) -> String {
    Decoded::call(input).map_or_else(|| hex_of(&input[..input.len().min(4)]), |call| call.name.to_owned())
}

/// Decodes the result of `name()` or `symbol()`: a `string`, or the `bytes32` of early tokens.
pub(super) fn string(output: &[u8]) -> Option<String> {
    let number = |at: usize| usize::try_from(U256::from_be_slice(output.get(at..)?.get(..32)?)).ok();
    let bytes = if output.len() == 32 {
        output.split(|byte| *byte == 0).next()?
    } else {
        let start = number(0)?;
        let length = number(start)?;
        output.get(start + 32..)?.get(..length)?
    };
    Some(String::from_utf8_lossy(bytes).into_owned())
}

#[cfg(test)]
pub(super) mod tests {
    use alloy_primitives::b256;

    use super::*;

    pub(in super::super) const TRANSFER: B256 =
        b256!("ddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef");

    pub(in super::super) fn words(numbers: &[u64]) -> Vec<u8> {
        numbers.iter().flat_map(|number| U256::from(*number).to_be_bytes::<32>()).collect()
    }

    #[test]
    fn every_declaration_is_parsed() {
        assert_eq!((KNOWN_CALLS.len(), KNOWN_EVENTS.len()), (CALLS.len(), EVENTS.len()));
        let swaps = KNOWN_EVENTS.iter().filter(|known| known.name == "Swap");
        assert_eq!(
            swaps.map(|known| hex_of(&known.hash[..4])).collect::<Vec<_>>(),
            ["0xd78ad95f", "0xc42079f9"]
        );
    }

    #[test]
    fn a_call_is_decoded_only_if_its_arguments_fit() {
        let transfer = [&[0xa9, 0x05, 0x9c, 0xbb][..], &words(&[0x11, 500])].concat();
        let text = format!("transfer(to: {}, value: 500)", Address::with_last_byte(0x11));
        assert_eq!(Decoded::call(&transfer).unwrap().text(), text);
        assert_eq!(function(&transfer), "transfer");
        assert_eq!(function(&transfer[..67]), "0xa9059cbb");
        assert_eq!(function(&[1, 2]), "0x0102");
    }

    #[test]
    fn the_number_of_topics_selects_the_event() {
        let event = |indexed: usize, data: &[u64]| {
            let topics = [vec![TRANSFER], vec![B256::with_last_byte(7); indexed]].concat();
            Decoded::event(&Log { topics, data: words(data).into(), ..Log::default() })
        };
        assert_eq!(event(2, &[500]).unwrap().get("value"), Some(Argument::Unsigned(U256::from(500))));
        assert_eq!(event(3, &[]).unwrap().get("tokenId"), Some(Argument::Unsigned(U256::from(7))));
        assert_eq!((event(2, &[]), event(1, &[500])), (None, None));
    }

    #[test]
    fn a_string_with_wrong_offsets_is_refused() {
        let text = B256::right_padding_from(b"MKR").to_vec();
        assert_eq!(string(&text).unwrap(), "MKR");
        assert_eq!(string(&[words(&[32, 2]), text.clone()].concat()).unwrap(), "MK");
        for head in [[32, 33], [u64::MAX, 1], [32, u64::MAX], [96, 0]] {
            assert_eq!(string(&[words(&head), text.clone()].concat()), None, "{head:?}");
        }
        assert_eq!(string(&[]), None);
    }
}
