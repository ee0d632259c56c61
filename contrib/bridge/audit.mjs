// Compares a route's collateral with its minted coins, and finds undelivered transfers.
import { dataSlice, keccak256 } from "ethers";

const PAGE_BLOCKS = 10_000;
// A message has a header of 77 bytes, then the recipient and the amount with 32 bytes each.
const AMOUNT_OFFSET = 77 + 32;

async function* undelivered(from, to) {
    const filter = from.mailbox.filters.Dispatch(from.router.target, to.domain);
    for (let first = 0; first <= from.height; first += PAGE_BLOCKS) {
        const last = Math.min(first + PAGE_BLOCKS - 1, from.height);
        for (const { args, transactionHash } of await from.mailbox.queryFilter(filter, first, last)) {
            if (await to.mailbox.delivered(keccak256(args.message), { blockTag: to.height })) continue;
            const amount = BigInt(dataSlice(args.message, AMOUNT_OFFSET, AMOUNT_OFFSET + 32));
            yield { origin: from.name, transactionHash, amount };
        }
    }
}

/** Reads each chain at one height. A negative surplus means that minted coins lack collateral. */
export async function audit(route) {
    const pin = async (chain) => ({ ...chain, height: await chain.provider.getBlockNumber() });
    const [locking, minting] = await Promise.all([pin(route.locking), pin(route.minting)]);
    const locked = await locking.provider.getBalance(locking.router.target, locking.height);
    const minted = await minting.router.minted({ blockTag: minting.height });
    const transfers = [
        ...(await Array.fromAsync(undelivered(locking, minting))),
        ...(await Array.fromAsync(undelivered(minting, locking))),
    ];
    const inFlight = transfers.reduce((sum, transfer) => sum + transfer.amount, 0n);
    return { locked, minted, inFlight, surplus: locked - minted - inFlight, transfers };
}
