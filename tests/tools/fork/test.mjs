// viem's test client and `forge script --unlocked` work on a fork of a pruning cluster. The test client's session
// also runs on anvil, and must observe the same there.
import assert from "node:assert/strict";
import { createTestClient, http, numberToHex, pad, parseEther, publicActions, walletActions } from "viem";
import { mnemonicToAccount } from "viem/accounts";
import { foundry } from "viem/chains";
import { deployer, isAmsterdam, output, phrase, readJson, request, rpc, run, start, toolPort, until } from "../common.mjs";

const binary = (name) => `node_modules/@foundry-rs/${name}-linux-${process.arch.replace("x64", "amd64")}/bin/${name}`;
const { abi, bytecode } = readJson("contracts/Box.json");
const STRANGER = "0x1111111111111111111111111111111111111111";
const FUTURE = 4_000_000_000n;
const FLAGS = [
    ...["--node.keep_blocks=10", "--sequencer.replay_window=5", "--snapshot.interval=10"],
    ...["--raft.snapshot_threshold=10", "--raft.trailing_logs=5", "--da.forced_inclusion_namespace=forced"],
];

const connect = (url, id = foundry.id) =>
    createTestClient({ mode: "anvil", chain: { ...foundry, id }, transport: http(url), pollingInterval: 50, cacheTime: 0 })
        .extend(publicActions)
        .extend(walletActions);

async function deploy(client, account) {
    const hash = await client.deployContract({ abi, bytecode, account });
    return (await client.waitForTransactionReceipt({ hash })).contractAddress;
}

/** Uses the test client, and returns its observations. They must not depend on the chain's past. */
async function session(client) {
    const seen = [];
    const address = await deploy(client, deployer);
    const first = await client.getBlockNumber();
    const store = (account, value) => client.writeContract({ address, abi, functionName: "store", args: [1n, value], account });
    const outcome = (promise) => promise.then(() => "accepted", () => "refused");
    async function observe(step, result) {
        const { number, timestamp, transactions } = await client.getBlock();
        seen.push({
            step,
            result,
            blocks: number - first,
            // The machine's clock runs too.
            hours: timestamp < FUTURE ? null : (timestamp - FUTURE) / 3600n,
            transactions: transactions.length,
            value: await client.readContract({ address, abi, functionName: "values", args: [1n] }),
            slot: await client.getStorageAt({ address: STRANGER, slot: pad("0x1") }),
            code: await client.getCode({ address: STRANGER }),
            nonce: await client.getTransactionCount({ address: STRANGER }),
            pendingNonce: await client.getTransactionCount({ address: STRANGER, blockTag: "pending" }),
            ether: (await client.getBalance({ address: STRANGER })) / parseEther("1"),
            pool: await client.getTxpoolStatus(),
            isAutomatic: await client.getAutomine(),
        });
    }
    const mined = async (hash) => {
        const { status, from, logs } = await client.waitForTransactionReceipt({ hash });
        return { status, from, logs: logs.length };
    };

    await observe("balance", await client.setBalance({ address: STRANGER, value: parseEther("5.5") }));
    await observe("unknown sender", await outcome(store(STRANGER, 2n)));
    await client.impersonateAccount({ address: STRANGER });
    await observe("impersonated", await mined(await store(STRANGER, 2n)));
    await observe("reverting", await mined(await store(STRANGER, 13n)));
    await observe("accounts", (await client.getAddresses()).length);

    const id = await client.snapshot();
    await observe("code", await client.setCode({ address: STRANGER, bytecode: "0x00" }));
    await observe("nonce", await client.setNonce({ address: STRANGER, nonce: 40 }));
    await observe("slot", await client.setStorageAt({ address: STRANGER, index: 1, value: numberToHex(7, { size: 32 }) }));
    await observe("contract as sender", await mined(await store(STRANGER, 3n)));
    await observe("revert", await client.request({ method: "evm_revert", params: [id] }));
    await observe("second revert", await client.request({ method: "evm_revert", params: [id] }));

    await client.setNextBlockTimestamp({ timestamp: FUTURE });
    await observe("mine", await client.mine({ blocks: 1 }));
    assert.equal((await client.getBlock()).timestamp, FUTURE);
    await observe("past time", await outcome(client.setNextBlockTimestamp({ timestamp: FUTURE - 1n })));
    await client.increaseTime({ seconds: 9000 });
    await observe("later", await client.mine({ blocks: 1 }));
    await observe("spaced", await client.mine({ blocks: 3, interval: 3600 }));
    await client.setBlockTimestampInterval({ interval: 7200 });
    await observe("fixed distance", await client.request({ method: "evm_mine" }));
    await client.setBlockTimestampInterval({ interval: 1 });

    await client.setAutomine(false);
    const hashes = [await store(STRANGER, 4n), await store(STRANGER, 5n), await store(STRANGER, 6n)];
    await observe("waiting", (await client.getTransaction({ hash: hashes[0] })).blockNumber);
    await observe("dropped", await client.dropTransaction({ hash: hashes[2] }));
    await observe("both in one block", await client.mine({ blocks: 1 }));
    await client.setAutomine(true);

    await client.stopImpersonatingAccount({ address: STRANGER });
    await observe("no longer impersonated", await outcome(store(STRANGER, 7n)));
    await observe("unsigned", await mined(await client.sendUnsignedTransaction({ from: STRANGER, to: deployer, value: 1n })));
    await observe("signed", await mined(await store(mnemonicToAccount(phrase), 8n)));
    return seen;
}

await run(async (cluster) => {
    const [real, account] = [connect(cluster.url), mnemonicToAccount(phrase)];
    const box = await deploy(real, account);
    const hash = await real.writeContract({ address: box, abi, functionName: "store", args: [1n, 42n], account });
    const { blockNumber } = await real.waitForTransactionReceipt({ hash });
    const [member] = cluster.members;
    const stored = () => rpc(member.eth, "eth_getBlockByNumber", numberToHex(blockNumber), true);
    await until("pruned blocks", () => stored().then(() => false, (error) => /4444/.test(error.message)));

    const reply = await request(`${member.rpc}/evnode.v1.P2PService/GetNetInfo`, { method: "POST", body: "{}" });
    const [peer] = (await reply.json()).netInfo.listenAddresses;
    const fork = start("fork", process.env.BATON_BIN, ["devnet", "--fork", peer, "--json", "--base-port", toolPort]);
    const { url, chain_id: chainId } = await fork.until("the fork", () => fork.stdout.endsWith("\n") && JSON.parse(fork.stdout));
    const client = connect(url, chainId);
    const value = (node, address, key) => node.readContract({ address, abi, functionName: "values", args: [key] });
    assert.equal(await value(client, box, 1n), 42n);
    assert.notEqual(chainId, await real.getChainId());

    await client.setBalance({ address: STRANGER, value: parseEther("1") });
    await client.impersonateAccount({ address: STRANGER });
    await output("forge", binary("forge"), [
        ...["script", "script/Deploy.sol:Deploy", "--sig", "run(uint256)", 20, "--unlocked", "--broadcast"],
        ...["--rpc-url", url, "--sender", STRANGER],
        ...(isAmsterdam ? ["--skip-simulation"] : []),
    ]);
    const { receipts, returns } = readJson(`broadcast/Deploy.sol/${chainId}/run-latest.json`);
    assert.deepEqual(receipts.map(({ status, from }) => [status, from]), Array(21).fill(["0x1", STRANGER]));
    assert.equal(await value(client, returns.box.value, 20n), 400n);
    await client.stopImpersonatingAccount({ address: STRANGER });
    await client.reset();

    const anvil = start("anvil", binary("anvil"), ["--port", toolPort + 2]);
    await anvil.until("anvil", () => anvil.stdout.includes("Listening on"));
    assert.deepEqual(await session(client), await session(connect(`http://127.0.0.1:${toolPort + 2}`)));

    assert.equal(await cluster.nonce(STRANGER), 0);
    assert.equal(await real.getCode({ address: returns.box.value }), undefined);
    await assert.rejects(real.setBalance({ address: STRANGER, value: 1n }), /does not exist/);
}, FLAGS);
