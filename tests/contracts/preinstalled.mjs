// The checks of scripts/safe.sh that need Safe's packages.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import Safe from '@safe-global/protocol-kit'
import { createPublicClient, domainSeparator, getContractAddress, http, keccak256, parseAbi, parseEventLogs } from 'viem'
import { entryPoint06Address, entryPoint07Address, entryPoint08Address } from 'viem/account-abstraction'
import { generatePrivateKey, privateKeyToAccount } from 'viem/accounts'

const { RPC_URL: provider, ALICE, BOB, CAROL } = process.env
const client = createPublicClient({ transport: http(provider) })
const view = (address, signature, ...args) =>
    client.readContract({ address, abi: parseAbi([`function ${signature}`]), functionName: signature.split('(')[0], args })

// Compares Safe's contracts with the code hashes that Safe publishes.
async function checkCode() {
    const require = createRequire(import.meta.url)
    const names = [
        'safe', 'safe_l2', 'safe_proxy_factory', 'compatibility_fallback_handler', 'multi_send', 'multi_send_call_only',
        'sign_message_lib', 'create_call', 'simulate_tx_accessor',
    ]
    for (const name of names) {
        const { deployments } = require(`@safe-global/safe-deployments/dist/assets/v1.4.1/${name}.json`)
        const { address, codeHash } = deployments.canonical
        assert.equal(keccak256(await client.getCode({ address })), codeHash, name)
    }
}

async function checkEntryPoints(chainId) {
    for (const entryPoint of [entryPoint06Address, entryPoint07Address, entryPoint08Address]) {
        assert.equal(await view(entryPoint, 'getNonce(address, uint192) returns (uint256)', ALICE, 1n), 1n << 64n)
        const senderCreator = getContractAddress({ from: entryPoint, nonce: 1n })
        assert.ok(await client.getCode({ address: senderCreator }), `the SenderCreator of ${entryPoint}`)
    }
    const domain = { name: 'ERC4337', version: '1', chainId, verifyingContract: entryPoint08Address }
    assert.equal(await view(entryPoint08Address, 'getDomainSeparatorV4() returns (bytes32)'), domainSeparator({ domain }))
}

const commands = {
    'new-key'(file) {
        const key = generatePrivateKey()
        writeFileSync(file, key)
        console.log(privateKeyToAccount(key).address)
    },

    // Safe's Transaction Service finds a Safe by these two events.
    async created(address, ownerCount) {
        const abi = parseAbi([
            'event SafeSetup(address indexed initiator, address[] owners, uint256 threshold, address initializer, address fallbackHandler)',
            'event ProxyCreation(address indexed proxy, address singleton)',
        ])
        const [setup, creation, ...others] = parseEventLogs({ abi, logs: await client.getLogs({ fromBlock: 0n }) })
        assert.deepEqual([setup.address, creation.args.proxy, others], [address.toLowerCase(), address, []])
        assert.deepEqual([setup.blockNumber, setup.args.owners.length], [1n, Number(ownerCount)])
        const { gasUsed } = await client.getTransactionReceipt({ hash: setup.transactionHash })
        const { gas } = await client.getTransaction({ hash: setup.transactionHash })
        console.log(`the creation has used ${gasUsed} of ${gas} gas`)
    },

    async check(address, guide) {
        const chainId = await client.getChainId()
        await checkCode()
        await checkEntryPoints(chainId)
        const rows = readFileSync(guide, 'utf8').matchAll(/^\| `(\w+Address)` \| `(0x\w+)` \|$/gm)
        const contractNetworks = { [chainId]: Object.fromEntries([...rows].map((row) => row.slice(1))) }
        const safeAccountConfig = { owners: [ALICE, BOB, CAROL], threshold: 2 }
        const predicted = await Safe.init({ provider, contractNetworks, predictedSafe: { safeAccountConfig } })
        assert.equal(await predicted.getAddress(), address)
        const safe = await Safe.init({ provider, contractNetworks, safeAddress: address })
        assert.deepEqual({ owners: await safe.getOwners(), threshold: await safe.getThreshold() }, safeAccountConfig)
        assert.equal(await safe.getFallbackHandler(), contractNetworks[chainId].fallbackHandlerAddress)
        await assert.rejects(client.request({ method: 'eth_newPendingTransactionFilter' }), /private/)
    },

    // Signs the transaction that the SDK builds from the file's calls, and ignores the typed data.
    async sign(keyFile, callFile) {
        const { chainId, meta, transactions } = JSON.parse(readFileSync(callFile, 'utf8'))
        const addresses = {
            multiSendAddress: '0x38869bf66a61cF6bDB996A6aE40D5853Fd43B526',
            multiSendCallOnlyAddress: '0x9641d764fc13c8B624c04430C7356C1C7C8102e2',
        }
        const signer = readFileSync(keyFile, 'utf8')
        const safe = await Safe.init({ provider, signer, safeAddress: meta.createdFromSafeAddress, contractNetworks: { [chainId]: addresses } })
        const signed = await safe.signTransaction(await safe.createTransaction({ transactions }))
        console.log(signed.encodedSignatures())
    },
}

await commands[process.argv[2]](...process.argv.slice(3))
