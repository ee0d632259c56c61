// Compiles NativeMinter.sol against the sources in @hyperlane-xyz/core.
import { readFileSync } from "node:fs";
import solc from "solc";

const CORE = "node_modules/@hyperlane-xyz/core/";
const REMAPPINGS = [
    `@hyperlane-xyz/core/=${CORE}`,
    ...["contracts", "contracts-upgradeable"].map(
        (name) => `@openzeppelin/${name}/=${CORE}dependencies/@openzeppelin-${name}-4.9.3/contracts/`,
    ),
];

const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");

export function compile() {
    const file = "NativeMinter.sol";
    const input = {
        language: "Solidity",
        sources: { [file]: { content: read(file) } },
        settings: {
            remappings: REMAPPINGS,
            evmVersion: "cancun",
            optimizer: { enabled: true },
            outputSelection: { [file]: { NativeMinter: ["abi", "evm.bytecode.object"] } },
        },
    };
    const output = JSON.parse(solc.compile(JSON.stringify(input), { import: (path) => ({ contents: read(path) }) }));
    const errors = (output.errors ?? []).filter((error) => error.severity === "error");
    if (errors.length > 0) throw new Error(errors.map((error) => error.formattedMessage).join("\n"));
    return output.contracts[file].NativeMinter;
}
