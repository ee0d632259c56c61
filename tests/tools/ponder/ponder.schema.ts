import { onchainTable } from "ponder";

export const events = onchainTable("events", (t) => ({
    key: t.integer().primaryKey(),
    value: t.integer(),
    hash: t.hex(),
    block: t.integer(),
    gasUsed: t.integer(),
    deliveries: t.integer(),
}));

export const calls = onchainTable("calls", (t) => ({
    key: t.integer().primaryKey(),
    hash: t.hex(),
    deliveries: t.integer(),
}));
