# The fields of PikaClusters, PikaTables and PikaBackups that name other objects. kustomize knows such fields only for built-in kinds.
nameReference:
  - group: pika.io
    kind: PikaCluster
    fieldSpecs:
      - {group: pika.io, kind: PikaTable, path: spec/clusterRef/name}
      - {group: pika.io, kind: PikaBackup, path: spec/clusterRef/name}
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
      - {group: pika.io, kind: PikaCluster, path: spec/backup/credentialsSecretRef/name}
      - {group: pika.io, kind: PikaCluster, path: spec/backup/caSecretRef/name}
      - {group: pika.io, kind: PikaCluster, path: spec/backup/podTemplate/imagePullSecrets/name}
      - {group: pika.io, kind: PikaTable, path: spec/restore/credentialsSecretRef/name}
      - {group: pika.io, kind: PikaTable, path: spec/restore/caSecretRef/name}
      - {group: pika.io, kind: PikaTable, path: spec/replicaOf/credentialsSecretRef/name}
      - {group: pika.io, kind: PikaTable, path: spec/replicaOf/caSecretRef/name}
  - version: v1
    kind: PersistentVolumeClaim
    fieldSpecs:
      - {group: pika.io, kind: PikaCluster, path: spec/backup/volumeClaimName}
      - {group: pika.io, kind: PikaTable, path: spec/restore/volumeClaimName}
      - {group: pika.io, kind: PikaTable, path: spec/replicaOf/volumeClaimName}
