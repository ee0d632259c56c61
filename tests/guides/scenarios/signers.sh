# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# Keys in Vault, SoftHSM and the signer service, and certificates from Vault.
one_machine
signs() { # home
    launch 1 "$1"
    write 1 signed
    finish "${process[$1]}"
    rm -r "$1"
}
export VAULT_ADDR=http://127.0.0.1:8200 VAULT_TOKEN=test
vault server -dev -dev-root-token-id test >vault.log 2>&1 &
until_true vault kv put secret/ready a=b
block signers 'enable transit'
signs node1
block certificates 'vault auth enable'
[ -s secret-id ]
block signers softhsm2-util
signs node1

init 1 node1 --chain_id my-chain --signer.data_key_from 1
block signers 'baton keys add' cluster/chain node1 https://vault.example.com:8200 $VAULT_ADDR /run/secrets/ "$PWD/"
prints sequencer baton keys list --home node1

everywhere+=(signer.example 10.0.0.5)
baton tls ca --out ca
block signers 'baton tls node'
mkdir -p lib/baton{,-signer}/config
cp -a signer-tls lib/baton-signer/config/tls
baton tls node n1 --ca ca --out lib/baton/config/tls
serve signers --listen
until_true bash -c ': </dev/tcp/10.0.0.5/7340'
baton init --home lib/baton --chain_id my-chain --da.address "$DA" --signer.signer_type grpc --signer.grpc.address 10.0.0.5:7340 \
    --signer.grpc.ca_file config/tls/ca.pem --signer.grpc.cert_file config/tls/node.pem --signer.grpc.key_file config/tls/node.key
signs lib/baton
