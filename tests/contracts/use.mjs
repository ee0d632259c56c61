// Uses the four standard contracts on the chain at the URL on the command line.
import assert from "node:assert/strict";
import * as ethers from "ethers";

const provider = new ethers.JsonRpcProvider(process.argv[2], undefined, { cacheTimeout: -1, pollingInterval: 200 });
const phrase = "test test test test test test test test test test test junk";
const wallet = (index) => ethers.HDNodeWallet.fromPhrase(phrase, "", `m/44'/60'/0'/0/${index}`).connect(provider);
const [owner, spender] = [wallet(5), wallet(6)];
const mined = async (sent) => (await sent).wait(1, 60_000);

const coin = new ethers.Contract("0x4200000000000000000000000000000000000006", [
    "function name() view returns (string)",
    "function symbol() view returns (string)",
    "function totalSupply() view returns (uint256)",
    "function balanceOf(address) view returns (uint256)",
    "function deposit() payable",
    "function withdraw(uint256)",
    "function approve(address, uint256)",
], owner);
const permit2 = new ethers.Contract("0x000000000022D473030F116dDEE9F6B43aC78BA3", [
    "function permitTransferFrom(((address token, uint256 amount) permitted, uint256 nonce, uint256 deadline), (address, uint256), address, bytes)",
], spender);
const multicall = new ethers.Contract("0xcA11bde05977b3631167028862bE2a173976CA11", [
    "function aggregate((address, bytes)[]) view returns (uint256, bytes[])",
], provider);

await mined(coin.deposit({ value: 100 }));
await mined(coin.approve(permit2, ethers.MaxUint256));

// Permit2 accepts a signature for this chain once, and none for Ethereum.
const fields = (list) => list.split(",").map((field) => ({ type: field.split(" ")[0], name: field.split(" ")[1] }));
const types = {
    PermitTransferFrom: fields("TokenPermissions permitted,address spender,uint256 nonce,uint256 deadline"),
    TokenPermissions: fields("address token,uint256 amount"),
};
const permit = { permitted: { token: coin.target, amount: 30 }, spender: spender.address, nonce: 0, deadline: ethers.MaxUint256 };
async function spend(chainId) {
    const signature = await owner.signTypedData({ name: "Permit2", chainId, verifyingContract: permit2.target }, types, permit);
    await mined(permit2.permitTransferFrom(permit, [spender.address, 30], owner.address, signature));
}
const { chainId } = await provider.getNetwork();
await assert.rejects(spend(1), { data: ethers.id("InvalidSigner()").slice(0, 10) });
await spend(chainId);
await assert.rejects(spend(chainId), { data: ethers.id("InvalidNonce()").slice(0, 10) });
await mined(coin.connect(spender).withdraw(10));

const reads = [["name"], ["symbol"], ["totalSupply"], ["balanceOf", [owner.address]], ["balanceOf", [spender.address]]];
const [, answers] = await multicall.aggregate(reads.map((read) => [coin.target, coin.interface.encodeFunctionData(...read)]));
const values = reads.map(([name], index) => coin.interface.decodeFunctionResult(name, answers[index])[0]);
assert.deepEqual(values, ["Wrapped Ether", "WETH", 90n, 70n, 20n]);

// The init code returns one zero byte.
const [factory, init] = ["0x914d7Fec6aaC8cd542e72Bca78B30650d45643d7", "0x60015ff3"];
await mined(owner.sendTransaction({ to: factory, data: ethers.concat([ethers.ZeroHash, init]) }));
assert.equal(await provider.getCode(ethers.getCreate2Address(factory, ethers.ZeroHash, ethers.keccak256(init))), "0x00");
console.log("ok");
provider.destroy();
