apiVersion: v2
name: pika-operator
description: Runs Pika clusters on Kubernetes from PikaCluster and PikaTable resources
type: application
version: 0.9.0
appVersion: 0.9.0
# spec.selectableFields of the definitions, which are on by default from there on.
kubeVersion: ">=1.31.0-0"
keywords: [pika, redis, database, operator]
annotations:
  artifacthub.io/license: Apache-2.0
