// The checks of scripts/bridge.sh. The argument names one check.
import assert from "node:assert/strict";
import { concat, formatEther, hexlify, parseEther, parseUnits, randomBytes, toBeHex } from "ethers";
import { audit } from "./audit.mjs";
import {
    MEMBERS, NODES, ROUTE, account, allPaid, app, baton, countPaid, hub, killLeader, leaderOf, minter,
    recordedTransfers, refused, routeAt, send, succeeds, until, word,
} from "./common.mjs";
import { rateLimit } from "./guards.mjs";
import { precompile } from "./route.mjs";
import { delivery, forge } from "./signatures.mjs";
import { checks as validatorChecks } from "./validators.mjs";

// Amounts in the guide.
const GENESIS_SUPPLY = parseEther("6");
const BRIDGED_BY_GUIDE = parseEther("60");
const MIN_BASE_FEE = parseUnits("4.5", "gwei");

const DIRECTIONS = [[hub, app], [app, hub]];

const sum = (values) => values.reduce((total, value) => total + BigInt(value), 0n);

const checks = {
    ...validatorChecks,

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

    // The relayer is stopped, and the last two transfers are in flight.
    async a_pause_stops_transfers_and_deliveries() {
        const denied = minter("relayer", "pause", ROUTE);
        assert.equal(denied.status, 1);
        assert.equal(denied.stderr.match(/not the owner: the owner must send 0x8456cb59 to 0x/g)?.length, 4, denied.stderr);

        assert.equal(minter("guardian", "pause", ROUTE).status, 0);
        const deliveries = [];
        for (const [from, to] of DIRECTIONS) {
            const signed = await delivery(["v2", "v3"], from, recordedTransfers().findLast((transfer) => transfer.to === to.name));
            await refused(to, "relayer", /Pausable: paused/, to.mailbox.process, ...signed);
            const recipient = word(account("alice").address);
            await refused(from, "alice", /Pausable: paused/, from.router.transferRemote, to.domain, recipient, 1, { value: 1 });
            deliveries.push(() => to.mailbox.process.staticCall(...signed));
        }
        assert.equal(minter("guardian", "unpause", ROUTE).status, 0);
        for (const simulate of deliveries) await simulate();
    },

    async invalid_calls_are_refused() {
        const { router, mailbox } = app;
        const alice = account("alice").address;
        await refused(app, "alice", /precompile failed/, precompile.mint, alice, 1);
        await refused(app, "alice", /precompile failed/, precompile.addToAllowList, alice);
        await refused(app, "relayer", /precompile failed/, precompile.burn, alice, 1);

        const [{ args: { message: delivered } }] = await hub.mailbox.queryFilter("Dispatch");
        const forged = (...signers) => forge(signers, hub, app, alice, 1);
        const body = concat([word(alice), toBeHex(1, 32)]);
        await refused(app, "alice", /sender not mailbox/, router.handle, hub.domain, word(hub.router.target), body);
        await refused(app, "relayer", /!threshold/, mailbox.process, ...(await forged("v1", "relayer")));
        // This metadata leaves out all three modules.
        await refused(app, "relayer", /!threshold/, mailbox.process, toBeHex(0, 24), (await forged("v1"))[1]);
        await refused(app, "relayer", /already delivered/, mailbox.process, "0x", delivered);

        const withdrawal = (amount, value) => [router.transferRemote, hub.domain, word(alice), amount, { value }];
        await refused(app, "alice", /value below amount/, ...withdrawal(2, 1));

        const admin = precompile.connect(account("owner", app));
        const excess = (await router.minted()) + 1n;
        await succeeds(app, admin.mint(alice, excess));
        await refused(app, "alice", /above bridged supply/, ...withdrawal(excess, excess));
        await succeeds(app, admin.burn(alice, excess));

        await succeeds(app, admin.removeFromAllowList(router.target));
        await refused(app, "alice", /not on the allow-list/, ...withdrawal(1, 1));
        await refused(app, "relayer", /not on the allow-list/, mailbox.process, ...(await forged("v1", "v2")));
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
            const holders = ["owner", "relayer", "alice", "treasury", "guardian", "v1", "v2", "v3"].map((name) => account(name).address);
            const balances = await Promise.all(holders.map((holder) => provider.getBalance(holder)));
            assert.equal(sum(balances) + total(deposits), GENESIS_SUPPLY + minted);
            assert.equal(await provider.getBalance(router.target), 0n);
        }
        console.log(`${deposits.length + 1} in, ${withdrawals.length + 1} out, ${formatEther(minted)} locked and minted`);
    },

    // A thief has the keys of two validators.
    async the_rate_limit_bounds_a_theft() {
        const coin = parseEther("1");
        let stolen = 0n;
        for (const [from, to] of DIRECTIONS) {
            const thief = hexlify(randomBytes(20));
            const theft = (amount) => forge(["v1", "v3"], from, to, thief, amount);
            const available = await (await rateLimit(to)).calculateCurrentLevel();
            assert(available > 0n && available < parseEther({ app: "250", hub: "60" }[to.name]));
            await refused(to, "relayer", /RateLimitExceeded/, to.mailbox.process, ...(await theft(available + coin)));
            await succeeds(to, to.mailbox.connect(account("relayer", to)).process(...(await theft(available))));
            await refused(to, "relayer", /RateLimitExceeded/, to.mailbox.process, ...(await theft(coin)));
            assert.equal(await to.provider.getBalance(thief), available);
            console.log(`${formatEther(available)} stolen on ${to.name}`);
            stolen += available;
        }
        assert((await hub.provider.getBalance(hub.router.target)) > coin, "the collateral bounded the theft");
        const { status, stdout, stderr } = minter("alice", "audit", ROUTE);
        assert.equal(status, 2, stderr);
        assert(stdout.includes(`surplus     -${formatEther(stolen)}\n`), stdout);
    },

    // The theft has used up the limit on `hub`.
    async a_transfer_above_the_limit_waits() {
        const [withdrawal] = await send(app, hub, 1);
        await refused(hub, "relayer", /RateLimitExceeded/, hub.mailbox.process, ...(await delivery(["v1", "v2"], app, withdrawal)));
        assert.match(minter("guardian", "limit", ROUTE, "hub", "1000000").stderr, /not the owner/);
        assert.equal(minter("owner", "limit", ROUTE, "hub", "1000000").status, 0);
        assert((await (await rateLimit(hub)).maxCapacity()) >= parseEther("1000000"), "a transfer of the whole limit can pass");
    },
};

await checks[process.argv[2]]();
