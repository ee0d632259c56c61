// The watchers of ethers and viem, and the manual's recipe for web sockets, hear every event while each member is
// restarted, and then while each is killed.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { Contract, HDNodeWallet, Interface, JsonRpcProvider } from "ethers";
import { ethers as ethers5 } from "ethers5";
import { createPublicClient, http } from "viem";
import { phrase, readJson, rpc, run, until } from "../common.mjs";

const { abi, bytecode } = readJson("contracts/Box.json");
const webSocket = (url) => url.replace(/^http/, "ws");

/** Imports the recipe from the manual's page, so that the page itself is tested. */
function importRecipe() {
    const page = readFileSync(`${process.env.BATON_DOCS}/ethereum/chain.md`, "utf8");
    writeFileSync("recipe.mjs", page.match(/```js\n(export function followLogs.*?)```/s)[1]);
    return import("./recipe.mjs");
}

/** Starts the watchers with the manual's options. Returns the keys of the events that each has heard, by its name. */
async function watch(url, address, firstBlock) {
    const heard = { ethers6: [], ethers5: [], viem: [], recipe: [] };

    const provider = new JsonRpcProvider(url, undefined, { pollingInterval: 250 });
    await new Contract(address, abi, provider).on("Stored", (_, key) => heard.ethers6.push(Number(key)));

    const provider5 = new ethers5.providers.StaticJsonRpcProvider(url);
    provider5.pollingInterval = 1000;
    provider5._maxFilterBlockRange = 1000;
    new ethers5.Contract(address, abi, provider5).on("Stored", (_, key) => heard.ethers5.push(key.toNumber()));

    createPublicClient({ transport: http(url), pollingInterval: 250 }).watchContractEvent({
        address,
        abi,
        eventName: "Stored",
        onLogs: (logs) => heard.viem.push(...logs.map(({ args }) => Number(args.key))),
    });

    const { followLogs } = await importRecipe();
    followLogs(webSocket(url), { address }, firstBlock, ({ topics }) => heard.recipe.push(Number(topics[2])));
    return heard;
}

await run(async (cluster) => {
    const [wallet, box] = [HDNodeWallet.fromPhrase(phrase), new Interface(abi)];
    const chainId = await rpc(cluster.url, "eth_chainId");
    let nonce = await cluster.nonce(wallet.address);
    async function mine(fields) {
        const fees = { gasLimit: 1_000_000, maxFeePerGas: 10n ** 10n, maxPriorityFeePerGas: 10n ** 9n };
        const raw = await wallet.signTransaction({ chainId, nonce: nonce++, ...fees, ...fields });
        const hash = await rpc(cluster.url, "eth_sendRawTransaction", raw);
        return until("a receipt", () => rpc(cluster.url, "eth_getTransactionReceipt", hash));
    }
    const { contractAddress: address, blockNumber } = await mine({ data: bytecode });
    const store = (key) => mine({ to: address, data: box.encodeFunctionData("store", [key, 1]) });

    const heard = await watch(cluster.url, address, Number(blockNumber));
    // The libraries do not report when they listen. Events with key 0 are sent until all have heard one.
    await until("listening watchers", async () => (await store(0)) && Object.values(heard).every((keys) => keys.length > 0));

    const sent = [];
    async function emit() {
        const key = sent.length + 1;
        await store(key);
        sent.push(key);
    }
    /** Sends events before, during and after `fault`, and waits until each watcher has heard them all. */
    async function through(what, fault) {
        await emit();
        let isOver = false;
        const events = async () => {
            while (!isOver) await emit();
        };
        await Promise.all([events(), fault().finally(() => (isOver = true))]);
        await emit();
        for (const [name, keys] of Object.entries(heard)) {
            // A watcher that has the last event and lacks an earlier one has skipped it.
            await until(`${name} after ${what}`, () => keys.includes(sent.at(-1)));
            assert.deepEqual(sent.filter((key) => !keys.includes(key)), [], `${name} missed events in ${what}`);
        }
        assert.deepEqual(heard.recipe.filter((key) => key > 0), sent, "the recipe reports each event once, in order");
        console.log(`${what}: all watchers have heard ${sent.length} events`);
    }

    for (const [signal, code] of [["SIGTERM", 1001], ["SIGKILL", 1006]]) {
        for (const member of cluster.members) {
            await through(`${signal} to ${member.name}`, async () => {
                const socket = new WebSocket(webSocket(member.eth));
                await once(socket, "open");
                const closed = once(socket, "close");
                await cluster.restart(member, signal);
                assert.equal((await closed)[0].code, code);
            });
        }
    }
});
