import { ponder } from "ponder:registry";
import { calls, events } from "ponder:schema";

/** Inserts a row, or counts its repeated delivery. */
const record = (db, table, row) =>
    db
        .insert(table)
        .values({ ...row, deliveries: 1 })
        .onConflictDoUpdate(({ deliveries }) => ({ deliveries: deliveries + 1 }));

ponder.on("Box:Stored", async ({ event, context }) => {
    const { abi, address } = context.contracts.Box;
    // Ponder reads the state at the event's block.
    const value = await context.client.readContract({ abi, address, functionName: "values", args: [event.args.key] });
    await record(context.db, events, {
        key: Number(event.args.key),
        value: Number(value),
        hash: event.transaction.hash,
        block: Number(event.block.number),
        gasUsed: Number(event.transactionReceipt.gasUsed),
    });
});

ponder.on("Box.store()", async ({ event, context }) => {
    await record(context.db, calls, { key: Number(event.args[0]), hash: event.transaction.hash });
});
