#!/usr/bin/env bash
# Runs cargo with the cached RocksDB library (scripts/rocksdb.sh).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
case " $* " in
    *" --release "* | *" --profile release "* | " bench "*) exports=$("$here/rocksdb.sh") ;;
    *) exports=$("$here/rocksdb.sh" --quick) ;;
esac
eval "$exports"
cd "$here/.."
exec cargo "$@"
