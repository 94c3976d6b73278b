apiVersion: v2
name: pika
description: A Pika cluster and its tables, run by the Pika operator
type: application
version: 0.9.0
# Only the image of `helm test` follows this. The cluster's version is cluster.spec.version.
appVersion: 0.9.0
kubeVersion: ">=1.31.0-0"
keywords: [pika, redis, database]
annotations:
  artifacthub.io/license: Apache-2.0
