#!/usr/bin/env node
// Adapts npm's Solidity compiler to the two invocations that forge uses: --version and --standard-json.
const { readFileSync } = require("node:fs");
const solc = require("solc");

if (process.argv.includes("--version")) console.log(`Version: ${solc.version()}`);
else console.log(solc.compile(readFileSync(0, "utf8")));
