// Hardhat Ignition begins a deployment on the leader, and extends it on another member through a failover.
import assert from "node:assert/strict";
import { deployer, output, phrase, readJson, rpc, run, until } from "../common.mjs";

const KEYS = 10;

async function deploy(url, keys) {
    const args = ["ignition", "deploy", "ignition/modules/Boxes.js", "--network", "baton"];
    const env = { RPC_URL: url, MNEMONIC: phrase, KEYS: keys, HARDHAT_DISABLE_TELEMETRY: "true" };
    assert.match(await output("hardhat", "node_modules/.bin/hardhat", args, env), /successfully deployed/);
    return readJson("ignition/deployments/chain-31337/deployed_addresses.json")["Boxes#Box"];
}

await run(async (cluster) => {
    const box = await deploy(cluster.leader().eth, 1);
    assert.equal(await cluster.nonce(deployer), 2);

    async function interrupt() {
        await until("the next transaction", async () => (await cluster.nonce(deployer)) > 2);
        assert((await cluster.nonce(deployer)) <= KEYS, "the deployment ended before the kill");
        await cluster.killLeader();
    }
    const [extended] = await Promise.all([deploy(cluster.url, KEYS), interrupt()]);
    // Ignition discards its journal if `hardhat_metadata` differs between the members.
    assert.equal(extended, box);
    assert.equal(await cluster.nonce(deployer), KEYS + 1);

    const logs = await rpc(cluster.url, "eth_getLogs", { address: box, fromBlock: "0x0" });
    assert.deepEqual(logs.map(({ topics }) => Number(topics[2])), Array.from({ length: KEYS }, (_, i) => i + 1));
    const { input } = await rpc(cluster.url, "eth_getTransactionByHash", logs.at(-1).transactionHash);
    assert.equal(parseInt(input.slice(-64), 16), 42);
});
