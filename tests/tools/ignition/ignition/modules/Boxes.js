import { buildModule } from "@nomicfoundation/hardhat-ignition/modules";

// Copies a value from key to key. Each step reads the previous step's event and state, so a stale read stores zero.
export default buildModule("Boxes", (m) => {
    const box = m.contract("Box");
    let stored = m.call(box, "store", [1, 42], { id: "store1" });
    for (let key = 2; key <= Number(process.env.KEYS); key++) {
        const previous = m.readEventArgument(stored, "Stored", "key", { id: `key${key}` });
        const value = m.staticCall(box, "values", [previous], 0, { id: `value${key}` });
        stored = m.call(box, "store", [key, value], { id: `store${key}` });
    }
    return { box };
});
