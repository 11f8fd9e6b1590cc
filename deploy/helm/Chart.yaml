apiVersion: v2
name: baton
description: Baton's nodes and relays, with NetworkPolicies and backups
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"
