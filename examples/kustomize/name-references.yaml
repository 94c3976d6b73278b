# The fields of PikaClusters and PikaTables that name other objects. kustomize knows such fields only for built-in kinds.
nameReference:
  - group: pika.io
    kind: PikaCluster
    fieldSpecs:
      - {group: pika.io, kind: PikaTable, path: spec/clusterRef/name}
  - version: v1
    kind: Secret
    fieldSpecs:
      - {group: pika.io, kind: PikaTable, path: spec/passwordSecretRef/name}
      - {group: pika.io, kind: PikaCluster, path: spec/auth/adminSecretRef/name}
      - {group: pika.io, kind: PikaCluster, path: spec/tls/secretRef/name}
      - {group: pika.io, kind: PikaCluster, path: spec/etcd/external/tlsSecretRef/name}
      - {group: pika.io, kind: PikaCluster, path: spec/etcd/external/authSecretRef/name}
      - {group: pika.io, kind: PikaCluster, path: spec/nodes/podTemplate/imagePullSecrets/name}
      - {group: pika.io, kind: PikaCluster, path: spec/manager/podTemplate/imagePullSecrets/name}
      - {group: pika.io, kind: PikaCluster, path: spec/etcd/managed/podTemplate/imagePullSecrets/name}
