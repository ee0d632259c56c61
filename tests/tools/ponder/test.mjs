// Ponder indexes every event and call once: from history, live, and through a failover.
// It reads from all three members directly, so the kill also removes one of its endpoints.
import assert from "node:assert/strict";
import { createWalletClient, http, publicActions } from "viem";
import { mnemonicToAccount } from "viem/accounts";
import { isHealthy, phrase, readJson, request, run, start, toolPort, until } from "../common.mjs";

// Ponder reads older blocks by range, and newer ones one by one.
const PONDER_FINALITY_BLOCKS = 30;
const api = `http://127.0.0.1:${toolPort}`;
const get = async (path) => (await request(api + path)).json();

await run(async (cluster) => {
    const account = mnemonicToAccount(phrase);
    const client = createWalletClient({ account, transport: http(cluster.url), pollingInterval: 250 }).extend(publicActions);
    const mined = (hash) => client.waitForTransactionReceipt({ hash });
    const { abi, bytecode } = readJson("contracts/Box.json");
    const { contractAddress: address } = await mined(await client.deployContract({ abi, bytecode }));

    const sent = [];
    async function store(count) {
        for (let i = 0; i < count; i++) {
            const key = sent.length + 1;
            const value = key * key;
            const hash = await client.writeContract({ abi, address, functionName: "store", args: [key, value] });
            sent.push({ key, value, hash });
        }
    }

    await store(20);
    const lastOld = Number((await mined(sent.at(-1).hash)).blockNumber);
    await until("historical blocks", async () => (await cluster.height()) > lastOld + PONDER_FINALITY_BLOCKS);

    const args = ["start", "--schema", "test", "--hostname", "127.0.0.1", "--port", toolPort];
    const ponder = start("ponder", "node_modules/.bin/ponder", args, {
        RPC_URLS: cluster.members.map(({ eth }) => eth).join(),
        BOX: address,
        PONDER_TELEMETRY_DISABLED: "true",
    });
    await ponder.until("the backfill", () => isHealthy(`${api}/ready`));

    async function verify() {
        const expected = [];
        for (const row of sent) {
            const { blockNumber, gasUsed } = await mined(row.hash);
            expected.push({ ...row, block: Number(blockNumber), gasUsed: Number(gasUsed), deliveries: 1 });
        }
        const { block } = expected.at(-1);
        await ponder.until(`block ${block}`, async () => (await get("/status")).baton.block.number > block);
        assert.deepEqual(await get("/events"), expected);
        assert.deepEqual(await get("/calls"), sent.map(({ key, hash }) => ({ key, hash, deliveries: 1 })));
        console.log(`${sent.length} events and calls are indexed once`);
    }

    await store(10);
    await verify();
    await store(10);
    await Promise.all([store(10), cluster.killLeader()]);
    await store(10);
    await verify();
});
