// Hyperlane's Merkle tree of message ids, and the two statements that a validator signs.
import {
    Signature, ZeroHash, concat, getBytes, keccak256, solidityPackedKeccak256 as packedHash, toQuantity, zeroPadValue,
} from "ethers";

const DEPTH = 32;
const parent = (left, right) => keccak256(concat([left, right]));
const EMPTY_SUBTREES = [ZeroHash];
while (EMPTY_SUBTREES.length < DEPTH) EMPTY_SUBTREES.push(parent(EMPTY_SUBTREES.at(-1), EMPTY_SUBTREES.at(-1)));

/** A tree is its number of leaves, and the last complete left subtree of each level. */
export const EMPTY_TREE = { count: 0, branch: [] };

/** Returns the tree with one more leaf. */
export function insert({ count, branch }, leaf) {
    let node = leaf;
    let level = 0;
    for (; (count >>> level) & 1; level++) node = parent(branch[level], node);
    return { count: count + 1, branch: Object.assign([...branch], { [level]: node }) };
}

export function rootOf({ count, branch }) {
    let node = ZeroHash;
    for (let level = 0; level < DEPTH; level++) {
        node = (count >>> level) & 1 ? parent(branch[level], node) : parent(node, EMPTY_SUBTREES[level]);
    }
    return node;
}

const domainHash = (domain, contract, purpose) => packedHash(["uint32", "bytes32", "string"], [domain, contract, purpose]);

function sign(wallet, value, digest) {
    const { r, s, v, serialized } = Signature.from(wallet.signMessageSync(getBytes(digest)));
    return { value, signature: { r: toQuantity(r), s: toQuantity(s), v }, serialized_signature: serialized };
}

/** Returns the unsigned statement that a message is the leaf at this index of the tree with this root. */
export function checkpointOf(chain, root, index, messageId) {
    const hook = zeroPadValue(chain.addresses.merkleTreeHook, 32);
    return { checkpoint: { merkle_tree_hook_address: hook, mailbox_domain: chain.domain, root, index }, message_id: messageId };
}

export function signCheckpoint(wallet, value) {
    const { merkle_tree_hook_address, mailbox_domain, root, index } = value.checkpoint;
    const domain = domainHash(mailbox_domain, merkle_tree_hook_address, "HYPERLANE");
    return sign(wallet, value, packedHash(["bytes32", "bytes32", "uint32", "bytes32"], [domain, root, index, value.message_id]));
}

export function signAnnouncement(wallet, chain, location) {
    const value = {
        validator: wallet.address.toLowerCase(),
        mailbox_address: zeroPadValue(chain.addresses.mailbox, 32),
        mailbox_domain: chain.domain,
        storage_location: location,
    };
    const domain = domainHash(chain.domain, value.mailbox_address, "HYPERLANE_ANNOUNCEMENT");
    return sign(wallet, value, packedHash(["bytes32", "string"], [domain, location]));
}
