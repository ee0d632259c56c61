#!/usr/bin/env node
// Measures `baton devnet --fork` on a chain with many slots: its start beside a drill, and its calls beside anvil's.
// benches/README.md describes the method.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import { homedir, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

const ANVIL_VERSION = "1.7.1";
const WAIT_MS = 600_000;
const SENDER = "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266";
const CONTRACT = "0x5151515151515151515151515151515151515151";
/** Stores its input in the slot with that key. */
const CODE = "0x5f35805500";

const text = (value) => ({ type: "string", default: value });
const { values: options } = parseArgs({
    options: { baton: text("target/dist/baton"), slots: text("2000000"), rounds: text("1000"), "base-port": text("28900") },
});
const [baton, slots, rounds, port] = [resolve(options.baton), +options.slots, +options.rounds, +options["base-port"]];
assert(slots > 0 && rounds > 0 && port > 0, "--slots, --rounds and --base-port are positive numbers");
const [daPort, rpcPort, ethPort, forkPort, anvilPort, forkingPort] = [0, 1, 2, 4, 5, 6].map((offset) => port + offset);
const word = (number) => `0x${hash("sha256", String(number))}`;

function installAnvil() {
    const cache = process.env.BATON_CACHE ?? join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "baton");
    const place = join(cache, `anvil-${ANVIL_VERSION}`);
    const program = join(place, `node_modules/@foundry-rs/anvil-linux-${process.arch.replace("x64", "amd64")}/bin/anvil`);
    const flags = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefix", place];
    if (!fs.existsSync(program)) execFileSync("npm", ["install", ...flags, `@foundry-rs/anvil@${ANVIL_VERSION}`]);
    return program;
}

const anvil = installAnvil();
const work = fs.mkdtempSync(join(tmpdir(), "baton-fork-"));
const log = fs.openSync(join(work, "log"), "a");
const children = new Set();

function start(program, line) {
    const env = { PATH: process.env.PATH, HOME: work };
    const child = spawn(program, line.split(/\s+/), { cwd: work, env, stdio: ["ignore", log, log] });
    child.ended = once(child, "exit").finally(() => children.delete(child));
    children.add(child);
    return child;
}

async function stop(child) {
    child.kill();
    await child.ended;
}

const complete = async (line) => assert.equal((await start(baton, line).ended)[0], 0, `baton ${line}`);

const agent = new http.Agent({ keepAlive: true });

async function rpc(port, method, ...params) {
    const request = http.request({ host: "127.0.0.1", port, agent, method: "POST", headers: { "content-type": "application/json" } });
    const [reply] = await once(request.end(JSON.stringify({ jsonrpc: "2.0", id: 1, method, params })), "response");
    const { result, error } = JSON.parse(Buffer.concat(await reply.toArray()));
    if (error) throw new Error(`${method}: ${error.message}`);
    return result;
}

/** Polls until `check` holds, while `child` runs. */
async function until(child, check) {
    for (const deadline = Date.now() + WAIT_MS; !(await check().catch(() => false)); await sleep(5)) {
        assert(children.has(child) && Date.now() < deadline, `${child.spawnargs.join(" ")} has ended, or takes too long`);
    }
}

async function milliseconds(action) {
    const began = performance.now();
    await action();
    return performance.now() - began;
}

/** Writes a new chain's genesis, with one contract that has all slots. */
async function writeGenesis(path) {
    await complete("init --home template --engine.kind evm --fund-dev-accounts --signer.passphrase_file passphrase");
    const genesis = JSON.parse(fs.readFileSync(join(work, "template/config/eth-genesis.json")));
    genesis.alloc[CONTRACT] = { balance: "0x0", code: CODE, storage: "SLOTS" };
    const [before, after] = JSON.stringify(genesis).split('"SLOTS"');
    const file = fs.createWriteStream(path);
    file.write(`${before}{`);
    for (let slot = 0; slot < slots; slot++) {
        if (!file.write(`${slot ? "," : ""}"${word(slot)}":"${word(slot)}"`)) await once(file, "drain");
    }
    await once(file.end(`}${after}`), "close");
}

const hasState = async (port) => (await rpc(port, "eth_getStorageAt", CONTRACT, word(0), "latest")) === word(0);

/** Runs the chain, backs it up, and returns the times of that and of its drill. */
async function backUpAndDrill() {
    fs.writeFileSync(join(work, "passphrase"), "a passphrase for a benchmark", { mode: 0o600 });
    for (const directory of ["node/config", "archive"]) fs.mkdirSync(join(work, directory), { recursive: true });
    await writeGenesis(join(work, "node/config/eth-genesis.json"));
    await complete(`init --home node --engine.kind evm --fund-dev-accounts --signer.passphrase_file passphrase
        --da.address http://127.0.0.1:${daPort} --rpc.address 127.0.0.1:${rpcPort} --eth.address 127.0.0.1:${ethPort}
        --kv.listen= --p2p.listen_address= --archive.url ${work}/archive --node.block_time 200ms`);
    const da = start(baton, `da --listen 127.0.0.1:${daPort} --home da`);
    const node = start(baton, "start --home node");
    await until(node, async () => (await rpc(ethPort, "eth_blockNumber")) > 20 && (await hasState(ethPort)));
    await until(node, async () => (await start(baton, "backup verify archive").ended)[0] === 0);
    const backup = await milliseconds(() => complete("backup create backup --home node"));
    const drill = await milliseconds(() => complete("backup drill scratch --home node"));
    await stop(node);
    await stop(da);
    return { backup, drill };
}

async function startFork() {
    const began = performance.now();
    const child = start(baton, `devnet --fork backup --home fork --base-port ${forkPort - 1}`);
    await until(child, () => hasState(forkPort));
    return [child, performance.now() - began];
}

/** Returns the times of a transaction with its receipt, of the revert that undoes it, and of the round with its reads. */
async function round(port, number) {
    const began = performance.now();
    const snapshot = await rpc(port, "evm_snapshot");
    const slot = word(slots + number);
    const transaction = await milliseconds(async () => {
        const sent = await rpc(port, "eth_sendTransaction", { from: SENDER, to: CONTRACT, data: slot });
        let receipt = null;
        while (!receipt) receipt = await rpc(port, "eth_getTransactionReceipt", sent);
        assert.equal(receipt.status, "0x1");
    });
    const value = () => rpc(port, "eth_getStorageAt", CONTRACT, slot, "latest");
    assert.equal(await value(), slot);
    const revert = await milliseconds(() => rpc(port, "evm_revert", snapshot));
    assert.equal(BigInt(await value()), 0n);
    return { transaction, revert, whole: performance.now() - began };
}

function spread(samples, name) {
    const sorted = samples.map((sample) => sample[name]).sort((one, other) => one - other);
    const at = (share) => sorted[Math.floor(share * (sorted.length - 1))].toFixed(2);
    return `${at(0.5)} ms (p99 ${at(0.99)})`;
}

try {
    const { backup, drill } = await backUpAndDrill();
    const [first, firstStart] = await startFork();
    await stop(first);
    const [, secondStart] = await startFork();
    const peer = start(anvil, `--port ${anvilPort} --silent`);
    await until(peer, () => rpc(anvilPort, "anvil_setCode", CONTRACT, CODE).then(() => true));
    const forking = start(anvil, `--port ${forkingPort} --silent --fork-url http://127.0.0.1:${forkPort} --no-rate-limit`);
    await until(forking, () => hasState(forkingPort));
    const [own, empty, forked] = [[], [], []];
    const turns = [
        async (number) => own.push(await round(forkPort, number)),
        async (number) => empty.push(await round(anvilPort, number)),
        // With other slots, so that the sandbox has not just read them.
        async (number) => forked.push(await round(forkingPort, rounds + number)),
    ];
    // A round depends on what its predecessor has left in the processor's caches, so the order alternates.
    for (let number = 0; number < rounds; number++) {
        for (const turn of number % 2 ? [0, 2, 1] : [0, 1, 2]) await turns[turn](number);
    }
    const seconds = (time) => `${(time / 1000).toFixed(2)} s`;
    console.log(`| ${slots} slots | sandbox | anvil, empty | anvil, forking |
| --- | --- | --- | --- |
| first answer, from a backup | ${seconds(firstStart)} (the backup: ${seconds(backup)}, a drill: ${seconds(drill)}) | | |
| first answer, second start | ${seconds(secondStart)} | | |
| transaction with receipt, median of ${rounds} | ${spread(own, "transaction")} | ${spread(empty, "transaction")} | ${spread(forked, "transaction")} |
| revert | ${spread(own, "revert")} | ${spread(empty, "revert")} | ${spread(forked, "revert")} |
| the whole round | ${spread(own, "whole")} | ${spread(empty, "whole")} | ${spread(forked, "whole")} |`);
} catch (error) {
    console.error(error, `\nthe log is ${work}/log`);
    process.exitCode = 1;
}
await Promise.all([...children].map(stop));
agent.destroy();
if (!process.exitCode) fs.rmSync(work, { recursive: true });
