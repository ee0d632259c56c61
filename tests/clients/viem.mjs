// The main flow of a user with viem: node viem.mjs URL
import assert from "node:assert/strict";
import {
    ContractFunctionRevertedError, InsufficientFundsError, NonceTooLowError, createPublicClient, createWalletClient,
    defineChain, http, parseEther, webSocket as overSocket,
} from "viem";
import { generatePrivateKey, mnemonicToAccount, privateKeyToAccount } from "viem/accounts";
import { box, phrase, run, until, webSocket } from "./common.mjs";

await run(async (url) => {
    const probe = createPublicClient({ transport: http(url) });
    const ether = { name: "Ether", symbol: "ETH", decimals: 18 };
    const chain = defineChain({
        id: await probe.getChainId(), name: "test", nativeCurrency: ether, rpcUrls: { default: { http: [url] } },
    });
    const reader = createPublicClient({ chain, transport: http(url, { batch: true }), pollingInterval: 200 });
    const socket = createPublicClient({ chain, transport: overSocket(webSocket(url)) });
    const account = mnemonicToAccount(phrase, { addressIndex: 3 });
    const other = privateKeyToAccount(generatePrivateKey());
    const alice = createWalletClient({ account, chain, transport: http(url) });
    const mined = (hash) => reader.waitForTransactionReceipt({ hash, timeout: 20_000 });
    const rejects = (promise, kind, check = () => true) =>
        assert.rejects(promise, (error) => check(error.walk((inner) => inner instanceof kind)) ?? false);

    // A transfer, and what the web socket says of it.
    const [heads, pending, errors] = [[], [], []];
    const stops = [
        socket.watchBlocks({ onBlock: (block) => heads.push(block.number) }),
        socket.watchPendingTransactions({
            onTransactions: (hashes) => pending.push(...hashes),
            onError: (error) => errors.push(error.message),
        }),
    ];
    await until("new heads", () => heads.length > 0);
    const sent = await alice.sendTransaction({ to: other.address, value: parseEther("1") });
    assert.equal((await mined(sent)).status, "success");
    assert.equal(await reader.getBalance(other), parseEther("1"));
    if (process.env.PRIVATE_POOL === "true") {
        await until("the refusal of the subscription", () => errors.join().includes("eth.private_pool"));
        assert.deepEqual(pending, []);
    } else {
        await until("the pending transaction over the web socket", () => pending.includes(sent));
    }

    // A contract: events, reverts, logs.
    const { contractAddress: address } = await mined(await alice.deployContract(box));
    const call = { address, abi: box.abi, account };
    const { request } = await reader.simulateContract({ ...call, functionName: "store", args: [7n, 42n] });
    const { blockNumber } = await mined(await alice.writeContract(request));
    assert.equal(await reader.readContract({ ...call, functionName: "values", args: [7n] }), 42n);
    const logs = await reader.getContractEvents({ ...call, eventName: "Stored", fromBlock: blockNumber });
    assert.equal(logs[0].args.key, 7n);
    const failing = (...args) => reader.simulateContract({ ...call, functionName: "store", args });
    await rejects(failing(1n, 13n), ContractFunctionRevertedError, (error) => error?.reason === "no thirteen");
    await rejects(failing(666n, 1n), ContractFunctionRevertedError, (error) => error?.data.errorName === "Forbidden");

    // From Amsterdam on, a deployment's gas depends on its nonce, so a new account deploys twice.
    const bob = createWalletClient({ account: other, chain, transport: http(url) });
    for (const _ of [1, 2]) assert.equal((await mined(await bob.deployContract(box))).status, "success");

    // What the pool refuses, in words that viem knows.
    const plain = { to: other.address, gas: 21_000n };
    await rejects(alice.sendTransaction({ ...plain, nonce: 0 }), NonceTooLowError, Boolean);
    await rejects(alice.sendTransaction({ ...plain, value: parseEther("1000000") }), InsufficientFundsError, Boolean);
    stops.forEach((stop) => stop());
});
