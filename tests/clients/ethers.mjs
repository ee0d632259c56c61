// The main flow of a user with ethers: node ethers.mjs URL
import assert from "node:assert/strict";
import {
    Contract, ContractFactory, HDNodeWallet, JsonRpcProvider, NonceManager, Wallet, WebSocketProvider, parseEther,
} from "ethers";
import { box, phrase, run, until, webSocket } from "./common.mjs";

await run(async (url) => {
    // By default ethers reuses a nonce for 250 ms, and a transaction can be mined sooner.
    const provider = new JsonRpcProvider(url, undefined, { cacheTimeout: -1, pollingInterval: 200 });
    const socket = new WebSocketProvider(webSocket(url));
    const alice = HDNodeWallet.fromPhrase(phrase, "", "m/44'/60'/0'/0/1").connect(provider);
    const bob = Wallet.createRandom();

    // A transfer, and what the web socket says of it.
    const heads = [];
    await socket.on("block", (number) => heads.push(number));
    const sent = await alice.sendTransaction({ to: bob.address, value: parseEther("1") });
    const receipt = await sent.wait(1, 20_000);
    assert.equal(receipt.status, 1);
    assert.equal(await provider.getBalance(bob.address), parseEther("1"));
    assert.equal((await provider.getTransaction(sent.hash)).blockNumber, receipt.blockNumber);
    await until("new heads", () => heads.length > 0);

    // A contract: events, reverts, logs.
    const factory = new ContractFactory(box.abi, box.bytecode, new NonceManager(alice));
    const deployed = await factory.deploy();
    await deployed.waitForDeployment();
    const contract = new Contract(await deployed.getAddress(), box.abi, alice);
    const events = [];
    await new Contract(contract.target, box.abi, socket).on("Stored", (_, key) => events.push(key));
    const stored = await (await contract.store(7, 42)).wait(1, 20_000);
    assert.equal(await contract.values(7), 42n);
    assert.equal((await contract.queryFilter("Stored", stored.blockNumber))[0].args.key, 7n);
    await until("the event over the web socket", () => events.includes(7n));
    await assert.rejects(contract.store(1, 13), (error) => error.reason === "no thirteen");
    await assert.rejects(contract.store.staticCall(666, 1), (error) => error.revert.name === "Forbidden");

    // From Amsterdam on, a deployment's gas depends on its nonce, so a new account deploys twice.
    for (const _ of [1, 2]) {
        const copy = await factory.connect(bob.connect(provider)).deploy();
        assert.equal((await copy.deploymentTransaction().wait(1, 20_000)).status, 1);
    }

    // What the pool refuses, in words that ethers knows.
    const old = { to: bob.address, nonce: 0, gasLimit: 21_000 };
    await assert.rejects(alice.sendTransaction(old), { code: "NONCE_EXPIRED" });
    const rich = { to: bob.address, value: parseEther("1000000"), gasLimit: 21_000 };
    await assert.rejects(alice.sendTransaction(rich), { code: "INSUFFICIENT_FUNDS" });
    await socket.destroy();
    provider.destroy();
});
