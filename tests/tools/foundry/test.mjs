// `forge script` broadcasts through a failover. `cast` sends, reads and replays transactions.
import assert from "node:assert/strict";
import { deployer, isAmsterdam, output, phrase, readJson, run, until } from "../common.mjs";

const binary = (name) => `node_modules/@foundry-rs/${name}-linux-${process.arch.replace("x64", "amd64")}/bin/${name}`;
const STORE = "store(uint256,uint256)";

await run(async (cluster) => {
    const cast = (...args) => output("cast", binary("cast"), args, { ETH_RPC_URL: cluster.url });
    const send = async (...args) => JSON.parse(await cast("send", "--json", "--mnemonic", phrase, ...args));

    async function deploy(count, ...flags) {
        await output("forge", binary("forge"), [
            ...["script", "script/Deploy.sol:Deploy", "--sig", "run(uint256)", count, "--broadcast"],
            ...["--rpc-url", cluster.url, "--mnemonics", phrase, "--sender", deployer, ...flags],
        ]);
        const { receipts, returns } = readJson("broadcast/Deploy.sol/31337/run-latest.json");
        assert.deepEqual(receipts.map(({ status }) => status), Array(count + 1).fill("0x1"));
        const box = returns.box.value;
        const logs = JSON.parse(await cast("logs", "--json", "--from-block", 0, "--address", box));
        assert.deepEqual(logs.map(({ topics }) => Number(topics[2])), Array.from({ length: count }, (_, i) => i + 1));
        assert.equal(await cast("call", box, "values(uint256)(uint256)", count), String(count * count));
        return box;
    }

    // Foundry's own EVM lacks Amsterdam's prices, so it must ask the node for estimates, and cannot replay.
    if (isAmsterdam) {
        await deploy(2, "--skip-simulation");
        const box = await deploy(3, "--skip-simulation");
        assert.equal((await send(box, STORE, 100, 7)).status, "0x1");
        return;
    }

    // With --slow, forge waits for each receipt, so the script is still running when the leader dies.
    async function interrupt() {
        await until("the first transaction", () => cluster.nonce(deployer));
        assert((await cluster.nonce(deployer)) < 13, "the script ended before the kill");
        await cluster.killLeader();
    }
    await Promise.all([deploy(12, "--slow"), interrupt()]);
    const box = await deploy(30);
    assert.equal(await cluster.nonce(deployer), 13 + 31);

    const stored = await send("--legacy", "--value", 5, box, STORE, 100, 7);
    assert.equal(stored.status, "0x1");
    assert.equal(await cast("balance", box), "5");
    assert.equal(await cast("balance", box, "--block", Number(stored.blockNumber) - 1), "0");
    // `cast run` executes the transaction in its own EVM, on the node's historical state.
    assert.match(await cast("run", stored.transactionHash), new RegExp(`Gas used: ${Number(stored.gasUsed)}$`));

    await assert.rejects(cast("call", box, STORE, 1, 13), /execution reverted: no thirteen/);
    const reverted = await send("--gas-limit", 100_000, box, STORE, 1, 13);
    assert.equal(reverted.status, "0x0");
    assert.match(await cast("receipt", reverted.transactionHash), /revertReason\s+no thirteen/);

    await send("--auth", box, deployer, STORE, 1, 42);
    assert.equal(await cast("code", deployer), `0xef0100${box.slice(2).toLowerCase()}`);
    assert.equal(await cast("call", deployer, "values(uint256)(uint256)", 1), "42");
});
