// The harness of the tool tests: a devnet, child processes and JSON-RPC.
// A test runs in a copy of its directory. Logs and the devnet's home are stored in the parent directory.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const WAIT_MS = 600_000;
const TEST_MS = 1_800_000;
const basePort = Number(process.env.BASE_PORT);
const isPrivate = process.env.PRIVATE_POOL === "true";
const running = new Set();

/** The port for a tool's own server. */
export const toolPort = basePort + 90;

/** The mnemonic of the devnet's funded accounts. */
export const phrase = "test test test test test test test test test test test junk";

/** The first of these accounts. */
export const deployer = "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266";

/** Whether the devnet has Amsterdam. */
export const isAmsterdam = process.env.AMSTERDAM === "true";

export const readJson = (path) => JSON.parse(readFileSync(path));

/** Starts a process, and appends its output to `name`.log. */
export function start(name, program, args, variables = {}) {
    // The user's environment and home could point a tool at a real chain or database.
    const env = { PATH: process.env.PATH, HOME: resolve(".."), NO_COLOR: "1", ...variables };
    const child = spawn(program, args.map(String), { env, stdio: ["ignore", "pipe", "pipe"] });
    const job = { pid: child.pid, stdout: "", stderr: "" };
    for (const stream of ["stdout", "stderr"]) {
        child[stream].setEncoding("utf8").on("data", (text) => {
            job[stream] += text;
            appendFileSync(`../${name}.log`, text);
        });
    }
    job.ended = once(child, "close")
        .then(([code, signal]) => code ?? signal, (error) => error.message)
        .finally(() => running.delete(job));
    job.failure = (status) => new Error(`${name} ended (${status}):\n${(job.stdout + job.stderr).slice(-4000)}`);
    job.stop = async () => {
        child.kill();
        const timer = setTimeout(() => child.kill("SIGKILL"), 30_000);
        await job.ended;
        clearTimeout(timer);
    };
    /** Polls like `until`, but fails at once if the process ends. */
    job.until = (what, check) =>
        until(what, async () => {
            if (!running.has(job)) throw job.failure(await job.ended);
            return check();
        });
    running.add(job);
    return job;
}

/** Runs a process to its end, and returns its standard output. */
export async function output(...args) {
    const job = start(...args);
    const status = await job.ended;
    if (status !== 0) throw job.failure(status);
    return job.stdout.trim();
}

/** Polls until `check` returns a truthy value, and returns that value. */
export async function until(what, check) {
    for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline; await sleep(200)) {
        const value = await check();
        if (value) return value;
    }
    throw new Error(`timed out waiting for ${what}`);
}

/** Fetches over a new connection. A busy Node.js server can time out a reused one while a request waits on it. */
export const request = (url, options) =>
    fetch(url, { headers: { connection: "close", "content-type": "application/json" }, ...options });

export const isHealthy = (url) => request(url).then((reply) => reply.ok, () => false);

/** Sends a JSON-RPC request, and repeats it after error -32002, which a member returns during an election. */
export async function rpc(url, method, ...params) {
    const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
    const { result, error } = await until(method, async () => {
        const reply = await request(url, { method: "POST", body });
        const answer = await reply.json();
        return answer.error?.code !== -32002 && answer;
    });
    if (error) throw new Error(`${method}: ${JSON.stringify(error)}`);
    return result;
}

async function startCluster(flags) {
    const devnet = start("devnet", process.env.BATON_BIN, [
        ...["devnet", "--engine", "evm", "--nodes", 3, "--json", "--home", resolve("../net"), "--base-port", basePort],
        ...(isAmsterdam ? ["--amsterdam"] : []),
        ...["--block-time", "500ms", "--", `--eth.private_pool=${isPrivate}`, ...flags],
    ]);
    const lines = () => devnet.stdout.split("\n").slice(0, -1).map((line) => JSON.parse(line));
    const events = (kind) => lines().filter(({ event }) => event === kind);
    await devnet.until("three ready members", () => new Set(events("ready").map(({ name }) => name)).size >= 3);
    await devnet.until("the first block", () => events("producing").length > 0);

    const members = lines().filter(({ event, role }) => !event && role === "node");
    const { url } = events("url")[0];
    if (isPrivate) await assert.rejects(rpc(url, "txpool_content"), /eth\.private_pool/);
    const leader = () => {
        const { name } = events("role").findLast(({ role }) => role === "leader");
        return members.find((member) => member.name === name);
    };
    return {
        /** The devnet's one URL, which survives the loss of a member. */
        url,
        members,
        leader,
        height: async () => Number(await rpc(url, "eth_blockNumber")),
        nonce: async (address) => Number(await rpc(url, "eth_getTransactionCount", address, "latest")),
        /** Kills the leader, and waits for its successor's first block. */
        async killLeader() {
            const { name, pid } = leader();
            const earlier = events("failover").length;
            process.kill(pid, "SIGKILL");
            const { height } = await devnet.until("a failover", () => events("failover")[earlier]);
            console.log(`killed ${name}; its successor produced block ${height}`);
        },
        /** Ends a member with a signal once the cluster can spare it, starts it again, and waits until it is ready. */
        async restart(member, signal) {
            await output("wait", process.env.BATON_BIN, ["cluster", "wait", "--can-stop", "--home", member.home]);
            process.kill(member.pid, signal);
            const event = (kind) => events(kind).find(({ pid }) => pid === member.pid);
            const { restart } = await devnet.until(`the end of ${member.name}`, () => event("exited"));
            const job = start(member.name, "sh", ["-c", `exec ${restart}`]);
            member.pid = job.pid;
            await job.until(`a ready ${member.name}`, () => event("restarted") && isHealthy(`${member.rpc}/health/ready`));
        },
    };
}

/** Runs a test against a new cluster whose members have these flags, stops all processes, and exits. */
export async function run(test, flags = []) {
    const aborted = new Promise((_, reject) => {
        for (const event of ["SIGINT", "SIGTERM", "SIGHUP", "uncaughtException"]) process.on(event, reject);
        setTimeout(reject, TEST_MS, "the test timed out");
    });
    try {
        await Promise.race([startCluster(flags).then(test), aborted]);
    } catch (error) {
        console.error(error);
        process.exitCode = 1;
    }
    while (running.size > 0) await [...running].at(-1).stop();
    process.exit();
}
