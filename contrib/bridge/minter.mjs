// The steps of docs/ethereum/bridge.md that Hyperlane's CLI does not cover.
import { writeFileSync } from "node:fs";
import { ContractFactory, Wallet, formatEther, zeroPadValue } from "ethers";
import { audit } from "./audit.mjs";
import { env, openChain, openRoute, precompile } from "./route.mjs";

const USAGE = `usage: node minter.mjs COMMAND ARGUMENT
  key FILE       writes a new private key, and prints its address
  deploy CHAIN   deploys NativeMinter, and prints its address
  connect ROUTE  enrolls the locking router in NativeMinter, and allows NativeMinter to mint
  audit ROUTE    prints the totals and the undelivered transfers; exits with 2 if collateral is missing
REGISTRY is the registry's directory. HYP_KEY is the private key for deploy and connect.`;

const RECEIPT_TIMEOUT_MS = 120_000;
const mined = async (sent) => (await sent).wait(1, RECEIPT_TIMEOUT_MS);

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

    async connect(id) {
        const { locking, minting } = openRoute(id);
        const owner = new Wallet(env("HYP_KEY"), minting.provider);
        const remote = zeroPadValue(locking.router.target, 32);
        await mined(minting.router.connect(owner).enrollRemoteRouter(locking.domain, remote));
        const allow = await precompile.addToAllowList.populateTransaction(minting.router.target);
        await mined(owner.sendTransaction(allow)).catch((error) => {
            const reason = error.info?.error?.message ?? error.shortMessage ?? error.message;
            throw new Error(`not added to the allow-list (${reason}): the mint admin must send ${allow.data} to ${allow.to}`);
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
};

const [command, ...args] = process.argv.slice(2);
if (!Object.hasOwn(commands, command) || args.length !== 1) {
    console.error(USAGE);
    process.exit(64);
}
try {
    await commands[command](args[0]);
} catch (error) {
    console.error(`minter ${command}: ${error.error?.message ?? error.shortMessage ?? error.message}`);
    process.exit(1);
}
