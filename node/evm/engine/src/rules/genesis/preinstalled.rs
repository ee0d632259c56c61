//! Safe and the entry points of ERC-4337, as their own constructors leave them on a new chain.
//!
//! Baton has none of their code. Each address is a `CREATE2` hash of the creation code, so it identifies that code in
//! any file. Running the code yields the values that depend on the chain id, and the contracts that it creates.
//!
//! A further row in these tables would change the block 0 of an existing script, if one of its files has that code.

use alloy_genesis::GenesisAccount;
use alloy_primitives::{Address, B256, Bytes, U256, address, b256, hex, keccak256};
use alloy_sol_types::{SolCall, sol};
use revm::context::CfgEnv;
use revm::context::result::ExecutionResult;
use revm::database::InMemoryDB;
use revm::primitives::hardfork::SpecId;
use revm::state::{AccountInfo, Bytecode};
use revm::{Context, MainBuilder, MainContext, SystemCallCommitEvm};

use super::safe::NewSafe;
use super::standard::{Contract, SAFE_FACTORY};
use super::{CREATE2_PROXY, FACTORY};

/// Maximum number of a Safe's owners.
const MAX_OWNERS: usize = 100;

const SAFE_L2: Address = address!("0x29fcB43b46531BcA003ddC8FCB67FFE91900C762");
const PROXY_FACTORY: Address = address!("0x4e1DCf7AD4e460CfD30791CCC4F9c8a4f820ec67");
const FALLBACK_HANDLER: Address = address!("0xfd0732Dc9E303f09fCEf3a7388Ad10A83459Ec99");

/// Safe's SDK derives its default salt from this text and the chain id.
const SDK_SALT: &str = "0xb1073742015cbcf5a3a4d9d1ae33ecf619439710b89475f92e2abd2117e90f90";

const RELEASES: [Release; 4] = [
    Release {
        name: "Safe 1.4.1",
        factory: SAFE_FACTORY,
        salt: B256::ZERO,
        contracts: &[
            // Safe
            (address!("0x41675C099F32341bf84BFc5382aF534df5C7461a"), 23_620),
            (SAFE_L2, 24_462),
            (PROXY_FACTORY, 3_086),
            (FALLBACK_HANDLER, 5_669),
            // MultiSend
            (address!("0x38869bf66a61cF6bDB996A6aE40D5853Fd43B526"), 729),
            // MultiSendCallOnly
            (address!("0x9641d764fc13c8B624c04430C7356C1C7C8102e2"), 442),
            // SignMessageLib
            (address!("0xd53cd0aB83D845Ac265BE939c57F53AD838012c9"), 998),
            // CreateCall
            (address!("0x9b35Af71d77eaf8d7e40252370304687390A1A52"), 1_131),
            // SimulateTxAccessor
            (address!("0x3d4BA2E0884aa488718476ca2FB8Efc291A46199"), 951),
        ],
    },
    Release {
        name: "EntryPoint 0.6",
        factory: CREATE2_PROXY,
        salt: B256::ZERO,
        contracts: &[(address!("0x5FF137D4b0FDCD49DcA30c7CF57E578a026d2789"), 24_388)],
    },
    Release {
        name: "EntryPoint 0.7",
        factory: CREATE2_PROXY,
        salt: b256!("0x90d8084deab30c2a37c45e8d47f49f2f7965183cb6990a98943ef94940681de3"),
        contracts: &[(address!("0x0000000071727De22E5E9d8BAf0edAc6f37da032"), 16_650)],
    },
    Release {
        name: "EntryPoint 0.8",
        factory: CREATE2_PROXY,
        salt: b256!("0x0a59dbff790c23c976a548690c27297883cc66b4c67024f9117b0238995e35e9"),
        contracts: &[(address!("0x4337084D9E255Ff0702461CF8895CE9E3b5Ff108"), 24_175)],
    },
];

sol! {
    function setup(
        address[] owners, uint256 threshold, address to, bytes data, address fallbackHandler, address paymentToken,
        uint256 payment, address paymentReceiver
    );
    function createProxyWithNonce(address singleton, bytes initializer, uint256 saltNonce) returns (address);
}

/// Contracts that are installed together or not at all.
struct Release {
    name: &'static str,
    factory: Address,
    salt: B256,
    /// Each address, with the size of its creation code in bytes.
    contracts: &'static [(Address, usize)],
}

impl Release {
    /// Returns the creation code of every contract, if the text has all of them in hex digits.
    fn find(&self, text: &[u8]) -> Option<Vec<Vec<u8>>> {
        let has_known_size = |run: &&[u8]| self.contracts.iter().any(|(_, bytes)| run.len() == 2 * bytes);
        let runs: Vec<_> = text.split(|byte| !byte.is_ascii_hexdigit()).filter(has_known_size).collect();
        let code_of = |address: Address| {
            let mut codes = runs.iter().filter_map(|run| hex::decode(run).ok());
            codes.find(|code| self.factory.create2_from_code(self.salt, code) == address)
        };
        self.contracts.iter().map(|(address, _)| code_of(*address)).collect()
    }
}

/// The reason why a contract cannot be installed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the file has the complete creation code of neither Safe 1.4.1 nor EntryPoint 0.6, 0.7 or 0.8")]
    Unknown,
    #[error("a Safe needs the code of Safe 1.4.1")]
    NoSafe,
    #[error("a Safe has at most {MAX_OWNERS} owners")]
    TooManyOwners,
    #[error("{0} is listed twice")]
    RepeatedOwner(Address),
    #[error("the threshold must be from 1 to the number of owners, {0}")]
    Threshold(usize),
    #[error("the creation of {0} has failed")]
    Failed(&'static str),
}

/// A scratch chain on which the contracts are created.
#[derive(Clone, Debug)]
pub struct Preinstalled {
    chain_id: u64,
    state: InMemoryDB,
    /// The address of each new contract, with the name of its release.
    created: Vec<(Address, &'static str)>,
}

impl Preinstalled {
    /// Creates a chain that has only the two factories.
    #[must_use]
    pub fn new(chain_id: u64) -> Self {
        let mut state = InMemoryDB::default();
        for factory in [CREATE2_PROXY, SAFE_FACTORY] {
            let code = Bytecode::new_raw(FACTORY.clone());
            state.insert_account_info(factory, AccountInfo::default().with_code(code));
        }
        Self { chain_id, state, created: vec![] }
    }

    /// Creates the contracts whose creation code is in `text`, and returns the names of their releases.
    ///
    /// # Errors
    ///
    /// Returns an error if the text has no complete release.
    pub fn add(&mut self, text: &[u8]) -> Result<Vec<&'static str>, Error> {
        let mut names = vec![];
        for release in &RELEASES {
            let Some(codes) = release.find(text) else { continue };
            self.create(release, &codes)?;
            names.push(release.name);
        }
        if names.is_empty() { Err(Error::Unknown) } else { Ok(names) }
    }

    fn create(&mut self, release: &Release, codes: &[Vec<u8>]) -> Result<(), Error> {
        if self.created.iter().any(|(_, name)| *name == release.name) {
            return Ok(());
        }
        for code in codes {
            self.call(release.name, release.factory, [release.salt.as_slice(), code].concat())?;
        }
        Ok(())
    }

    /// Returns the Safe that Safe's SDK would create with its defaults. The creation runs on a copy of this chain.
    ///
    /// # Errors
    ///
    /// Returns an error if Safe's contracts have not been added, or if Safe refuses the owners or the threshold.
    pub fn try_safe(&self, owners: &[Address], threshold: usize) -> Result<NewSafe, Error> {
        const NAME: &str = "the Safe";
        if owners.len() > MAX_OWNERS {
            return Err(Error::TooManyOwners);
        }
        if let Some(index) = (0..owners.len()).find(|index| owners[..*index].contains(&owners[*index])) {
            return Err(Error::RepeatedOwner(owners[index]));
        }
        if !(1..=owners.len()).contains(&threshold) {
            return Err(Error::Threshold(owners.len()));
        }
        if self.created.iter().all(|(address, _)| *address != PROXY_FACTORY) {
            return Err(Error::NoSafe);
        }
        let setup = setupCall {
            owners: owners.to_vec(),
            threshold: U256::from(threshold),
            to: Address::ZERO,
            data: Bytes::new(),
            fallbackHandler: FALLBACK_HANDLER,
            paymentToken: Address::ZERO,
            payment: U256::ZERO,
            paymentReceiver: Address::ZERO,
        };
        let create = createProxyWithNonceCall {
            singleton: SAFE_L2,
            initializer: setup.abi_encode().into(),
            saltNonce: keccak256(format!("{SDK_SALT}{}", self.chain_id)).into(),
        };
        let input = create.abi_encode();
        let output = self.clone().call(NAME, PROXY_FACTORY, input.clone())?;
        let address =
            createProxyWithNonceCall::abi_decode_returns(&output).map_err(|_| Error::Failed(NAME))?;
        Ok(NewSafe { address, owners: owners.to_vec(), factory: PROXY_FACTORY, input: input.into() })
    }

    /// Makes a call, and records the contracts that it creates under `name`.
    fn call(&mut self, name: &'static str, to: Address, input: Vec<u8>) -> Result<Bytes, Error> {
        let before = self.addresses_with_code();
        let config = CfgEnv::new_with_spec(SpecId::PRAGUE).with_chain_id(self.chain_id);
        let mut evm = Context::mainnet().with_cfg(config).with_db(&mut self.state).build_mainnet();
        let result = evm.system_call_commit(to, input.into());
        drop(evm);
        let Ok(ExecutionResult::Success { output, .. }) = result else { return Err(Error::Failed(name)) };
        let new = self.addresses_with_code().into_iter().filter(|address| !before.contains(address));
        self.created.extend(new.map(|address| (address, name)));
        Ok(output.into_data())
    }

    /// Returns the addresses in ascending order.
    fn addresses_with_code(&self) -> Vec<Address> {
        let with_code =
            self.state.cache.accounts.iter().filter(|(_, account)| !account.info.is_empty_code_hash());
        let mut addresses: Vec<_> = with_code.map(|(address, _)| *address).collect();
        addresses.sort_unstable();
        addresses
    }

    /// Returns the contracts that have been created.
    #[must_use]
    pub fn contracts(&self) -> Vec<Contract> {
        let cache = &self.state.cache;
        let contract = |&(address, name): &(Address, &'static str)| {
            let created = &cache.accounts[&address];
            let code = cache.contracts[&created.info.code_hash].original_bytes();
            let mut account =
                GenesisAccount::default().with_nonce(Some(created.info.nonce)).with_code(Some(code));
            for (slot, value) in created.storage.iter().filter(|(_, value)| !value.is_zero()) {
                account.storage.get_or_insert_default().insert(B256::from(*slot), B256::from(*value));
            }
            Contract { name, address, account }
        };
        self.created.iter().map(contract).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stores the chain id in slot 0, creates a contract with the code `00`, and returns the code `00`.
    const CREATION: [u8; 23] = hex!("465f55" "6360015ff35f52" "6004601c5ff050" "60016020f3" "00");

    fn sample() -> Release {
        let address = CREATE2_PROXY.create2_from_code(B256::ZERO, CREATION);
        let contracts = vec![(address, CREATION.len())].leak();
        Release { name: "sample", factory: CREATE2_PROXY, salt: B256::ZERO, contracts }
    }

    #[test]
    fn a_constructor_sees_the_chain_id_and_keeps_its_children() {
        let (release, mut chain) = (sample(), Preinstalled::new(7));
        let codes =
            release.find(format!("\"bytecode\": \"0x{}\"", hex::encode(CREATION)).as_bytes()).unwrap();
        chain.create(&release, &codes).unwrap();
        chain.create(&release, &codes).unwrap();
        let (contracts, parent) = (chain.contracts(), release.contracts[0].0);
        let account =
            |address| &contracts.iter().find(|contract| contract.address == address).unwrap().account;
        assert_eq!(contracts.len(), 2);
        assert_eq!(account(parent).storage, Some([(B256::ZERO, B256::with_last_byte(7))].into()));
        assert_eq!((account(parent).nonce, account(parent.create(1)).nonce), (Some(2), Some(1)));
    }

    #[test]
    fn altered_creation_code_is_not_recognised() {
        let altered = hex::encode(CREATION).replacen("46", "45", 1);
        assert_eq!(sample().find(altered.as_bytes()), None);
        assert_eq!(Preinstalled::new(7).add(altered.as_bytes()), Err(Error::Unknown));
    }

    #[test]
    fn a_safe_needs_distinct_owners_a_threshold_and_its_code() {
        let [one, two] = [2, 3].map(Address::repeat_byte);
        let refusal =
            |owners: &[Address], threshold| Preinstalled::new(7).try_safe(owners, threshold).unwrap_err();
        assert_eq!(refusal(&[one, two, one], 2), Error::RepeatedOwner(one));
        assert_eq!(refusal(&[one, two], 0), Error::Threshold(2));
        assert_eq!(refusal(&[one, two], 3), Error::Threshold(2));
        assert_eq!(refusal(&[one; MAX_OWNERS + 1], 1), Error::TooManyOwners);
        assert_eq!(refusal(&[one, two], 2), Error::NoSafe);
    }
}
