// Preloaded into every Node.js process of the test. Records the host of each TCP connection in the file `hosts`,
// and refuses all hosts except loopback.
import { appendFileSync } from "node:fs";
import { Socket } from "node:net";

const recorded = new Set();
const connect = Socket.prototype.connect;

Socket.prototype.connect = function (...args) {
    // net.connect passes its arguments as one array.
    const [first, second] = args.flat();
    const host = typeof first === "object" ? first.host : second;
    if (!recorded.has(host)) appendFileSync(new URL("hosts", import.meta.url), `${host}\n`);
    recorded.add(host);
    if (host !== "127.0.0.1") throw new Error(`the test allows no connection to ${host}`);
    return connect.apply(this, args);
};
