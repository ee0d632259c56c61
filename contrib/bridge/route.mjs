// Reads chains and routes from the Hyperlane registry in the directory $REGISTRY, and connects to their contracts.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Contract, FetchRequest, JsonRpcProvider } from "ethers";
import { parse } from "yaml";

const MAILBOX = [
    "event Dispatch(address indexed sender, uint32 indexed destination, bytes32 indexed recipient, bytes message)",
    "function delivered(bytes32 id) view returns (bool)",
    "function process(bytes metadata, bytes message)",
    "function requiredHook() view returns (address)",
];
const ROUTER = [
    "event ReceivedTransferRemote(uint32 indexed origin, bytes32 indexed recipient, uint256 amount)",
    "function enrollRemoteRouter(uint32 domain, bytes32 router)",
    "function handle(uint32 origin, bytes32 sender, bytes body)",
    "function interchainSecurityModule() view returns (address)",
    "function minted() view returns (uint256)",
    "function setInterchainSecurityModule(address ism)",
    "function transferRemote(uint32 destination, bytes32 recipient, uint256 amount) payable returns (bytes32)",
];

export const precompile = new Contract("0x000000000000000000000000000000000000F100", [
    "function addToAllowList(address account)",
    "function removeFromAllowList(address account)",
    "function mint(address to, uint256 amount)",
    "function burn(address from, uint256 amount)",
]);

const REQUEST_TIMEOUT_MS = 60_000;
const RECEIPT_TIMEOUT_MS = 120_000;

export const mined = async (sent) => (await sent).wait(1, RECEIPT_TIMEOUT_MS);

/** Prefers the node's own message to the summary by ethers. */
export const reasonOf = (error) =>
    error.info?.error?.message ?? error.error?.message ?? error.shortMessage ?? error.cause?.message ?? error.message;

export function env(name) {
    if (!process.env[name]) throw new Error(`${name} is not set`);
    return process.env[name];
}

// The failsafe schema keeps unquoted addresses as strings.
const read = (path) => parse(readFileSync(join(env("REGISTRY"), path), "utf8"), { schema: "failsafe" });

/** Connects to a chain, by default at the registry's URL. */
export function openChain(name, url) {
    const { chainId, domainId, rpcUrls } = read(`chains/${name}/metadata.yaml`);
    // With ethers' cache, consecutive transactions can get the same nonce.
    const options = { staticNetwork: true, cacheTimeout: -1, pollingInterval: 500 };
    const request = new FetchRequest(url ?? rpcUrls[0].http);
    request.timeout = REQUEST_TIMEOUT_MS;
    const provider = new JsonRpcProvider(request, Number(chainId), options);
    const addresses = read(`chains/${name}/addresses.yaml`);
    const mailbox = new Contract(addresses.mailbox, MAILBOX, provider);
    return { name, chainId: Number(chainId), domain: Number(domainId), provider, addresses, mailbox };
}

/** Connects to both ends of a route. The minting chain is the one with a `foreignDeployment`. */
export function openRoute(id, mintingUrl) {
    const { tokens } = read(`deployments/warp_routes/${id}-config.yaml`);
    const deployment = read(`deployments/warp_routes/${id}-deploy.yaml`);
    const minting = tokens.find((token) => deployment[token.chainName].foreignDeployment);
    const locking = tokens.find((token) => !deployment[token.chainName].foreignDeployment);
    if (tokens.length !== 2 || !minting || !locking) {
        throw new Error(`route ${id} must have two chains, one of them with a foreignDeployment`);
    }
    if (tokens.some((token) => token.standard !== "EvmHypNative" || token.decimals !== "18")) {
        throw new Error(`route ${id} must join native coins with 18 decimals`);
    }
    const open = (token, url) => {
        const chain = openChain(token.chainName, url);
        return { ...chain, router: new Contract(token.addressOrDenom, ROUTER, chain.provider) };
    };
    return { locking: open(locking), minting: open(minting, mintingUrl) };
}
