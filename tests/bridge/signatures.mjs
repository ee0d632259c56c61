// Reads and forges the validators' signatures, and delivers messages without the relayer.
import { Contract, concat, getBytes, hexlify, keccak256, randomBytes, solidityPacked, toBeHex } from "ethers";
import { checkpointOf, signCheckpoint } from "./checkpoint.mjs";
import { account, app, receipt, until, word } from "./common.mjs";
import { openBucket } from "./storage.mjs";

const INSERTED = ["event InsertedIntoTree(bytes32 messageId, uint32 index)"];
const MULTISIG = ["function validatorsAndThreshold(bytes message) view returns (address[], uint8)"];
const mailbox = new Contract(app.mailbox.target, ["function defaultIsm() view returns (address)"], app.provider);

/** Sorts the names of keys like the validators in the ISM, which requires signatures in that order. */
async function inOrder(names) {
    const [validators] = await new Contract(await mailbox.defaultIsm(), MULTISIG, app.provider).validatorsAndThreshold("0x");
    const position = (name) => validators.indexOf(account(name).address);
    return names.toSorted((left, right) => position(left) - position(right));
}

export const bucketOf = (folder) => openBucket({ bucket: "signatures", region: "us-east-1", folder });

/** Waits for a transfer's block, and returns its message and its index in the tree. */
export async function dispatched(from, { hash }) {
    const { logs, blockNumber } = await receipt(from, hash);
    const argsOf = (contract, name) => logs.map((log) => contract.interface.parseLog(log)).find((log) => log?.name === name).args;
    const { messageId, index } = argsOf(new Contract(from.addresses.merkleTreeHook, INSERTED), "InsertedIntoTree");
    return { message: argsOf(from.mailbox, "Dispatch").message, messageId, index, blockNumber };
}

export const published = (validator, from, { index }) => bucketOf(`${validator}-${from.name}`).read(`checkpoint_${index}_with_id.json`);

/** Encodes signed checkpoints for an aggregation of three modules. The others ignore their metadata, so all get the same. */
function metadataOf(signed) {
    const { merkle_tree_hook_address, root, index } = signed[0].value.checkpoint;
    const proof = concat([merkle_tree_hook_address, root, toBeHex(index, 4), ...signed.map((one) => one.serialized_signature)]);
    const range = solidityPacked(["uint32", "uint32"], [24, 24 + getBytes(proof).length]);
    return concat([range, range, range, proof]);
}

/** Waits for the signatures of the named validators, and returns the arguments of `process`. */
export async function delivery(signers, from, transfer) {
    const sent = await dispatched(from, transfer);
    const signature = (signer) => until(`the signature of ${signer}`, () => published(signer, from, sent));
    return [metadataOf(await Promise.all((await inOrder(signers)).map(signature))), sent.message];
}

/** Returns the arguments of `process` for a transfer that was never sent, signed with the named keys. */
export async function forge(signers, from, to, recipient, amount) {
    // The origin has used no nonce this high.
    const nonce = concat(["0xff", randomBytes(3)]);
    const message = solidityPacked(
        ["uint8", "bytes4", "uint32", "bytes32", "uint32", "bytes32", "bytes32", "uint256"],
        [3, nonce, from.domain, word(from.router.target), to.domain, word(to.router.target), word(recipient), amount],
    );
    const checkpoint = checkpointOf(from, hexlify(randomBytes(32)), 0, keccak256(message));
    return [metadataOf((await inOrder(signers)).map((signer) => signCheckpoint(account(signer), checkpoint))), message];
}
