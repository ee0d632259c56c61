// A validator's two stores: a public folder in S3 for its signatures, and a local journal of what it has signed.
import { closeSync, existsSync, fsyncSync, linkSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { AwsClient } from "aws4fetch";
import { env } from "./route.mjs";

const REQUEST_TIMEOUT_MS = 10_000;
const MAX_OBJECT_BYTES = 50 * 1024;

/** Uses only the endpoint and the credentials in the environment. */
export function openBucket({ bucket, region, folder }) {
    const credentials = { accessKeyId: env("AWS_ACCESS_KEY_ID"), secretAccessKey: env("AWS_SECRET_ACCESS_KEY") };
    const client = new AwsClient({ ...credentials, region, service: "s3", retries: 0 });
    const base = new URL(`${bucket}/${folder}/`, env("AWS_ENDPOINT_URL_S3").replace(/\/?$/, "/"));
    const deadline = () => AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    return {
        location: `s3://${bucket}/${region}/${folder}`,

        /** Reads without credentials, like a relayer. Returns undefined for a missing object. */
        async read(name) {
            const reply = await fetch(new URL(name, base), { signal: deadline() });
            let body = Buffer.alloc(0);
            for await (const chunk of reply.body ?? []) {
                body = Buffer.concat([body, chunk]);
                if (body.length > MAX_OBJECT_BYTES) throw new Error(`${name} has over ${MAX_OBJECT_BYTES} bytes`);
            }
            if (reply.status === 404) return undefined;
            if (!reply.ok) throw new Error(`reading ${reply.url} failed with status ${reply.status}`);
            return JSON.parse(body);
        },

        async write(name, value) {
            const request = { method: "PUT", body: JSON.stringify(value, null, 2), headers: { "content-type": "application/json" } };
            const reply = await client.fetch(new URL(name, base), { ...request, signal: deadline() });
            await reply.body?.cancel();
            if (!reply.ok) throw new Error(`writing ${reply.url} failed with status ${reply.status}`);
        },
    };
}

/** Stores a value durably unless the name already has one, and returns the name's first value. */
export function recordOnce(directory, name, value) {
    const file = join(directory, name);
    if (!existsSync(file)) {
        mkdirSync(directory, { recursive: true });
        const draft = join(directory, `draft-${process.pid}`);
        // A draft that a crash has left may be linked to a record.
        rmSync(draft, { force: true });
        writeFileSync(draft, JSON.stringify(value), { flush: true });
        // Unlike a rename, a link fails if another process was first.
        linkSync(draft, file);
        rmSync(draft);
        const handle = openSync(directory);
        fsyncSync(handle);
        closeSync(handle);
    }
    return JSON.parse(readFileSync(file, "utf8"));
}
