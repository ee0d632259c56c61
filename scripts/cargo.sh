#!/usr/bin/env bash
# Runs cargo with the cached RocksDB library (scripts/rocksdb.sh).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exports=$("$here/rocksdb.sh")
eval "$exports"
cd "$here/.."
exec cargo "$@"
