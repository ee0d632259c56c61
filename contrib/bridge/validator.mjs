// A stand-in for Hyperlane's validator agent, for trials. It takes the agent's flags and writes the agent's files.
//
// final blocks -> message ids -> Merkle tree -> comparison with the contract's root -> journal -> signature -> S3
//
// A failed request is repeated. A contradiction ends the process, and leaves a flag that prevents the next start.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, parseArgs } from "node:util";
import { Contract, Wallet, ZeroAddress } from "ethers";
import { EMPTY_TREE, checkpointOf, insert, rootOf, signAnnouncement, signCheckpoint } from "./checkpoint.mjs";
import { env, mined, openChain, reasonOf } from "./route.mjs";
import { openBucket, recordOnce } from "./storage.mjs";

const USAGE = `usage: node validator.mjs --originChainName CHAIN --db DIRECTORY
  --chains.CHAIN.customRpcUrls URL --chains.CHAIN.blocks.reorgPeriod finalized --checkpointSyncer.type s3
  --checkpointSyncer.bucket BUCKET --checkpointSyncer.region REGION --checkpointSyncer.folder FOLDER
It also needs HYP_VALIDATOR_KEY, REGISTRY, AWS_ENDPOINT_URL_S3, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.`;

const INTERVAL_MS = 2_000;
const MAX_PAGE_BLOCKS = 1_000;
const REORG_FLAG = "reorg_flag.json";
const LATEST_INDEX = "checkpoint_latest_index.json";
const HOOK = [
    "event InsertedIntoTree(bytes32 messageId, uint32 index)",
    "function count() view returns (uint32)",
    "function deployedBlock() view returns (uint256)",
    "function root() view returns (bytes32)",
];
const ANNOUNCE = [
    "function announce(address validator, string location, bytes signature)",
    "function getAnnouncedStorageLocations(address[] validators) view returns (string[][])",
];

/** An error that requires manual intervention. */
class Fatal extends Error {}

function configure(args) {
    const origin = parseArgs({ args, options: { originChainName: { type: "string" } }, strict: false }).values.originChainName;
    const [urlFlag, periodFlag] = [`chains.${origin}.customRpcUrls`, `chains.${origin}.blocks.reorgPeriod`];
    const syncerFlags = ["type", "bucket", "region", "folder"].map((name) => `checkpointSyncer.${name}`);
    const flags = ["originChainName", "db", urlFlag, periodFlag, ...syncerFlags];
    const { values } = parseArgs({ args, options: Object.fromEntries(flags.map((flag) => [flag, { type: "string" }])) });
    const missing = flags.find((flag) => !values[flag]);
    if (missing) throw new Error(`--${missing} is missing`);
    const [type, bucket, region, folder] = syncerFlags.map((flag) => values[flag]);
    if (type !== "s3") throw new Error("--checkpointSyncer.type must be s3");
    if (values[periodFlag] !== "finalized") throw new Error(`--${periodFlag} must be finalized: other blocks can be lost`);
    if (!/^https?:\/\/[^,]+$/.test(values[urlFlag])) throw new Error(`--${urlFlag} must be the HTTP URL of one node`);
    const chain = openChain(origin, values[urlFlag]);
    const wallet = new Wallet(env("HYP_VALIDATOR_KEY").trim(), chain.provider);
    return { chain, wallet, db: values.db, bucket: openBucket({ bucket, region, folder }) };
}

let settings;
try {
    settings = configure(process.argv.slice(2));
} catch (error) {
    console.error(`validator: ${reasonOf(error)}\n${USAGE}`);
    process.exit(64);
}
const { chain, wallet, db, bucket } = settings;
const hook = new Contract(chain.addresses.merkleTreeHook, HOOK, chain.provider);

/** Returns the last final height, after checking that the node follows the right chain and has executed its first block. */
async function finalHeight() {
    const chainId = Number(await chain.provider.send("eth_chainId", []));
    if (chainId !== chain.chainId) throw new Fatal(`the node has chain id ${chainId}, but ${chain.name} has ${chain.chainId}`);
    const { number } = await chain.provider.getBlock("finalized");
    if (number === 0) return 0;
    // A snapshot holds no earlier state, and the backfill fetches none.
    await chain.provider.getBalance(ZeroAddress, 1).catch((error) => {
        if (!/historical state|pruned/.test(reasonOf(error))) throw error;
        throw new Fatal(`the node may have started from a snapshot (${reasonOf(error)}): create it again with node.archive`);
    });
    return number;
}

async function announce() {
    const announcement = signAnnouncement(wallet, chain, bucket.location);
    await bucket.write("announcement.json", announcement);
    const contract = new Contract(chain.addresses.validatorAnnounce, ANNOUNCE, wallet);
    const [locations] = await contract.getAnnouncedStorageLocations([wallet.address]);
    if (!locations.includes(bucket.location)) {
        await mined(contract.announce(wallet.address, bucket.location, announcement.serialized_signature));
    }
    console.log(`announced ${bucket.location}`);
}

async function halt(index, localRoot, canonicalRoot) {
    const event = {
        local_merkle_root: localRoot,
        canonical_merkle_root: canonicalRoot,
        checkpoint_index: index,
        unix_timestamp: Math.floor(Date.now() / 1000),
        reorg_period: "finalized",
    };
    recordOnce(db, REORG_FLAG, event);
    await bucket.write(REORG_FLAG, event).catch((error) => console.error(reasonOf(error)));
    throw new Fatal(`checkpoint ${index} had root ${localRoot}, and now has ${canonicalRoot}: the chain has forked, pause the bridge`);
}

async function publish(value) {
    const { index, root } = value.checkpoint;
    const name = `checkpoint_${index}_with_id.json`;
    // The bucket covers a lost journal, and the journal covers a lost bucket.
    const published = await bucket.read(name);
    if (published && !isDeepStrictEqual(published.value, value)) await halt(index, published.value?.checkpoint?.root, root);
    const recorded = recordOnce(db, name, value);
    if (!isDeepStrictEqual(recorded, value)) await halt(index, recorded.checkpoint.root, root);
    const signed = signCheckpoint(wallet, value);
    if (published?.serialized_signature === signed.serialized_signature) return;
    await bucket.write(name, signed);
    console.log(`signed checkpoint ${index}`);
}

/** Signs the messages in a range of final blocks, and returns the tree after them. */
async function signBlocks(tree, first, last) {
    const checkpoints = [];
    for (const { args } of await hook.queryFilter("InsertedIntoTree", first, last)) {
        const index = Number(args.index);
        if (index > tree.count) throw new Error(`the node's logs lack message ${tree.count}`);
        tree = insert(tree, args.messageId);
        checkpoints.push(checkpointOf(chain, rootOf(tree), index, args.messageId));
    }
    const [count, root] = await Promise.all([hook.count({ blockTag: last }), hook.root({ blockTag: last })]);
    if (count > tree.count) throw new Error(`the node's logs lack message ${tree.count}`);
    if (root !== rootOf(tree)) await halt(tree.count - 1, rootOf(tree), root);
    for (const checkpoint of checkpoints) await publish(checkpoint);
    if (checkpoints.length > 0 && tree.count - 1 > ((await bucket.read(LATEST_INDEX)) ?? -1)) {
        await bucket.write(LATEST_INDEX, tree.count - 1);
    }
    return tree;
}

/** Checks the flags and the node, announces the bucket, and returns the first block that can have a message. */
async function begin() {
    if (existsSync(join(db, REORG_FLAG)) || (await bucket.read(REORG_FLAG)) !== undefined) {
        throw new Fatal(`${REORG_FLAG} in ${db} or ${bucket.location} records a fork: replace this validator's key`);
    }
    await finalHeight();
    await announce();
    return Number(await hook.deployedBlock());
}

let tree = EMPTY_TREE;
let nextBlock;
let pageBlocks = MAX_PAGE_BLOCKS;
for (;;) {
    try {
        nextBlock ??= await begin();
        const height = await finalHeight();
        while (nextBlock <= height) {
            const last = Math.min(nextBlock + pageBlocks - 1, height);
            tree = await signBlocks(tree, nextBlock, last);
            nextBlock = last + 1;
            pageBlocks = Math.min(pageBlocks * 2, MAX_PAGE_BLOCKS);
        }
    } catch (error) {
        console.error(`validator: ${reasonOf(error)}`);
        if (error instanceof Fatal) process.exit(1);
        // The page may have had more logs than the node returns at once.
        pageBlocks = Math.ceil(pageBlocks / 2);
    }
    await sleep(INTERVAL_MS);
}
