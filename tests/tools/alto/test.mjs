// alto estimates and bundles ERC-4337 user operations, one of them during a failover.
import assert from "node:assert/strict";
import { createWalletClient, encodeFunctionData, http, parseEther, publicActions, toHex } from "viem";
import { formatUserOperationRequest, getUserOperationHash } from "viem/account-abstraction";
import { mnemonicToAccount } from "viem/accounts";
import { isHealthy, phrase, readJson, rpc, run, start, toolPort } from "../common.mjs";

const bundler = `http://127.0.0.1:${toolPort}`;
const [owner, executor, utility] = [0, 1, 2].map((addressIndex) => mnemonicToAccount(phrase, { addressIndex }));
const privateKey = (account) => toHex(account.getHdKey().privateKey);
const artifact = (name) => readJson(`node_modules/@account-abstraction/contracts/artifacts/${name}.json`);
const encode = ({ abi }, functionName, ...args) => encodeFunctionData({ abi, functionName, args });

await run(async (cluster) => {
    const transport = http(cluster.url);
    const client = createWalletClient({ account: owner, transport, pollingInterval: 250 }).extend(publicActions);
    const mined = (hash) => client.waitForTransactionReceipt({ hash });
    const read = (contract, functionName, ...args) => client.readContract({ ...contract, functionName, args });
    async function deploy({ abi, bytecode }, ...args) {
        const { contractAddress } = await mined(await client.deployContract({ abi, bytecode, args }));
        return { abi, address: contractAddress };
    }

    const entryPoint = await deploy(artifact("EntryPoint"));
    const factory = await deploy(artifact("SimpleAccountFactory"), entryPoint.address);
    const box = await deploy(readJson("contracts/Box.json"));
    const sender = await read(factory, "getAddress", owner.address, 0n);
    await mined(await client.sendTransaction({ to: sender, value: parseEther("1") }));

    // alto has no setting for its address, and listens on all interfaces.
    const alto = start("alto", "node_modules/.bin/alto", [
        ...["--rpc-url", cluster.url, "--entrypoints", entryPoint.address, "--port", toolPort, "--block-time", 500],
        ...["--executor-private-keys", privateKey(executor), "--utility-private-key", privateKey(utility)],
        // Safe mode needs a JavaScript tracer.
        ...["--safe-mode", false, "--json"],
    ]);
    await alto.until("alto's server", () => isHealthy(`${bundler}/health`));
    const request = (method, operation) => rpc(bundler, method, formatUserOperationRequest(operation), entryPoint.address);

    /** Estimates, signs and sends an operation that stores a value. The first one also creates the account. */
    async function send(key, value, signer = owner) {
        const nonce = await read(entryPoint, "getNonce", sender, 0n);
        const { fast } = await rpc(bundler, "pimlico_getUserOperationGasPrice");
        const userOperation = {
            sender,
            nonce,
            ...(nonce === 0n && { factory: factory.address, factoryData: encode(factory, "createAccount", owner.address, 0n) }),
            callData: encode(artifact("SimpleAccount"), "execute", box.address, 0n, encode(box, "store", key, value)),
            maxFeePerGas: BigInt(fast.maxFeePerGas),
            maxPriorityFeePerGas: BigInt(fast.maxPriorityFeePerGas),
            signature: await signer.signMessage({ message: "placeholder for the estimate" }),
        };
        const gas = await request("eth_estimateUserOperationGas", userOperation);
        for (const name of ["callGasLimit", "verificationGasLimit", "preVerificationGas"]) userOperation[name] = BigInt(gas[name]);
        const domain = { chainId: 31337, entryPointAddress: entryPoint.address, entryPointVersion: "0.7" };
        userOperation.signature = await signer.signMessage({ message: { raw: getUserOperationHash({ ...domain, userOperation }) } });
        return request("eth_sendUserOperation", userOperation);
    }

    const hashes = [];
    for (const key of [1n, 2n, 3n]) {
        const hash = await send(key, key + 100n);
        if (key === 2n) await cluster.killLeader();
        const { success, receipt } = await alto.until("a receipt", () => rpc(bundler, "eth_getUserOperationReceipt", hash));
        assert.equal(success, true);
        assert.equal(await read(box, "values", key), key + 100n);
        console.log(`operation ${key} is in block ${Number(receipt.blockNumber)}`);
        hashes.push(hash);
    }

    await assert.rejects(send(4n, 13n), new RegExp(`no thirteen|${toHex("no thirteen").slice(2)}`));
    await assert.rejects(send(4n, 104n, utility), /AA24|Invalid UserOp\w* signature/);
    const events = await client.getContractEvents({ ...entryPoint, eventName: "UserOperationEvent", fromBlock: 0n });
    assert.deepEqual(events.map(({ args }) => args.userOpHash), hashes);
});
