// The checks of scripts/bridge.sh, in the order in which it runs them. The argument names one check.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { concat, dataSlice, formatEther, parseEther, parseUnits, toBeHex } from "ethers";
import { audit } from "./audit.mjs";
import {
    MEMBERS, NODES, ROUTE, account, allPaid, app, baton, countPaid, hub, killLeader, leaderOf, receipt,
    recordedTransfers, routeAt, send, succeeds, until, word,
} from "./common.mjs";
import { precompile } from "./route.mjs";

// Amounts in the guide.
const GENESIS_SUPPLY = parseEther("2");
const BRIDGED_BY_GUIDE = parseEther("60");
const MIN_BASE_FEE = parseUnits("4.5", "gwei");

const sum = (values) => values.reduce((total, value) => total + BigInt(value), 0n);

/** Returns the guide's deposit, and a copy with a nonce that the hub has not used. */
async function messages() {
    const [{ args }] = await hub.mailbox.queryFilter("Dispatch");
    const forged = concat([dataSlice(args.message, 0, 1), "0xffffffff", dataSlice(args.message, 5)]);
    return { delivered: args.message, forged };
}

/** Asserts that a call fails with this reason in a simulation, and that it also fails in a block. */
async function refused(sender, reason, method, ...args) {
    const wallet = account(sender, app);
    const tx = await method.populateTransaction(...args);
    await assert.rejects(wallet.call(tx), (error) => reason.test(error.info?.error?.message));
    const { hash } = await wallet.sendTransaction({ ...tx, gasLimit: 500_000 });
    assert.equal((await receipt(app, hash)).status, 0, `${method.name} by ${sender}`);
}

const checks = {
    async deliveries_continue_after_a_kill() {
        const deposits = await send(hub, app, 12);
        await until("the first delivery", () => countPaid(deposits));
        const withdrawals = await send(app, hub, 3);
        await killLeader();
        const inFlight = deposits.length - (await countPaid(deposits));
        assert(inFlight > 0, "the failover ended after the last delivery");
        console.log(`${inFlight} of ${deposits.length} deposits were in flight`);
        await allPaid([...deposits, ...withdrawals]);
    },

    // The pause keeps the transactions in the queue until their leader is dead.
    async accepted_transfers_survive_a_kill() {
        baton("pause", await leaderOf(MEMBERS));
        const deposits = await send(hub, app, 3);
        const relayer = account("relayer").address;
        const { provider } = routeAt("app1").minting;
        const delivery = await until("a pending delivery", async () => {
            const { pending } = await provider.send("txpool_contentFrom", [relayer]);
            return Object.values(pending)[0];
        });
        const withdrawals = await send(app, hub, 3);
        const accepted = [delivery, ...withdrawals];
        const successor = await killLeader();
        for (const { hash } of accepted) assert.equal(await app.provider.getTransactionReceipt(hash), null);
        baton("resume", successor);
        for (const tx of accepted) await succeeds(app, tx);
        await allPaid([...deposits, ...withdrawals]);
    },

    async audit_lists_missed_transfers() {
        const [deposit] = await send(hub, app, 1);
        const [withdrawal] = await send(app, hub, 1);
        await succeeds(hub, deposit);
        await succeeds(app, withdrawal);
        const { transfers, inFlight, surplus } = await audit(routeAt("app1"));
        assert.deepEqual(transfers.map((transfer) => transfer.transactionHash), [deposit.hash, withdrawal.hash]);
        assert.equal(inFlight, sum([deposit.amount, withdrawal.amount]));
        assert.equal(surplus, 0n);
    },

    async invalid_calls_are_refused() {
        const { router, mailbox } = app;
        const alice = account("alice").address;
        await refused("alice", /precompile failed/, precompile.mint, alice, 1);
        await refused("alice", /precompile failed/, precompile.addToAllowList, alice);
        await refused("relayer", /precompile failed/, precompile.burn, alice, 1);

        const { delivered, forged } = await messages();
        const body = concat([word(alice), toBeHex(1, 32)]);
        await refused("alice", /sender not mailbox/, router.handle, hub.domain, word(hub.router.target), body);
        await refused("alice", /ISM verification failed/, mailbox.process, "0x", forged);
        await refused("relayer", /already delivered/, mailbox.process, "0x", delivered);

        const withdrawal = (amount, value) => [router.transferRemote, hub.domain, word(alice), amount, { value }];
        await refused("alice", /value below amount/, ...withdrawal(2, 1));

        const admin = precompile.connect(account("owner", app));
        const excess = (await router.minted()) + 1n;
        await succeeds(app, admin.mint(alice, excess));
        await refused("alice", /above bridged supply/, ...withdrawal(excess, excess));
        await succeeds(app, admin.burn(alice, excess));

        await succeeds(app, admin.removeFromAllowList(router.target));
        await refused("alice", /not on the allow-list/, ...withdrawal(1, 1));
        await refused("relayer", /not on the allow-list/, mailbox.process, "0x", forged);
        await succeeds(app, admin.addToAllowList(router.target));
    },

    async every_transfer_is_paid_once() {
        const { app: deposits, hub: withdrawals } = Object.groupBy(recordedTransfers(), ({ to }) => to);
        const total = (transfers) => sum(transfers.map(({ amount }) => amount));
        const minted = BRIDGED_BY_GUIDE + total(deposits) - total(withdrawals);
        const paidOnce = async ({ provider, router }, transfers) => {
            for (const { recipient, amount } of transfers) assert.equal(await provider.getBalance(recipient), BigInt(amount));
            // The guide sends one more transfer in each direction.
            assert.equal((await router.queryFilter("ReceivedTransferRemote")).length, transfers.length + 1);
        };
        await paidOnce(hub, withdrawals);

        const tip = await app.provider.getBlock("latest");
        assert.equal(tip.baseFeePerGas, MIN_BASE_FEE);
        for (const node of NODES) {
            const route = routeAt(node);
            const { provider, router } = route.minting;
            assert.equal((await until(`${node} to catch up`, () => provider.getBlock(tip.number))).hash, tip.hash);
            await paidOnce(route.minting, deposits);
            assert.deepEqual(await audit(route), { locked: minted, minted, inFlight: 0n, surplus: 0n, transfers: [] });

            // The treasury receives all fees, so only the router changes the supply.
            const holders = ["owner", "relayer", "alice", "treasury"].map((name) => account(name).address);
            const balances = await Promise.all(holders.map((holder) => provider.getBalance(holder)));
            assert.equal(sum(balances) + total(deposits), GENESIS_SUPPLY + minted);
            assert.equal(await provider.getBalance(router.target), 0n);
        }
        console.log(`${deposits.length + 1} in, ${withdrawals.length + 1} out, ${formatEther(minted)} locked and minted`);
    },

    async audit_detects_a_dishonest_relayer() {
        const { forged } = await messages();
        const tx = await app.mailbox.connect(account("relayer", app)).process("0x", forged);
        await succeeds(app, tx);
        const { status, stdout, stderr } = spawnSync("node", ["bridge/minter.mjs", "audit", ROUTE], { encoding: "utf8" });
        assert.equal(status, 2, stderr);
        assert.match(stdout, /^surplus +-100\.0$/m);
    },
};

await checks[process.argv[2]]();
