// Prints the deployed code of the wrapped coin, whose source file is the argument.
import { readFileSync } from "node:fs";
import solc from "solc";

const input = {
    language: "Solidity",
    sources: { "WrappedCoin.sol": { content: readFileSync(process.argv[2], "utf8") } },
    settings: {
        evmVersion: "cancun",
        optimizer: { enabled: true, runs: 200 },
        // Without the hash of the source, a change of a comment leaves the code as it is.
        metadata: { bytecodeHash: "none" },
        outputSelection: { "*": { WrappedCoin: ["evm.deployedBytecode.object"] } },
    },
};
const { errors, contracts } = JSON.parse(solc.compile(JSON.stringify(input)));
if (errors) throw new Error(errors.map((error) => error.formattedMessage).join("\n"));
console.log(contracts["WrappedCoin.sol"].WrappedCoin.evm.deployedBytecode.object);
