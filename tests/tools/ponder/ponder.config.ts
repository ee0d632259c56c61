import { createConfig } from "ponder";
import box from "./contracts/Box.json";

export default createConfig({
    chains: { baton: { id: 31337, rpc: process.env.RPC_URLS.split(",") } },
    contracts: {
        Box: {
            chain: "baton",
            abi: box.abi,
            address: process.env.BOX,
            // Block 0 cannot be traced, as in geth.
            startBlock: 1,
            includeTransactionReceipts: true,
            includeCallTraces: true,
        },
    },
});
