apiVersion: v2
name: control-plane
description: The governance layer for agentic execution, with its broker
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
