import { fileURLToPath } from "node:url";
import ignition from "@nomicfoundation/hardhat-ignition";

export default {
    plugins: [ignition],
    // The path keeps Hardhat from downloading a compiler.
    solidity: { version: "0.8.39", path: fileURLToPath(new URL("node_modules/solc/soljson.js", import.meta.url)) },
    networks: { baton: { type: "http", url: process.env.RPC_URL, accounts: { mnemonic: process.env.MNEMONIC } } },
    // A committed block is never replaced.
    ignition: { requiredConfirmations: 1 },
};
