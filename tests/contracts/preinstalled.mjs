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

    // Signs as an account that is no owner, which the SDK refuses to do.
    async forge(safe, keyFile, callFile) {
        const [{ to, data }] = JSON.parse(readFileSync(callFile, 'utf8')).transactions
        const none = `0x${'0'.repeat(40)}`
        const hash = await view(
            safe,
            'getTransactionHash(address, uint256, bytes, uint8, uint256, uint256, uint256, address, address, uint256) returns (bytes32)',
            to, 0n, data, 0, 0n, 0n, 0n, none, none, await view(safe, 'nonce() returns (uint256)'),
        )
        const account = privateKeyToAccount(readFileSync(keyFile, 'utf8'))
        console.log(JSON.stringify({ signer: account.address, data: await account.sign({ hash }) }))
    },
}

await commands[process.argv[2]](...process.argv.slice(3))
