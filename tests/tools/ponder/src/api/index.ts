import { db } from "ponder:api";
import { calls, events } from "ponder:schema";
import { Hono } from "hono";

export default new Hono()
    .get("/events", async (c) => c.json(await db.select().from(events).orderBy(events.key)))
    .get("/calls", async (c) => c.json(await db.select().from(calls).orderBy(calls.key)));
