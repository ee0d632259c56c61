# An Ethereum chain of three members on one machine, with a development DA server. docs/operate/install.md explains it.
#
#   docker compose up --wait
#
# The first start creates the key, the certificates and the homes; later ones resume the chain.
name: baton

x-baton: &baton
  image: ${BATON_IMAGE:-baton:0.7.0}
  # The image is in no public registry, and a pull would fetch a stranger's.
  pull_policy: never
  read_only: true
  security_opt: ["no-new-privileges:true"]

x-service: &service
  <<: *baton
  restart: unless-stopped
  cap_drop: [ALL]

x-member: &member
  <<: *service
  command: [start, --signer.passphrase_file, /var/lib/baton/passphrase]
  stop_grace_period: 30s
  depends_on:
    setup: { condition: service_completed_successfully }

services:
  da:
    <<: *service
    command: [da, --listen, "[::]:26658", --home, /var/lib/baton]
    volumes: ["da:/var/lib/baton"]
    healthcheck:
      # Podman 4.3 splits the arguments of CMD at spaces.
      test: [CMD-SHELL, "nc 127.0.0.1 26658 </dev/null"]
      interval: 2s

  setup:
    <<: *baton
    # New volumes belong to root.
    user: "0:0"
    volumes: ["plan:/var/lib/baton", "node1:/homes/node1", "node2:/homes/node2", "node3:/homes/node3"]
    working_dir: /var/lib/baton
    depends_on:
      da: { condition: service_healthy }
    healthcheck: { disable: true }
    environment:
      # OWNER gets all ether. Without it, the accounts of development tools do, whose keys are public.
      PLAN: |
        chain:
          id: my-chain
          eth_chain_id: 31337
          fund: ["${OWNER:-0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266}=1000000"]
        engine: evm
        da:
          address: http://da:26658
          namespace: my-chain
          block_time: 1s
        raft.heartbeat_timeout: 2s
        rpc.address: ":7331"
        hosts: { node1: node1, node2: node2, node3: node3 }
    entrypoint: [sh, -ec]
    command:
      - |
        # This runs once: new homes for a key that has signed blocks would start a second chain.
        [ ! -e complete ] || exit 0
        printf %s "$$PLAN" >cluster.yaml
        if grep -q 0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266 cluster.yaml; then
          sed -i 's/^chain:/&\n  fund_dev_accounts: true/' cluster.yaml
        fi
        baton cluster plan cluster.yaml
        for node in node1 node2 node3; do
          chown -R 0:0 /homes/$$node
          sh cluster/hosts/$$node/install.sh --new-chain --home /homes/$$node
          cp cluster/hosts/$$node/passphrase /homes/$$node
          chmod 700 /homes/$$node
          chown -R 10001:10001 /homes/$$node
        done
        touch complete
        sync

  node1:
    <<: *member
    volumes: ["node1:/var/lib/baton"]
    ports: ["127.0.0.1:8545:8545", "127.0.0.1:7331:7331"]
  node2:
    <<: *member
    volumes: ["node2:/var/lib/baton"]
    ports: ["127.0.0.1:8546:8545", "127.0.0.1:7332:7331"]
  node3:
    <<: *member
    volumes: ["node3:/var/lib/baton"]
    ports: ["127.0.0.1:8547:8545", "127.0.0.1:7333:7331"]

volumes: { da: {}, plan: {}, node1: {}, node2: {}, node3: {} }
