// The steps of docs/ethereum/bridge.md that Hyperlane's CLI does not cover.
import { readFileSync, writeFileSync } from "node:fs";
import { ContractFactory, Wallet, formatEther, getAddress, parseEther, zeroPadValue } from "ethers";
import { audit } from "./audit.mjs";
import { pausableHook, pausableIsm, rateLimit } from "./guards.mjs";
import { env, mined, openChain, openRoute, precompile, reasonOf } from "./route.mjs";

const USAGE = `usage: node minter.mjs COMMAND ARGUMENTS
  key FILE                 writes a new private key, and prints its address
  deploy CHAIN             deploys NativeMinter, and prints its address
  connect ROUTE [FILE]     gives NativeMinter the ISM in FILE, enrolls the locking router, and allows NativeMinter to mint
  audit ROUTE              prints the totals and the undelivered transfers; exits with 2 if collateral is missing
  pause ROUTE              stops deliveries and new transfers on both chains
  unpause ROUTE            allows them again
  limit ROUTE CHAIN COINS  sets the rate limit of deliveries on a chain
REGISTRY is the registry's directory. HYP_KEY is the private key for the commands that send transactions.`;

const ARGUMENT_COUNTS = { connect: [1, 2], limit: [3] };

/** Sends a call with HYP_KEY. A failure names the call, so that a multisig can make it. */
async function sendAsOwner(chain, method, ...args) {
    const call = await method.populateTransaction(...args);
    try {
        await mined(new Wallet(env("HYP_KEY"), chain.provider).sendTransaction(call));
    } catch (error) {
        throw new Error(`${reasonOf(error)}: the owner must send ${call.data} to ${call.to}`);
    }
}

/** Handles the chains in parallel, so that a stopped chain does not delay the other. Deliveries come first. */
async function setPaused(id, paused) {
    const setOn = async (chain) => {
        for (const [subject, find] of Object.entries({ deliveries: pausableIsm, "new transfers": pausableHook })) {
            try {
                const guard = await find(chain);
                if ((await guard.paused()) !== paused) await sendAsOwner(chain, paused ? guard.pause : guard.unpause);
                console.log(`${chain.name}: ${subject} are ${paused ? "paused" : "allowed"}`);
            } catch (error) {
                console.error(`${chain.name}: failed to ${paused ? "pause" : "allow"} ${subject}: ${reasonOf(error)}`);
                process.exitCode = 1;
            }
        }
    };
    await Promise.all(Object.values(openRoute(id)).map(setOn));
}

const commands = {
    key(file) {
        const wallet = Wallet.createRandom();
        writeFileSync(file, `${wallet.privateKey}\n`, { flag: "wx", mode: 0o600 });
        console.log(wallet.address);
    },

    async deploy(name) {
        const { provider, mailbox } = openChain(name);
        const owner = new Wallet(env("HYP_KEY"), provider);
        // The compiler takes seconds to load, and only this command needs it.
        const { compile } = await import("./compile.mjs");
        const router = await ContractFactory.fromSolidity(compile(), owner).deploy(mailbox.target);
        await mined(router.deploymentTransaction());
        console.log(router.target);
    },

    async connect(id, ismFile) {
        const { locking, minting } = openRoute(id);
        const owner = new Wallet(env("HYP_KEY"), minting.provider);
        // Once the remote router is enrolled, messages can mint. The ISM must therefore be set before.
        if (ismFile) {
            const { chain, address } = JSON.parse(readFileSync(ismFile, "utf8").trim());
            if (chain !== minting.name) throw new Error(`${ismFile} must come from \`hyperlane ism deploy --chain ${minting.name}\``);
            await sendAsOwner(minting, minting.router.setInterchainSecurityModule, getAddress(address));
        }
        const remote = zeroPadValue(locking.router.target, 32);
        await mined(minting.router.connect(owner).enrollRemoteRouter(locking.domain, remote));
        const allow = await precompile.addToAllowList.populateTransaction(minting.router.target);
        await mined(owner.sendTransaction(allow)).catch((error) => {
            throw new Error(`not added to the allow-list (${reasonOf(error)}): the mint admin must send ${allow.data} to ${allow.to}`);
        });
    },

    async audit(id) {
        const { locked, minted, inFlight, surplus, transfers } = await audit(openRoute(id));
        for (const [name, wei] of Object.entries({ locked, minted, "in flight": inFlight, surplus })) {
            console.log(name.padEnd(11), formatEther(wei));
        }
        for (const { origin, transactionHash, amount } of transfers) {
            console.log("undelivered", origin, transactionHash, formatEther(amount));
        }
        if (surplus < 0n) process.exitCode = 2;
    },

    pause: (id) => setPaused(id, true),
    unpause: (id) => setPaused(id, false),

    async limit(id, name, coins) {
        const chain = Object.values(openRoute(id)).find((end) => end.name === name);
        if (!chain) throw new Error(`route ${id} has no chain ${name}`);
        if (!/^\d+(\.\d{1,18})?$/.test(coins)) throw new Error(`${coins} is not a number of coins, such as 250 or 0.5`);
        const limit = await rateLimit(chain);
        // The contract stores whole wei per second, and would round down.
        const seconds = await limit.DURATION();
        const perSecond = (parseEther(coins) + seconds - 1n) / seconds;
        await sendAsOwner(chain, limit.setRefillRate, perSecond * seconds);
        console.log(`${name}: ${formatEther(await limit.calculateCurrentLevel())} of ${formatEther(await limit.maxCapacity())} available`);
    },
};

const [command, ...args] = process.argv.slice(2);
if (!Object.hasOwn(commands, command) || !(ARGUMENT_COUNTS[command] ?? [1]).includes(args.length)) {
    console.error(USAGE);
    process.exit(64);
}
try {
    await commands[command](...args);
} catch (error) {
    console.error(`minter ${command}: ${reasonOf(error)}`);
    process.exit(1);
}
