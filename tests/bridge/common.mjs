// Accounts, nodes and transfers of the bridge that scripts/bridge.sh has set up in the working directory.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Wallet, hexlify, parseEther, randomBytes, zeroPadValue } from "ethers";
import { env, openRoute } from "./route.mjs";

export const ROUTE = "COIN/app";
export const MEMBERS = ["app1", "app2", "app3"];
export const NODES = [...MEMBERS, "full"];
export const { locking: hub, minting: app } = openRoute(ROUTE);

const read = (file) => readFileSync(file, "utf8").trim();
export const port = (offset) => Number(env("PORT")) + offset;
const url = (node, offset) => `http://127.0.0.1:${port((NODES.indexOf(node) + 1) * 10 + offset)}`;

/** The route as one node reports it, without the load balancer. */
export const routeAt = (node) => openRoute(ROUTE, url(node, 1));
export const account = (name, chain) => new Wallet(read(`${name}.key`), chain?.provider);
export const word = (address) => zeroPadValue(address, 32);
export const baton = (command, node) => execFileSync("baton", [command, "--home", node]);
export const raft = async (node) => (await fetch(`${url(node, 0)}/raft/node`)).json();

/** Polls until the probe returns a truthy value, and returns that value. */
export async function until(description, probe) {
    for (const deadline = Date.now() + 180_000; Date.now() < deadline; await sleep(250)) {
        const value = await probe();
        if (value) return value;
    }
    assert.fail(`waited three minutes for ${description}`);
}

export const receipt = (chain, hash) => until(`receipt ${hash}`, () => chain.provider.getTransactionReceipt(hash));
export const succeeds = async (chain, tx) => assert.equal((await receipt(chain, (await tx).hash)).status, 1);
export const leaderOf = (members) =>
    until("a leader", async () => (await Promise.all(members.map(raft))).find((node) => node.is_leader)?.node_id);

/** Asserts that a call fails with this reason in a simulation, and that it also fails in a block. */
export async function refused(chain, sender, reason, method, ...args) {
    const wallet = account(sender, chain);
    const tx = await method.populateTransaction(...args);
    await assert.rejects(wallet.call(tx), (error) => reason.test(error.info?.error?.message));
    const { hash } = await wallet.sendTransaction({ ...tx, gasLimit: 1_000_000 });
    assert.equal((await receipt(chain, hash)).status, 0, `${method.name} by ${sender}`);
}

/** Runs minter.mjs with a key, and returns its exit code and output. */
export const minter = (signer, ...args) =>
    spawnSync("node", ["bridge/minter.mjs", ...args], { encoding: "utf8", env: { ...process.env, HYP_KEY: read(`${signer}.key`) } });

/** Kills the leader, records its name for the restart, and returns its successor. */
export async function killLeader() {
    const leader = await leaderOf(MEMBERS);
    process.kill(Number(read(`${leader}.pid`)), "SIGKILL");
    writeFileSync("killed", leader);
    const successor = await leaderOf(MEMBERS.filter((member) => member !== leader));
    console.log(`killed ${leader}; ${successor} leads`);
    return successor;
}

/** Sends and records transfers without waiting for a block. Each has a new recipient, so a double payment is visible. */
export async function send(from, to, count) {
    const alice = account("alice", from);
    const first = await alice.getNonce("pending");
    const transfers = [];
    for (let nonce = first; nonce < first + count; nonce++) {
        const recipient = hexlify(randomBytes(20));
        const value = parseEther("1") + BigInt(nonce);
        // The cost of the mailbox's Merkle tree varies by message, so estimates for a series can be too low.
        const overrides = { value, nonce, gasLimit: 400_000 };
        const { hash } = await from.router.connect(alice).transferRemote(to.domain, word(recipient), value, overrides);
        const transfer = { hash, to: to.name, recipient, amount: String(value) };
        appendFileSync("transfers.jsonl", `${JSON.stringify(transfer)}\n`);
        transfers.push(transfer);
    }
    return transfers;
}

export const recordedTransfers = () => read("transfers.jsonl").split("\n").map((line) => JSON.parse(line));

export async function countPaid(transfers) {
    const balance = ({ to, recipient }) => ({ hub, app })[to].provider.getBalance(recipient);
    return (await Promise.all(transfers.map(balance))).filter((wei) => wei > 0n).length;
}

export const allPaid = (transfers) =>
    until(`${transfers.length} deliveries`, async () => (await countPaid(transfers)) === transfers.length);
