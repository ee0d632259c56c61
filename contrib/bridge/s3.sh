#!/bin/sh
# Runs SeaweedFS as the S3 server of a trial, on the loopback ports from PORT to PORT + 7. Anyone can read it, and the
# account in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY can write. Its other ports need no password.
set -eu
[ $# = 2 ] || { echo "usage: sh s3.sh DIRECTORY PORT" >&2 && exit 64; }
directory=$1 port=$2
umask 077
mkdir -p "$directory"
cat >"$directory/accounts.json" <<JSON
{"identities": [
  {"name": "anonymous", "actions": ["Read"]},
  {"name": "writer", "actions": ["Admin", "Read", "Write"],
   "credentials": [{"accessKey": "$AWS_ACCESS_KEY_ID", "secretKey": "$AWS_SECRET_ACCESS_KEY"}]}
]}
JSON
exec weed server -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir="$directory" -master.telemetry=false \
    -master.volumeSizeLimitMB=32 -volume.max=40 -volume.minFreeSpace=0 \
    -s3 -s3.config="$directory/accounts.json" -s3.port.iceberg=0 \
    -s3.port="$port" -s3.port.grpc=$((port + 1)) -master.port=$((port + 2)) -master.port.grpc=$((port + 3)) \
    -volume.port=$((port + 4)) -volume.port.grpc=$((port + 5)) -filer.port=$((port + 6)) -filer.port.grpc=$((port + 7))
