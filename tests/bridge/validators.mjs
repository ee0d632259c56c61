// The checks of the validators: their quorum, their wait for DA, and the stand-in's refusals.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { ZeroHash } from "ethers";
import { account, allPaid, app, countPaid, hub, port, recordedTransfers, refused, send, until } from "./common.mjs";
import { openChain } from "./route.mjs";
import { bucketOf, delivery, dispatched, published } from "./signatures.mjs";
import { recordOnce } from "./storage.mjs";

const FIRST = "checkpoint_0_with_id.json";
const nodeUrl = (number, chain) => `http://127.0.0.1:${port((chain === hub ? 101 : 106) + number * 10)}`;

async function sendBothWays() {
    const sendOne = async (from, to) => {
        const [transfer] = await send(from, to, 1);
        return { from, to, transfer, ...(await dispatched(from, transfer)) };
    };
    return Promise.all([sendOne(hub, app), sendOne(app, hub)]);
}

/** Waits until the relayer has begun and failed another attempt at each message, and asserts that none is paid. */
async function undelivered(messages) {
    const failures = ({ messageId }) => readFileSync("relayer.log", "utf8").split(`Failed to relay message ${messageId}`).length;
    const before = messages.map(failures);
    await until("the relayer's attempts", () => messages.every((message, at) => failures(message) >= before[at] + 2));
    assert.equal(await countPaid(messages.map(({ transfer }) => transfer)), 0);
}

/** Runs another validator of `hub` with Alice's key until it exits, and asserts its exit code and reason. */
async function exits(code, reason, folder, url, reorgPeriod = "finalized") {
    const flags = {
        originChainName: "hub",
        db: `${folder}.db`,
        "chains.hub.customRpcUrls": url,
        "chains.hub.blocks.reorgPeriod": reorgPeriod,
        "checkpointSyncer.type": "s3",
        "checkpointSyncer.bucket": "signatures",
        "checkpointSyncer.region": "us-east-1",
        "checkpointSyncer.folder": folder,
    };
    const args = ["bridge/validator.mjs", ...Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value])];
    const options = { env: { ...process.env, HYP_VALIDATOR_KEY: account("alice").privateKey }, timeout: 120_000 };
    const { error, stdout, stderr } = await new Promise((resolve) => {
        execFile("node", args, options, (error, stdout, stderr) => resolve({ error, stdout, stderr }));
    });
    assert.equal(error?.code, code, stdout + stderr);
    assert.match(stderr, reason);
    assert.doesNotMatch(stdout, /signed checkpoint/);
}

export const checks = {
    async one_validator_delivers_nothing() {
        const messages = await sendBothWays();
        for (const { from, to, transfer } of messages) {
            await refused(to, "relayer", /reverted/, to.mailbox.process, ...(await delivery(["v1"], from, transfer)));
            await refused(to, "relayer", /!threshold/, to.mailbox.process, ...(await delivery(["v1", "v1"], from, transfer)));
        }
        await undelivered(messages);
    },

    async waiting_transfers_arrive() {
        await allPaid(recordedTransfers());
    },

    async nothing_is_signed_without_da() {
        const messages = await sendBothWays();
        for (const { from, blockNumber } of messages) {
            for (const number of [1, 2, 3]) {
                const { provider } = openChain(from.name, nodeUrl(number, from));
                await until("blocks from a peer", async () => (await provider.getBlockNumber()) >= blockNumber + 3);
            }
        }
        await undelivered(messages);
        for (const sent of messages) {
            for (const validator of ["v1", "v2", "v3"]) assert.equal(await published(validator, sent.from, sent), undefined);
        }
    },

    async all_validators_sign_the_same_checkpoints() {
        for (const from of [hub, app]) {
            const count = (await from.mailbox.queryFilter("Dispatch")).length;
            for (const validator of ["v1", "v2", "v3"]) {
                const bucket = bucketOf(`${validator}-${from.name}`);
                await until(`${validator} to catch up`, async () => (await bucket.read("checkpoint_latest_index.json")) === count - 1);
                for (let index = 0; index < count; index++) {
                    assert.deepEqual((await published(validator, from, { index })).value, (await published("v1", from, { index })).value);
                }
            }
        }
    },

    async a_validator_refuses_unsafe_nodes() {
        await exits(64, /must be finalized/, "latest", nodeUrl(1, hub), "latest");
        await exits(1, /has chain id 726002/, "other-chain", nodeUrl(1, app));
        await exits(1, /started from a snapshot/, "snapshot", `http://127.0.0.1:${port(71)}`);
    },

    async a_validator_never_contradicts_itself() {
        const url = nodeUrl(1, hub);
        const genuine = await published("v1", hub, { index: 0 });
        const other = { ...genuine.value, checkpoint: { ...genuine.value.checkpoint, root: ZeroHash } };

        recordOnce("journal.db", FIRST, other);
        await exits(1, /has forked/, "journal", url);
        assert.equal(await bucketOf("journal").read(FIRST), undefined);
        rmSync("journal.db", { recursive: true });
        await exits(1, /records a fork/, "journal", url);

        await bucketOf("bucket").write(FIRST, { ...genuine, value: other });
        await exits(1, /has forked/, "bucket", url);
        assert.deepEqual((await bucketOf("bucket").read(FIRST)).value, other);

        // This node reports a message that is not in the contract's tree.
        const liar = createServer(async (request, response) => {
            const body = JSON.stringify(await json(request));
            const reply = await fetch(url, { method: "POST", body, headers: { "content-type": "application/json" } });
            response.end((await reply.text()).replaceAll(genuine.value.message_id, ZeroHash));
        });
        await once(liar.listen(0, "127.0.0.1"), "listening");
        await exits(1, /has forked/, "false-log", `http://127.0.0.1:${liar.address().port}`);
        liar.close();
    },
};
