// Finds the contracts that pause and limit a route on one chain.
import { Contract, ZeroAddress, isError } from "ethers";
import { reasonOf } from "./route.mjs";

const AGGREGATION = ["function modulesAndThreshold(bytes message) view returns (address[], uint8)"];
const PAUSABLE = ["function paused() view returns (bool)", "function pause()", "function unpause()"];
const RATE_LIMITED = [
    "function DURATION() view returns (uint256)",
    "function calculateCurrentLevel() view returns (uint256)",
    "function maxCapacity() view returns (uint256)",
    "function setRefillRate(uint256 capacity)",
];

/** Returns undefined if the contract lacks the function. A failed request remains an error. */
const probe = (call) =>
    call.catch((error) => {
        // ethers reports every failed call as an exception, also one that the node did not execute.
        const reverted = isError(error, "CALL_EXCEPTION") && /execution reverted/.test(reasonOf(error));
        if (!reverted) throw error;
    });

async function find(chain, description, addresses, abi, getter) {
    for (const address of addresses) {
        const contract = new Contract(address, abi, chain.provider);
        if ((await probe(contract[getter]())) !== undefined) return contract;
    }
    throw new Error(`the route has no ${description} on ${chain.name}`);
}

/** Returns the modules of the router's ISM, if each of them must accept every message. */
async function requiredModules({ router, provider }) {
    const ism = await router.interchainSecurityModule();
    if (ism === ZeroAddress) return [];
    const [modules, threshold] = (await probe(new Contract(ism, AGGREGATION, provider).modulesAndThreshold("0x"))) ?? [[], 0];
    return Number(threshold) === modules.length ? modules : [];
}

export const pausableIsm = async (chain) => find(chain, "required pausableIsm", await requiredModules(chain), PAUSABLE, "paused");
export const pausableHook = async (chain) => find(chain, "pausableHook", [await chain.mailbox.requiredHook()], PAUSABLE, "paused");
export const rateLimit = async (chain) =>
    find(chain, "required rateLimitedIsm", await requiredModules(chain), RATE_LIMITED, "maxCapacity");
