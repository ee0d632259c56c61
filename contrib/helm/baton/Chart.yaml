apiVersion: v2
name: baton
description: A highly available sequencer for Ethereum chains, rollups and app-chains
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.28.0-0"
keywords: [sequencer, rollup, ethereum, raft]
annotations:
  licenses: Apache-2.0
