# Written by `make docs`; a test compares it with the program.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: pikaclusters.pika.io
  labels:
    app.kubernetes.io/part-of: pika
    app.kubernetes.io/version: 0.9.0
spec:
  group: pika.io
  scope: Namespaced
  names:
    kind: PikaCluster
    listKind: PikaClusterList
    plural: pikaclusters
    singular: pikacluster
    shortNames:
      - pkc
    categories:
      - pika
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.nodes.replicas
          statusReplicasPath: .status.nodes.current
          labelSelectorPath: .status.selector
      additionalPrinterColumns:
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
          description: Status of the Ready condition.
        - name: Status
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
          description: Reason of the Ready condition.
        - name: Nodes
          type: string
          jsonPath: .status.nodes.summary
          description: Ready nodes and desired nodes.
        - name: Tables
          type: integer
          jsonPath: .status.tables.total
          description: Tables.
        - name: Slots
          type: string
          jsonPath: .status.slots.summary
          description: Slots with a leader and all slots.
        - name: Version
          type: string
          jsonPath: .status.version
          description: Version of Pika.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: How long ago it was created.
        - name: Migrating
          type: integer
          jsonPath: .status.slots.migrating
          description: Slots that are moving.
          priority: 1
        - name: Leader
          type: string
          jsonPath: .status.managerLeader
          description: Leading manager.
          priority: 1
        - name: Epoch
          type: integer
          jsonPath: .status.epoch
          description: Version of the slot assignment.
          priority: 1
        - name: Bytes
          type: string
          jsonPath: .status.storageSize
          description: Disk use.
          priority: 1
        - name: Backup
          type: string
          jsonPath: .status.conditions[?(@.type=="BackupHealthy")].reason
          description: Reason of the BackupHealthy condition.
        - name: Restorable
          type: date
          jsonPath: .status.backup.restorableUntil
          description: Age of the latest moment that can be restored.
          priority: 1
        - name: Replaced
          type: string
          jsonPath: .status.volumes.replaced
          description: Replaced volumes and all volumes, during a replacement.
        - name: Message
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].message
          description: Message of the Ready condition.
          priority: 1
      schema:
        openAPIV3Schema:
          type: object
          description: "A Pika cluster: storage nodes, their managers and the metadata store."
          required:
            - spec
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              description: Desired state of the cluster.
              required:
                - nodes
              x-kubernetes-validations:
                - rule: (has(self.nodes.zones) && size(self.nodes.zones) > 0) == (has(oldSelf.nodes.zones) && size(oldSelf.nodes.zones) > 0)
                  message: "spec.nodes.zones cannot go from none to some or back, since the nodes' names depend on it: restore the previous value, or create a new cluster and copy the data with pika import"
                - rule: (has(self.etcd) && has(self.etcd.external)) == (has(oldSelf.etcd) && has(oldSelf.etcd.external))
                  message: "spec.etcd cannot change between managed and external, since the metadata is there: restore the previous value, or create a new cluster and copy the data with pika import"
                - rule: "(has(self.etcd) && has(self.etcd.external) && has(self.etcd.external.prefix) ? self.etcd.external.prefix : '') == (has(oldSelf.etcd) && has(oldSelf.etcd.external) && has(oldSelf.etcd.external.prefix) ? oldSelf.etcd.external.prefix : '')"
                  message: "spec.etcd.external.prefix cannot be changed, since the metadata is under it: restore the previous value, or create a new cluster and copy the data with pika import"
                - rule: "(has(self.etcd) && has(self.etcd.managed) && has(self.etcd.managed.replicas) ? self.etcd.managed.replicas : 3) == (has(oldSelf.etcd) && has(oldSelf.etcd.managed) && has(oldSelf.etcd.managed.replicas) ? oldSelf.etcd.managed.replicas : 3)"
                  message: "spec.etcd.managed.replicas is fixed when the cluster is created: restore the previous value, or create a new cluster and copy the data with pika import"
              properties:
                version:
                  type: string
                  description: Version of Pika. Set it to upgrade the cluster. It cannot be newer than the operator, or older than 0.8.0. A cluster that runs an older version must be suspended first. If empty, a new cluster gets the operator's version and keeps it.
                  maxLength: 64
                  pattern: ^(\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?)?$
                  default: ""
                image:
                  type: string
                  description: Image of nodes and managers. If empty, the cluster uses status.images.pika, which the operator chooses when the version changes.
                  maxLength: 512
                  default: ""
                featureLevel:
                  type: string
                  description: Holds the feature level, so that an upgrade can be rolled back. If empty, the level rises automatically ten minutes after all processes run a newer version. The level never goes down. Version 0.9.0 can be held at 8 or 9.
                  maxLength: 16
                  default: ""
                inheritedMetadata:
                  type: object
                  description: Labels and annotations for every object of the cluster, including pods and volume claims. A change restarts only the archiver. Keys that the operator sets itself are ignored.
                  properties:
                    labels:
                      type: object
                      description: Labels for every object of the cluster.
                      maxProperties: 64
                      x-kubernetes-validations:
                        - rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          message: each key must be a name of at most 63 letters, digits, '-', '_' and '.', with an optional DNS prefix, such as example.com/team
                      additionalProperties:
                        type: string
                        maxLength: 63
                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                    annotations:
                      type: object
                      description: Annotations for every object of the cluster.
                      maxProperties: 64
                      x-kubernetes-validations:
                        - rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          message: each key must be a name of at most 63 letters, digits, '-', '_' and '.', with an optional DNS prefix, such as example.com/team
                      additionalProperties:
                        type: string
                        maxLength: 4096
                nodes:
                  type: object
                  description: The storage nodes.
                  properties:
                    replicas:
                      type: integer
                      description: Number of storage nodes, or with maxReplicas the least number. Up to 100 are supported, and more cause a warning.
                      minimum: 1
                      maximum: 256
                      default: 3
                    maxReplicas:
                      type: integer
                      description: Lets the operator add nodes, up to this number, when disks that cannot grow are filling or threads stay busy. Lowering it removes nodes. A larger replicas wins.
                      minimum: 1
                      maximum: 256
                    zones:
                      type: array
                      description: Zones to spread the nodes over, with one StatefulSet each. Without zones there is one StatefulSet. An added zone gets its share of the nodes. The nodes of a removed zone are replaced in the other zones.
                      maxItems: 16
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys:
                        - name
                      items:
                        type: object
                        required:
                          - name
                        properties:
                          name:
                            type: string
                            description: Value of the label topology.kubernetes.io/zone on the zone's Kubernetes nodes.
                            minLength: 1
                            maxLength: 63
                    storage:
                      type: object
                      description: The volume of each node.
                      x-kubernetes-validations:
                        - rule: "!has(self.maxSize) || !has(self.size) || type(self.maxSize) != string || type(self.size) != string || !isQuantity(self.maxSize) || !isQuantity(self.size) || quantity(self.maxSize).compareTo(quantity(self.size)) >= 0"
                          message: "maxSize must be at least spec.nodes.storage.size: raise it, or remove it"
                      properties:
                        size:
                          description: Size of each node's volume. A smaller size needs replaceWith.
                          maxLength: 20
                          pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                          x-kubernetes-validations:
                            - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                              message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                          default: 10Gi
                          x-kubernetes-int-or-string: true
                        maxSize:
                          description: Lets volumes grow by themselves, up to this size. A volume grows by half when its node has used 70 % of its usable space, or will within a day. The StorageClass must allow expansion. Lowering or removing this field shrinks no volume.
                          maxLength: 20
                          pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                          x-kubernetes-validations:
                            - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                              message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                          x-kubernetes-int-or-string: true
                        storageClassName:
                          type: string
                          description: StorageClass of the volumes. Defaults to the default StorageClass of Kubernetes.
                          maxLength: 253
                        volumeAttributesClassName:
                          type: string
                          description: VolumeAttributesClass that is set on every bound claim, without a restart. If unset, the claims keep theirs. Needs Kubernetes 1.34 and a CSI driver that can modify volumes.
                          minLength: 1
                          maxLength: 253
                          pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                        replaceWith:
                          type: object
                          description: Permits another storageClassName or a smaller size, if the same edit repeats both values here. The operator adds a spare node, and then drains one node at a time and deletes its volume. Removing this field stops that.
                          required:
                            - size
                          properties:
                            storageClassName:
                              type: string
                              description: The same as storage.storageClassName, or unset if that is unset.
                              maxLength: 253
                              pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                            size:
                              description: The same as storage.size.
                              maxLength: 20
                              pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                              x-kubernetes-validations:
                                - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                                  message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                              x-kubernetes-int-or-string: true
                        engine:
                          type: string
                          description: "Storage engine of the nodes. LevelDB is refused: a node converts such data to RocksDB at its start."
                          enum:
                            - RocksDB
                            - LevelDB
                        onScaleIn:
                          type: string
                          description: Whether to keep or delete the volume of a removed node after its replicas have moved away.
                          enum:
                            - Retain
                            - Delete
                          default: Retain
                    podTemplate:
                      type: object
                      description: Settings for the pods of this role.
                      properties:
                        labels:
                          type: object
                          description: Labels for the pods. They cannot override the operator's own labels.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        annotations:
                          type: object
                          description: Annotations for the pods. They cannot override the operator's own annotations.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        resources:
                          type: object
                          description: Requests and limits of the main container. They replace the small default requests.
                          x-kubernetes-preserve-unknown-fields: true
                        nodeSelector:
                          type: object
                          description: Labels that a Kubernetes node must have.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        tolerations:
                          type: array
                          description: Tolerations of the pods.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        affinity:
                          type: object
                          description: Affinity of the pods. By default, pods of the same role prefer different Kubernetes nodes.
                          x-kubernetes-preserve-unknown-fields: true
                        topologySpreadConstraints:
                          type: array
                          description: Topology spread constraints of the pods.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        priorityClassName:
                          type: string
                          description: PriorityClass of the pods.
                          maxLength: 253
                        runtimeClassName:
                          type: string
                          description: RuntimeClass of the pods.
                          minLength: 1
                          maxLength: 253
                        imagePullSecrets:
                          type: array
                          description: Secrets for pulling the image.
                          maxItems: 16
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                description: Name of the object, in the same namespace.
                                minLength: 1
                                maxLength: 253
                        imagePullPolicy:
                          type: string
                          description: When the image is pulled.
                          enum:
                            - Always
                            - IfNotPresent
                            - Never
                        securityContext:
                          type: object
                          description: Pod security context. Each field replaces the same field of the operator's default.
                          x-kubernetes-preserve-unknown-fields: true
                        serviceAccountName:
                          type: string
                          description: ServiceAccount of the pods. By default the operator creates one.
                          maxLength: 253
                        terminationGracePeriodSeconds:
                          type: integer
                          description: Seconds that a pod has to shut down before it is killed. A node needs up to 20 to hand over its slots, plus time to close its database. With less than 30, it does not warm its successors after SIGTERM.
                          minimum: 0
                          maximum: 86400
                        env:
                          type: array
                          description: Environment variables added to the main container.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                        volumes:
                          type: array
                          description: Volumes added to the pods, for sidecars and volumeMounts.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                        volumeMounts:
                          type: array
                          description: Mounts added to the main container, as the Secrets Store CSI driver needs.
                          maxItems: 32
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - mountPath
                          items:
                            type: object
                            required:
                              - name
                              - mountPath
                            properties:
                              name:
                                type: string
                                description: Name of a volume in volumes.
                                minLength: 1
                                maxLength: 253
                              mountPath:
                                type: string
                                description: Absolute path in the container. The paths that the pods use themselves are refused.
                                maxLength: 512
                                pattern: ^(\/\.*[^/.][^/]*)*\/?$
                                x-kubernetes-validations:
                                  - rule: "!self.matches('^((/app|/archive|/data|/etc/pika|/scratch|/tmp|/usr/lib|/usr/local/bin)(/.*)?|(|/etc|/usr|/usr/local)/?)$')"
                                    message: "must not be at, above or below /app, /archive, /data, /etc/pika, /scratch, /tmp, /usr/lib, /usr/local/bin, which the pods use: choose a path such as /mnt/secrets"
                            x-kubernetes-preserve-unknown-fields: true
                        sidecars:
                          type: array
                          description: Containers that run beside the main one.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                    config:
                      type: object
                      description: Node options by name, such as cacheBytes. Live options take effect without a restart. Others restart the nodes one at a time.
                      maxProperties: 64
                      additionalProperties:
                        x-kubernetes-int-or-string: true
                manager:
                  type: object
                  description: The managers, which assign slots to nodes and run failovers.
                  properties:
                    replicas:
                      description: Number of managers. One is the leader, and the others are standbys.
                      default: 3
                      type: integer
                      enum:
                        - 1
                        - 3
                        - 5
                        - 7
                    podTemplate:
                      type: object
                      description: Settings for the pods of this role.
                      properties:
                        labels:
                          type: object
                          description: Labels for the pods. They cannot override the operator's own labels.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        annotations:
                          type: object
                          description: Annotations for the pods. They cannot override the operator's own annotations.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        resources:
                          type: object
                          description: Requests and limits of the main container. They replace the small default requests.
                          x-kubernetes-preserve-unknown-fields: true
                        nodeSelector:
                          type: object
                          description: Labels that a Kubernetes node must have.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        tolerations:
                          type: array
                          description: Tolerations of the pods.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        affinity:
                          type: object
                          description: Affinity of the pods. By default, pods of the same role prefer different Kubernetes nodes.
                          x-kubernetes-preserve-unknown-fields: true
                        topologySpreadConstraints:
                          type: array
                          description: Topology spread constraints of the pods.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        priorityClassName:
                          type: string
                          description: PriorityClass of the pods.
                          maxLength: 253
                        runtimeClassName:
                          type: string
                          description: RuntimeClass of the pods.
                          minLength: 1
                          maxLength: 253
                        imagePullSecrets:
                          type: array
                          description: Secrets for pulling the image.
                          maxItems: 16
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                description: Name of the object, in the same namespace.
                                minLength: 1
                                maxLength: 253
                        imagePullPolicy:
                          type: string
                          description: When the image is pulled.
                          enum:
                            - Always
                            - IfNotPresent
                            - Never
                        securityContext:
                          type: object
                          description: Pod security context. Each field replaces the same field of the operator's default.
                          x-kubernetes-preserve-unknown-fields: true
                        serviceAccountName:
                          type: string
                          description: ServiceAccount of the pods. By default the operator creates one.
                          maxLength: 253
                        terminationGracePeriodSeconds:
                          type: integer
                          description: Seconds that a pod has to shut down before it is killed. A node needs up to 20 to hand over its slots, plus time to close its database. With less than 30, it does not warm its successors after SIGTERM.
                          minimum: 0
                          maximum: 86400
                        env:
                          type: array
                          description: Environment variables added to the main container.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                        volumes:
                          type: array
                          description: Volumes added to the pods, for sidecars and volumeMounts.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                        volumeMounts:
                          type: array
                          description: Mounts added to the main container, as the Secrets Store CSI driver needs.
                          maxItems: 32
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - mountPath
                          items:
                            type: object
                            required:
                              - name
                              - mountPath
                            properties:
                              name:
                                type: string
                                description: Name of a volume in volumes.
                                minLength: 1
                                maxLength: 253
                              mountPath:
                                type: string
                                description: Absolute path in the container. The paths that the pods use themselves are refused.
                                maxLength: 512
                                pattern: ^(\/\.*[^/.][^/]*)*\/?$
                                x-kubernetes-validations:
                                  - rule: "!self.matches('^((/app|/archive|/data|/etc/pika|/scratch|/tmp|/usr/lib|/usr/local/bin)(/.*)?|(|/etc|/usr|/usr/local)/?)$')"
                                    message: "must not be at, above or below /app, /archive, /data, /etc/pika, /scratch, /tmp, /usr/lib, /usr/local/bin, which the pods use: choose a path such as /mnt/secrets"
                            x-kubernetes-preserve-unknown-fields: true
                        sidecars:
                          type: array
                          description: Containers that run beside the main one.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                etcd:
                  type: object
                  description: Where the cluster stores its metadata. Defaults to a managed etcd with three members.
                  x-kubernetes-validations:
                    - rule: "!(has(self.managed) && has(self.external))"
                      message: "at most one of managed and external may be set: remove one"
                  properties:
                    managed:
                      type: object
                      description: An etcd cluster that the operator runs.
                      properties:
                        replicas:
                          description: Number of members, fixed when the cluster is created.
                          default: 3
                          type: integer
                          enum:
                            - 1
                            - 3
                            - 5
                        storage:
                          type: object
                          description: The volume of each member.
                          properties:
                            size:
                              description: Size of each member's volume.
                              maxLength: 20
                              pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                              x-kubernetes-validations:
                                - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                                  message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                              default: 2Gi
                              x-kubernetes-int-or-string: true
                            storageClassName:
                              type: string
                              description: StorageClass of the volumes. Defaults to the default StorageClass of Kubernetes.
                              maxLength: 253
                            volumeAttributesClassName:
                              type: string
                              description: VolumeAttributesClass that is set on every bound claim, without a restart. If unset, the claims keep theirs. Needs Kubernetes 1.34 and a CSI driver that can modify volumes.
                              minLength: 1
                              maxLength: 253
                              pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                            replaceWith:
                              type: object
                              description: Permits another storageClassName, if the same edit repeats the class and size here. The operator replaces one member and its volume at a time. Removing this field stops that. Needs three or five members.
                              required:
                                - size
                              properties:
                                storageClassName:
                                  type: string
                                  description: The same as storage.storageClassName, or unset if that is unset.
                                  maxLength: 253
                                  pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                                size:
                                  description: The same as storage.size.
                                  maxLength: 20
                                  pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                                  x-kubernetes-validations:
                                    - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                                      message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                                  x-kubernetes-int-or-string: true
                        image:
                          type: string
                          description: Image of etcd. If empty, the cluster uses status.images.etcd, which the operator chooses when the version changes.
                          maxLength: 512
                          default: ""
                        podTemplate:
                          type: object
                          description: Settings for the pods of this role.
                          properties:
                            labels:
                              type: object
                              description: Labels for the pods. They cannot override the operator's own labels.
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 4096
                            annotations:
                              type: object
                              description: Annotations for the pods. They cannot override the operator's own annotations.
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 4096
                            resources:
                              type: object
                              description: Requests and limits of the main container. They replace the small default requests.
                              x-kubernetes-preserve-unknown-fields: true
                            nodeSelector:
                              type: object
                              description: Labels that a Kubernetes node must have.
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 4096
                            tolerations:
                              type: array
                              description: Tolerations of the pods.
                              maxItems: 64
                              x-kubernetes-list-type: atomic
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            affinity:
                              type: object
                              description: Affinity of the pods. By default, pods of the same role prefer different Kubernetes nodes.
                              x-kubernetes-preserve-unknown-fields: true
                            topologySpreadConstraints:
                              type: array
                              description: Topology spread constraints of the pods.
                              maxItems: 64
                              x-kubernetes-list-type: atomic
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            priorityClassName:
                              type: string
                              description: PriorityClass of the pods.
                              maxLength: 253
                            runtimeClassName:
                              type: string
                              description: RuntimeClass of the pods.
                              minLength: 1
                              maxLength: 253
                            imagePullSecrets:
                              type: array
                              description: Secrets for pulling the image.
                              maxItems: 16
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                                - name
                              items:
                                type: object
                                required:
                                  - name
                                properties:
                                  name:
                                    type: string
                                    description: Name of the object, in the same namespace.
                                    minLength: 1
                                    maxLength: 253
                            imagePullPolicy:
                              type: string
                              description: When the image is pulled.
                              enum:
                                - Always
                                - IfNotPresent
                                - Never
                            securityContext:
                              type: object
                              description: Pod security context. Each field replaces the same field of the operator's default.
                              x-kubernetes-preserve-unknown-fields: true
                            serviceAccountName:
                              type: string
                              description: ServiceAccount of the pods. By default the operator creates one.
                              maxLength: 253
                            terminationGracePeriodSeconds:
                              type: integer
                              description: Seconds that a pod has to shut down before it is killed. A node needs up to 20 to hand over its slots, plus time to close its database. With less than 30, it does not warm its successors after SIGTERM.
                              minimum: 0
                              maximum: 86400
                            env:
                              type: array
                              description: Environment variables added to the main container.
                              maxItems: 64
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                                - name
                              items:
                                type: object
                                required:
                                  - name
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                    maxLength: 253
                                x-kubernetes-preserve-unknown-fields: true
                            volumes:
                              type: array
                              description: Volumes added to the pods, for sidecars and volumeMounts.
                              maxItems: 64
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                                - name
                              items:
                                type: object
                                required:
                                  - name
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                    maxLength: 253
                                x-kubernetes-preserve-unknown-fields: true
                            volumeMounts:
                              type: array
                              description: Mounts added to the main container, as the Secrets Store CSI driver needs.
                              maxItems: 32
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                                - mountPath
                              items:
                                type: object
                                required:
                                  - name
                                  - mountPath
                                properties:
                                  name:
                                    type: string
                                    description: Name of a volume in volumes.
                                    minLength: 1
                                    maxLength: 253
                                  mountPath:
                                    type: string
                                    description: Absolute path in the container. The paths that the pods use themselves are refused.
                                    maxLength: 512
                                    pattern: ^(\/\.*[^/.][^/]*)*\/?$
                                    x-kubernetes-validations:
                                      - rule: "!self.matches('^((/app|/archive|/data|/etc/pika|/scratch|/tmp|/usr/lib|/usr/local/bin)(/.*)?|(|/etc|/usr|/usr/local)/?)$')"
                                        message: "must not be at, above or below /app, /archive, /data, /etc/pika, /scratch, /tmp, /usr/lib, /usr/local/bin, which the pods use: choose a path such as /mnt/secrets"
                                x-kubernetes-preserve-unknown-fields: true
                            sidecars:
                              type: array
                              description: Containers that run beside the main one.
                              maxItems: 64
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                                - name
                              items:
                                type: object
                                required:
                                  - name
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                    maxLength: 253
                                x-kubernetes-preserve-unknown-fields: true
                    external:
                      type: object
                      description: An existing etcd cluster that the operator does not manage.
                      required:
                        - endpoints
                      properties:
                        endpoints:
                          type: array
                          description: URLs of the members, such as https://etcd-0.example:2379.
                          minItems: 1
                          maxItems: 16
                          x-kubernetes-list-type: atomic
                          items:
                            type: string
                            minLength: 1
                            maxLength: 512
                        prefix:
                          type: string
                          description: Prefix of all keys, such as /pika/team/demo. Defaults to /pika/<namespace>/<name>. It cannot be changed.
                          maxLength: 256
                          pattern: ^(\/[A-Za-z0-9_./-]+)?$
                          default: ""
                        tlsSecretRef:
                          type: object
                          description: Secret with ca.crt and, for a client certificate, tls.crt and tls.key.
                          required:
                            - name
                          properties:
                            name:
                              type: string
                              description: Name of the object, in the same namespace.
                              minLength: 1
                              maxLength: 253
                        authSecretRef:
                          type: object
                          description: Secret with username and password.
                          required:
                            - name
                          properties:
                            name:
                              type: string
                              description: Name of the object, in the same namespace.
                              minLength: 1
                              maxLength: 253
                auth:
                  type: object
                  description: Credentials of the administrator. By default the operator generates a password in the Secret <cluster>-admin.
                  properties:
                    adminSecretRef:
                      type: object
                      description: Password of the user admin. A password under <key>-previous in the same Secret is accepted too.
                      required:
                        - name
                        - key
                      properties:
                        name:
                          type: string
                          description: Name of the Secret, in the same namespace.
                          minLength: 1
                          maxLength: 253
                        key:
                          type: string
                          description: Key within the Secret.
                          minLength: 1
                          maxLength: 253
                tls:
                  type: object
                  description: Encryption between clients and nodes.
                  x-kubernetes-validations:
                    - rule: "!(has(self.secretRef) && has(self.certManager))"
                      message: "at most one of secretRef and certManager may be set: remove one"
                    - rule: "!has(self.clientCertificates) || (has(self.mode) && self.mode == 'Required')"
                      message: "clientCertificates needs mode Required, because a plain connection has no certificate: set it"
                  properties:
                    mode:
                      type: string
                      description: Whether clients may or must use TLS. If unset, an existing cluster keeps its mode, and a new one gets Preferred, or Required if spec.service exposes it. Without secretRef or certManager, the operator issues the certificate, and a change to or from Disabled restarts the nodes one at a time.
                      enum:
                        - Disabled
                        - Preferred
                        - Required
                    extraHosts:
                      type: array
                      description: Other host names and IP addresses by which clients reach the cluster. The operator or cert-manager adds them to the certificate. With secretRef, a missing one causes a warning.
                      maxItems: 64
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        maxLength: 253
                        pattern: ^(([*][.])?[A-Za-z0-9]([-A-Za-z0-9]{0,61}[A-Za-z0-9])?([.][A-Za-z0-9]([-A-Za-z0-9]{0,61}[A-Za-z0-9])?)*|[0-9A-Fa-f.]*:[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*)$
                    secretRef:
                      type: object
                      description: Secret with tls.crt and tls.key. An optional ca.crt is copied to connection Secrets. In mode Disabled, adding or removing this field restarts the nodes one at a time.
                      required:
                        - name
                      properties:
                        name:
                          type: string
                          description: Name of the object, in the same namespace.
                          minLength: 1
                          maxLength: 253
                    certManager:
                      type: object
                      description: Has cert-manager issue the certificate, instead of secretRef. The operator maintains the Certificate <cluster>-clients for the names of the Service and of the nodes.
                      required:
                        - issuerRef
                      properties:
                        issuerRef:
                          type: object
                          required:
                            - name
                          properties:
                            name:
                              type: string
                              description: Name of the issuer.
                              minLength: 1
                              maxLength: 253
                            kind:
                              type: string
                              description: Kind of the issuer.
                              enum:
                                - Issuer
                                - ClusterIssuer
                              default: Issuer
                            group:
                              type: string
                              description: API group of the issuer.
                              maxLength: 253
                              default: cert-manager.io
                    clientCertificates:
                      type: object
                      description: Requires a certificate from every client, in addition to its password. Needs mode Required. Adding or removing this field restarts the nodes one at a time.
                      required:
                        - caSecretRef
                      properties:
                        caSecretRef:
                          type: object
                          description: The CAs that may issue client certificates, as PEM. A change of them needs no restart.
                          required:
                            - name
                            - key
                          properties:
                            name:
                              type: string
                              description: Name of the Secret, in the same namespace.
                              minLength: 1
                              maxLength: 253
                            key:
                              type: string
                              description: Key within the Secret.
                              minLength: 1
                              maxLength: 253
                service:
                  type: object
                  description: The Services that clients connect to.
                  properties:
                    type:
                      type: string
                      description: Type of the Service.
                      enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                      default: ClusterIP
                    annotations:
                      type: object
                      description: Annotations of the Service.
                      maxProperties: 64
                      additionalProperties:
                        type: string
                        maxLength: 4096
                    externalTrafficPolicy:
                      type: string
                      description: As in a Kubernetes Service.
                      enum:
                        - Cluster
                        - Local
                    trafficDistribution:
                      type: string
                      description: Sends a client's connections to nodes in its own zone while one is ready there. Both values mean the same, and work on every supported Kubernetes version.
                      enum:
                        - PreferClose
                        - PreferSameZone
                    announce:
                      type: object
                      description: Creates a Service for each node, so that cluster and Sentinel clients outside Kubernetes get addresses that they can reach. A change restarts no pod.
                      x-kubernetes-validations:
                        - rule: "!has(self.hostTemplate) || self.hostTemplate == '' || self.hostTemplate.matches('^([-a-z0-9.]|[{](pod|ordinal|zone|cluster|namespace|machine)[}])+$')"
                          message: must be a host name without a port, in lower case, with the placeholders {pod}, {ordinal}, {zone}, {cluster}, {namespace}, {machine} only, such as {pod}.redis.example.com
                          fieldPath: .hostTemplate
                      properties:
                        type:
                          type: string
                          description: Type of each node's Service. The operator refuses announce without it.
                          enum:
                            - LoadBalancer
                            - NodePort
                        hostTemplate:
                          type: string
                          description: Host name that a node announces, such as {pod}.redis.example.com. It may contain {pod}, {ordinal}, {zone}, {cluster}, {namespace} and, for NodePort, {machine}. If unset, a node announces the address of its load balancer or machine.
                          maxLength: 253
                        annotations:
                          type: object
                          description: Annotations of each node's Service, for example for external-dns. Values may contain the placeholders of hostTemplate, except {machine}.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        externalTrafficPolicy:
                          type: string
                          description: As in a Kubernetes Service. Local keeps the clients' source addresses.
                          enum:
                            - Cluster
                            - Local
                        loadBalancerClass:
                          type: string
                          description: As in a Kubernetes Service, where it cannot be changed. Only for LoadBalancer.
                          minLength: 1
                          maxLength: 317
                        loadBalancerSourceRanges:
                          type: array
                          description: CIDR ranges that may connect to the load balancers. Only for LoadBalancer.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: string
                            maxLength: 64
                placement:
                  type: object
                  description: When and how fast replicas move.
                  properties:
                    rebalance:
                      type: string
                      description: Whether replicas move automatically to balance the nodes, or only after `pika rebalance`. Drains and a table's placement move replicas in both modes.
                      enum:
                        - Automatic
                        - Manual
                      default: Automatic
                    maxConcurrentMoves:
                      type: integer
                      description: Maximum number of slots that are copied at the same time. A slot under 64 MiB counts as a fraction of one.
                      minimum: 1
                      maximum: 64
                      default: 2
                    bandwidthMiBps:
                      type: integer
                      description: Bandwidth limit for all moves together, in MiB per second.
                      minimum: 1
                      maximum: 10000
                      default: 50
                failover:
                  type: object
                  description: What happens when a leader fails.
                  properties:
                    mode:
                      type: string
                      description: Whether followers take over from a failed node automatically, or only after `pika failover`. A node that shuts down hands over its slots in both modes.
                      enum:
                        - Automatic
                        - Manual
                      default: Automatic
                    detectionSeconds:
                      type: integer
                      description: Seconds of silence after which a hung or unreachable node counts as failed. A crashed process is detected at once.
                      minimum: 1
                      maximum: 300
                      default: 2
                    replaceAfterSeconds:
                      type: integer
                      description: "Seconds after which the replicas of a node that stays down are rebuilt on the other nodes: at least 10, or 0 for never. If its machine no longer exists, its pod also gets a new volume, provided that the chart value rbac.replaceVolumes is set. Absent: 1800."
                      minimum: 0
                      maximum: 2592000
                      x-kubernetes-validations:
                        - rule: self == 0 || self >= 10
                          message: must be at least 10, or 0 to never replace a node
                backup:
                  type: object
                  description: "Continuous backup: an archiver stores base copies and the log of the tables."
                  required:
                    - url
                  x-kubernetes-validations:
                    - rule: "!has(self.endpoint) || (has(self.url) && self.url.startsWith('s3://'))"
                      message: "endpoint is allowed only if url begins with s3://: remove it, or set such a url"
                    - rule: "!has(self.region) || (has(self.url) && self.url.startsWith('s3://'))"
                      message: "region is allowed only if url begins with s3://: remove it, or set such a url"
                    - rule: "!has(self.addressingStyle) || (has(self.url) && self.url.startsWith('s3://'))"
                      message: "addressingStyle is allowed only if url begins with s3://: remove it, or set such a url"
                    - rule: "!has(self.credentialsSecretRef) || (has(self.url) && self.url.startsWith('s3://'))"
                      message: "credentialsSecretRef is allowed only if url begins with s3://: remove it, or set such a url"
                    - rule: "!has(self.caSecretRef) || (has(self.url) && self.url.startsWith('s3://'))"
                      message: "caSecretRef is allowed only if url begins with s3://: remove it, or set such a url"
                    - rule: "!has(self.volumeClaimName) || (has(self.url) && self.url.startsWith('file://'))"
                      message: "volumeClaimName is allowed only if url begins with file://: remove it, or set such a url"
                    - rule: "!has(self.url) || !(self.url + '/').contains('/../')"
                      message: url may not have '..' in its path
                    - rule: "!has(self.url) || !self.url.matches(r'[?#]')"
                      message: "url may not contain '?' or '#', which end the path of a URL: in a file:// url, write %3F and %23"
                    - rule: "!has(self.url) || !self.url.matches(r'[\\t\\n\\r\\f]| $')"
                      message: url may not contain a tab or a line break, or end with a space
                    - rule: "!has(self.url) || !self.url.startsWith('file://') || has(self.volumeClaimName)"
                      message: a file:// url needs volumeClaimName, the PersistentVolumeClaim that holds the directory
                    - rule: "!has(self.serverSideEncryption) || (has(self.url) && self.url.startsWith('s3://'))"
                      message: "serverSideEncryption is allowed only if url begins with s3://: remove it, or set such a url"
                    - rule: "!has(self.schedule) || !self.schedule.matches(r'^ *@every')"
                      message: 'schedule may not use @every, which names no times of day: write them, such as "0 */6 * * *" for every six hours'
                    - rule: "!has(self.schedule) || !self.schedule.matches(r'TZ=')"
                      message: "schedule may not name a time zone: write the times in UTC"
                  properties:
                    url:
                      type: string
                      description: "Where the archive is: s3://bucket/prefix, or file:///directory with volumeClaimName."
                      maxLength: 1024
                      pattern: ^(s3:\/\/[A-Za-z0-9][-A-Za-z0-9._]*|(s3:\/\/[A-Za-z0-9][-A-Za-z0-9._]*|file:\/\/)\/( *[^?#\s])*)$
                    endpoint:
                      type: string
                      description: URL of an S3 server other than AWS.
                      maxLength: 512
                      pattern: ^https?:\/\/[^/?#@\s]+(\/[^?#\s]*)?$
                    region:
                      type: string
                      description: Region of the bucket. Defaults to that of the AWS SDK's configuration.
                      maxLength: 64
                      pattern: ^[A-Za-z0-9][-A-Za-z0-9_]*$
                    addressingStyle:
                      type: string
                      description: Whether a request names the bucket in its host name or in its path. Defaults to Path with an endpoint, and to VirtualHost without one.
                      enum:
                        - VirtualHost
                        - Path
                    credentialsSecretRef:
                      type: object
                      description: Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN. If unset, the AWS SDK's credential chain is used, for example with podTemplate.serviceAccountName.
                      required:
                        - name
                      properties:
                        name:
                          type: string
                          description: Name of the object, in the same namespace.
                          minLength: 1
                          maxLength: 253
                    caSecretRef:
                      type: object
                      description: CA certificates in PEM that verify the endpoint.
                      required:
                        - name
                        - key
                      properties:
                        name:
                          type: string
                          description: Name of the Secret, in the same namespace.
                          minLength: 1
                          maxLength: 253
                        key:
                          type: string
                          description: Key within the Secret.
                          minLength: 1
                          maxLength: 253
                    volumeClaimName:
                      type: string
                      description: PersistentVolumeClaim that holds a file:// archive. The URL's path is a directory of that volume.
                      maxLength: 253
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    serverSideEncryption:
                      type: object
                      description: Asks the store to encrypt each new object. Defaults to the bucket's setting.
                      required:
                        - algorithm
                      x-kubernetes-validations:
                        - rule: "!has(self.kmsKeyID) || self.algorithm != 'AES256'"
                          message: kmsKeyID is allowed only with the algorithm aws:kms or aws:kms:dsse
                      properties:
                        algorithm:
                          type: string
                          description: AES256 uses the store's own keys, and the others a key of KMS.
                          enum:
                            - AES256
                            - aws:kms
                            - aws:kms:dsse
                        kmsKeyID:
                          type: string
                          description: ID, alias or ARN of the KMS key. Defaults to the store's default key.
                          maxLength: 2048
                          pattern: ^[!-~]+$
                    schedule:
                      type: string
                      description: When base copies are made, as a cron expression in UTC, with the syntax of a CronJob except @every. Defaults to @daily.
                      maxLength: 128
                      pattern: ^[ \t]*(@(hourly|daily|midnight|weekly|monthly|yearly|annually)|[-0-9A-Za-z*?,/#]+([ \t]+[-0-9A-Za-z*?,/#]+){4})[ \t]*$
                    retentionDays:
                      type: integer
                      description: How many days back a table can be restored. Defaults to 7.
                      minimum: 1
                      maximum: 36500
                    verifyPeriodHours:
                      type: integer
                      description: The archiver reads and checks the whole archive once in so many hours, which costs requests and traffic. With 0, it only probes a few objects. Defaults to 168, or to 0 before version 0.8.0.
                      minimum: 0
                      maximum: 8760
                    tables:
                      type: array
                      description: Tables to archive, by their names in the cluster. Defaults to all.
                      minItems: 1
                      maxItems: 4096
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        maxLength: 40
                        pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                    podTemplate:
                      type: object
                      description: Settings for the archiver's pod.
                      properties:
                        labels:
                          type: object
                          description: Labels for the pods. They cannot override the operator's own labels.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        annotations:
                          type: object
                          description: Annotations for the pods. They cannot override the operator's own annotations.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        resources:
                          type: object
                          description: Requests and limits of the main container. They replace the small default requests.
                          x-kubernetes-preserve-unknown-fields: true
                        nodeSelector:
                          type: object
                          description: Labels that a Kubernetes node must have.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        tolerations:
                          type: array
                          description: Tolerations of the pods.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        affinity:
                          type: object
                          description: Affinity of the pods. By default, pods of the same role prefer different Kubernetes nodes.
                          x-kubernetes-preserve-unknown-fields: true
                        topologySpreadConstraints:
                          type: array
                          description: Topology spread constraints of the pods.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        priorityClassName:
                          type: string
                          description: PriorityClass of the pods.
                          maxLength: 253
                        runtimeClassName:
                          type: string
                          description: RuntimeClass of the pods.
                          minLength: 1
                          maxLength: 253
                        imagePullSecrets:
                          type: array
                          description: Secrets for pulling the image.
                          maxItems: 16
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                description: Name of the object, in the same namespace.
                                minLength: 1
                                maxLength: 253
                        imagePullPolicy:
                          type: string
                          description: When the image is pulled.
                          enum:
                            - Always
                            - IfNotPresent
                            - Never
                        securityContext:
                          type: object
                          description: Pod security context. Each field replaces the same field of the operator's default.
                          x-kubernetes-preserve-unknown-fields: true
                        serviceAccountName:
                          type: string
                          description: ServiceAccount of the pods. By default the operator creates one.
                          maxLength: 253
                        terminationGracePeriodSeconds:
                          type: integer
                          description: Seconds that a pod has to shut down before it is killed. A node needs up to 20 to hand over its slots, plus time to close its database. With less than 30, it does not warm its successors after SIGTERM.
                          minimum: 0
                          maximum: 86400
                        env:
                          type: array
                          description: Environment variables added to the main container.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                        volumes:
                          type: array
                          description: Volumes added to the pods, for sidecars and volumeMounts.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                        volumeMounts:
                          type: array
                          description: Mounts added to the main container, as the Secrets Store CSI driver needs.
                          maxItems: 32
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - mountPath
                          items:
                            type: object
                            required:
                              - name
                              - mountPath
                            properties:
                              name:
                                type: string
                                description: Name of a volume in volumes.
                                minLength: 1
                                maxLength: 253
                              mountPath:
                                type: string
                                description: Absolute path in the container. The paths that the pods use themselves are refused.
                                maxLength: 512
                                pattern: ^(\/\.*[^/.][^/]*)*\/?$
                                x-kubernetes-validations:
                                  - rule: "!self.matches('^((/app|/archive|/data|/etc/pika|/scratch|/tmp|/usr/lib|/usr/local/bin)(/.*)?|(|/etc|/usr|/usr/local)/?)$')"
                                    message: "must not be at, above or below /app, /archive, /data, /etc/pika, /scratch, /tmp, /usr/lib, /usr/local/bin, which the pods use: choose a path such as /mnt/secrets"
                            x-kubernetes-preserve-unknown-fields: true
                        sidecars:
                          type: array
                          description: Containers that run beside the main one.
                          maxItems: 64
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys:
                            - name
                          items:
                            type: object
                            required:
                              - name
                            properties:
                              name:
                                type: string
                                minLength: 1
                                maxLength: 253
                            x-kubernetes-preserve-unknown-fields: true
                update:
                  type: object
                  description: Rolling updates.
                  properties:
                    paused:
                      type: boolean
                      description: Pauses rolling updates.
                      default: false
                    allowInterruption:
                      type: boolean
                      description: Whether a rolling update may interrupt slots that have only one replica, or no spare follower for minInSyncReplicas.
                      default: true
                    maxUnavailable:
                      type: integer
                      description: The most nodes that a rolling update restarts together. They share no slot, and a majority of all nodes stays. Other evictions stay at one. If unset, 1.
                      minimum: 1
                      maximum: 1024
                networkPolicy:
                  type: object
                  description: Who may reach the pods.
                  properties:
                    enabled:
                      type: boolean
                      description: Whether the operator creates NetworkPolicies.
                      default: true
                    clients:
                      type: array
                      description: NetworkPolicy peers that may connect to the client ports. If unset, everybody may connect. An empty list allows nobody.
                      maxItems: 64
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                monitoring:
                  type: object
                  description: Objects for the Prometheus operator and Grafana.
                  properties:
                    serviceMonitor:
                      type: boolean
                      description: Creates a ServiceMonitor that scrapes the cluster's pods. Needs the Prometheus operator.
                      default: false
                    prometheusRule:
                      type: boolean
                      description: Creates a PrometheusRule with the alerts for this cluster. Needs the Prometheus operator.
                      default: false
                    dashboard:
                      type: boolean
                      description: Creates a ConfigMap with a Grafana dashboard for this cluster.
                      default: false
                    labels:
                      type: object
                      description: Labels for these objects, for a Prometheus or Grafana that selects them by label.
                      maxProperties: 64
                      x-kubernetes-validations:
                        - rule: self.all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          message: each key must be a name of at most 63 letters, digits, '-', '_' and '.', with an optional DNS prefix, such as example.com/team
                      additionalProperties:
                        type: string
                        maxLength: 63
                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                progressDeadlineSeconds:
                  type: integer
                  description: Seconds without progress after which a change counts as stalled.
                  minimum: 10
                  maximum: 86400
                  default: 600
                suspend:
                  type: boolean
                  description: Stops all pods and keeps the volumes.
                  default: false
                deletionPolicy:
                  type: string
                  description: Whether to keep or delete the volumes when the PikaCluster is deleted. If the namespace is deleted, the reclaimPolicy of the StorageClass decides.
                  enum:
                    - Retain
                    - Delete
                  default: Retain
            status:
              type: object
              description: The state that the operator last observed.
              properties:
                observedGeneration:
                  type: integer
                  description: Generation of the spec that this status reflects.
                  minimum: 0
                  maximum: 9007199254740991
                version:
                  type: string
                  description: Version of Pika that the cluster runs or is being updated to.
                  maxLength: 64
                images:
                  type: object
                  description: The images that are used if the spec names none. They change only with the version.
                  properties:
                    pika:
                      type: string
                      description: Image of nodes and managers.
                      maxLength: 512
                    etcd:
                      type: string
                      description: Image of the managed etcd.
                      maxLength: 512
                featureLevel:
                  type: string
                  description: Feature level of the cluster. It never goes down. Level 9 needs version 0.9.0 or later.
                  maxLength: 16
                clusterID:
                  type: string
                  description: ID of the cluster. It is also stored on the volumes and in etcd.
                  maxLength: 64
                adopted:
                  type: object
                  description: Present from an adoption by the annotation pika.io/adopt until a manager leads.
                  required:
                    - replacedID
                  properties:
                    replacedID:
                      type: string
                      description: ID that the cluster had before the adoption.
                      maxLength: 64
                    version:
                      type: string
                      description: Version of the adopted cluster's nodes.
                      maxLength: 64
                    tlsMode:
                      type: string
                      description: TLS mode of the adopted cluster.
                      enum:
                        - Disabled
                        - Preferred
                        - Required
                selector:
                  type: string
                  description: Label selector of the node pods, for autoscalers.
                  maxLength: 1024
                managerLeader:
                  type: string
                  description: Name of the manager leader.
                  maxLength: 253
                epoch:
                  type: integer
                  description: Version of the slot assignment. While replicas move, it is updated together with move.percent.
                  minimum: 0
                  maximum: 9007199254740991
                nodes:
                  type: object
                  description: Counts of storage nodes.
                  properties:
                    desired:
                      type: integer
                      description: Desired number of nodes, including added ones.
                      minimum: 0
                      maximum: 9007199254740991
                    added:
                      type: integer
                      description: Number of desired nodes above spec.nodes.replicas, kept for maxReplicas.
                      minimum: 0
                      maximum: 9007199254740991
                    current:
                      type: integer
                      description: Number of member nodes, ready or not.
                      minimum: 0
                      maximum: 9007199254740991
                    ready:
                      type: integer
                      description: Number of ready nodes.
                      minimum: 0
                      maximum: 9007199254740991
                    updated:
                      type: integer
                      description: Number of nodes that run the desired revision.
                      minimum: 0
                      maximum: 9007199254740991
                    summary:
                      type: string
                      description: Ready nodes and desired nodes, such as 3/3.
                      maxLength: 32
                    zones:
                      type: array
                      description: Node counts for each zone.
                      maxItems: 16
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys:
                        - name
                      items:
                        type: object
                        required:
                          - name
                        properties:
                          name:
                            type: string
                            description: Name of the zone.
                            maxLength: 63
                          nodes:
                            type: integer
                            description: Number of member nodes in the zone.
                            minimum: 0
                            maximum: 9007199254740991
                          ready:
                            type: integer
                            description: Number of ready nodes in the zone.
                            minimum: 0
                            maximum: 9007199254740991
                tables:
                  type: object
                  description: Counts of tables.
                  properties:
                    total:
                      type: integer
                      description: Number of tables.
                      minimum: 0
                      maximum: 9007199254740991
                    ready:
                      type: integer
                      description: Number of ready tables.
                      minimum: 0
                      maximum: 9007199254740991
                openTables:
                  type: array
                  description: The tables without a password. Present only before version 0.8.0, because an upgrade from there waits for them.
                  maxItems: 4096
                  items:
                    type: string
                    description: Name of the table.
                    maxLength: 253
                slots:
                  type: object
                  description: Counts of slots.
                  properties:
                    total:
                      type: integer
                      description: Number of slots.
                      minimum: 0
                      maximum: 9007199254740991
                    withLeader:
                      type: integer
                      description: Number of slots with a leader that accepts writes.
                      minimum: 0
                      maximum: 9007199254740991
                    underReplicated:
                      type: integer
                      description: Number of slots with fewer replicas in sync than desired.
                      minimum: 0
                      maximum: 9007199254740991
                    migrating:
                      type: integer
                      description: Number of slots that are moving. While it stays above 0, it is updated only when other status fields change.
                      minimum: 0
                      maximum: 9007199254740991
                    summary:
                      type: string
                      description: Slots with a leader and all slots, such as 64/64.
                      maxLength: 32
                move:
                  type: object
                  description: Progress of replica moves. Absent while no replica moves.
                  properties:
                    percent:
                      type: integer
                      description: Percentage done, in steps of five.
                      minimum: 0
                      maximum: 100
                storageBytes:
                  type: integer
                  format: int64
                  description: Bytes stored, rounded to two significant digits.
                  minimum: 0
                  maximum: 9007199254740991
                storageSize:
                  type: string
                  description: storageBytes for people, such as 1.2GiB.
                  maxLength: 16
                usageTime:
                  type: string
                  format: date-time
                  description: When the stored sizes or the number of keys last changed. They are updated at most every 20 seconds.
                  pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                volumes:
                  type: object
                  description: The class and size of the volumes, and their replacement.
                  properties:
                    nodes:
                      type: object
                      description: The volumes of the nodes.
                      properties:
                        wasBound:
                          type: boolean
                          description: Whether a claim was ever bound. While this is false, storageClassName can be changed.
                        storageClassName:
                          type: string
                          description: The StorageClass in use; absent for the default one.
                          maxLength: 253
                        size:
                          type: string
                          description: The size in use. A replacement changes the class and size here with its first new volume.
                          maxLength: 32
                        wasReplaced:
                          type: boolean
                          description: Whether replaceWith has ever replaced a volume.
                        finishedFor:
                          type: string
                          description: The class and size of the current replaceWith, once it is finished.
                          maxLength: 300
                        replacement:
                          type: object
                          description: Present while volumes are being replaced.
                          required:
                            - remaining
                          properties:
                            remaining:
                              type: integer
                              description: Number of volumes that are still to be replaced.
                              minimum: 0
                              maximum: 9007199254740991
                            isJoint:
                              type: boolean
                              description: Whether the replacements of nodes and etcd overlap, so that the progress counts both.
                            spare:
                              type: string
                              description: The pod of the spare node.
                              maxLength: 253
                            provenFor:
                              type: string
                              description: The class and size with which etcd's trial volume was mounted.
                              maxLength: 300
                            current:
                              type: object
                              description: The volume that is being replaced. It is recorded before its claim is deleted.
                              required:
                                - pod
                                - claimUID
                              properties:
                                pod:
                                  type: string
                                  description: Name of the pod.
                                  maxLength: 253
                                claimUID:
                                  type: string
                                  description: UID of its old claim.
                                  maxLength: 64
                            savedSets:
                              type: array
                              description: The StatefulSets that are being created again. They are recorded before they are deleted.
                              maxItems: 64
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                                - name
                              items:
                                type: object
                                required:
                                  - name
                                  - annotations
                                properties:
                                  name:
                                    type: string
                                    description: Name of the StatefulSet.
                                    maxLength: 253
                                  zone:
                                    type: string
                                    description: Zone of its pods.
                                    maxLength: 63
                                  annotations:
                                    type: object
                                    description: The annotations in which the operator keeps state.
                                    maxProperties: 16
                                    additionalProperties:
                                      type: string
                                      maxLength: 253
                    etcd:
                      type: object
                      description: The volumes of a managed etcd.
                      properties:
                        wasBound:
                          type: boolean
                          description: Whether a claim was ever bound. While this is false, storageClassName can be changed.
                        storageClassName:
                          type: string
                          description: The StorageClass in use; absent for the default one.
                          maxLength: 253
                        size:
                          type: string
                          description: The size in use. A replacement changes the class and size here with its first new volume.
                          maxLength: 32
                        wasReplaced:
                          type: boolean
                          description: Whether replaceWith has ever replaced a volume.
                        finishedFor:
                          type: string
                          description: The class and size of the current replaceWith, once it is finished.
                          maxLength: 300
                        replacement:
                          type: object
                          description: Present while volumes are being replaced.
                          required:
                            - remaining
                          properties:
                            remaining:
                              type: integer
                              description: Number of volumes that are still to be replaced.
                              minimum: 0
                              maximum: 9007199254740991
                            isJoint:
                              type: boolean
                              description: Whether the replacements of nodes and etcd overlap, so that the progress counts both.
                            spare:
                              type: string
                              description: The pod of the spare node.
                              maxLength: 253
                            provenFor:
                              type: string
                              description: The class and size with which etcd's trial volume was mounted.
                              maxLength: 300
                            current:
                              type: object
                              description: The volume that is being replaced. It is recorded before its claim is deleted.
                              required:
                                - pod
                                - claimUID
                              properties:
                                pod:
                                  type: string
                                  description: Name of the pod.
                                  maxLength: 253
                                claimUID:
                                  type: string
                                  description: UID of its old claim.
                                  maxLength: 64
                            savedSets:
                              type: array
                              description: The StatefulSets that are being created again. They are recorded before they are deleted.
                              maxItems: 64
                              x-kubernetes-list-type: map
                              x-kubernetes-list-map-keys:
                                - name
                              items:
                                type: object
                                required:
                                  - name
                                  - annotations
                                properties:
                                  name:
                                    type: string
                                    description: Name of the StatefulSet.
                                    maxLength: 253
                                  zone:
                                    type: string
                                    description: Zone of its pods.
                                    maxLength: 63
                                  annotations:
                                    type: object
                                    description: The annotations in which the operator keeps state.
                                    maxProperties: 16
                                    additionalProperties:
                                      type: string
                                      maxLength: 253
                    replaced:
                      type: string
                      description: Progress of storage.replaceWith, such as 2/6 volumes.
                      maxLength: 32
                externalAddresses:
                  type: array
                  description: The addresses that clients outside Kubernetes are told, for spec.service.announce.
                  maxItems: 512
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - node
                  items:
                    type: object
                    required:
                      - node
                      - host
                      - port
                    properties:
                      node:
                        type: string
                        description: Name of the node's pod and Service.
                        maxLength: 253
                      host:
                        type: string
                        description: Host name or IP address.
                        maxLength: 253
                      port:
                        type: integer
                        description: Port of the load balancer, or the node port.
                        minimum: 0
                        maximum: 65535
                tls:
                  type: object
                  description: The cluster's certificates.
                  properties:
                    mode:
                      type: string
                      description: The mode for clients that the operator applies. The cluster keeps it while spec.tls.mode is unset.
                      enum:
                        - Disabled
                        - Preferred
                        - Required
                    notAfter:
                      type: string
                      format: date-time
                      description: When the first internal TLS certificate expires.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    clients:
                      type: object
                      description: Client TLS. Present if the nodes have a certificate for clients.
                      properties:
                        mode:
                          type: string
                          description: The mode that all nodes have applied.
                          enum:
                            - Disabled
                            - Preferred
                            - Required
                        notAfter:
                          type: string
                          format: date-time
                          description: When the certificate expires.
                          pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                        host:
                          type: string
                          description: A name of the Service that the certificate covers.
                          maxLength: 253
                        requiresCertificate:
                          type: boolean
                          description: True once all nodes require client certificates.
                    certificateName:
                      type: string
                      description: The cert-manager Certificate that the operator maintains for spec.tls.certManager.
                      maxLength: 253
                backup:
                  type: object
                  description: What the archive can restore. `pika backup list` shows it for each table.
                  properties:
                    restorableFrom:
                      type: string
                      format: date-time
                      description: The earliest moment to which all archived tables can be restored.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    restorableUntil:
                      type: string
                      format: date-time
                      description: The latest such moment. It is updated once a minute, so the archive is usually further.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    lastBaseCopyTime:
                      type: string
                      format: date-time
                      description: Every archived slot has a base copy of this time or later.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    lastCheckTime:
                      type: string
                      format: date-time
                      description: When the last check by spec.backup.verifyPeriodHours finished.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    lastCheckResult:
                      type: string
                      description: Failed if objects were found missing or damaged during that check.
                      enum:
                        - Passed
                        - Failed
                    lastDamageTime:
                      type: string
                      format: date-time
                      description: When objects of the archive were last found missing or damaged, within the retention.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                monitoring:
                  type: object
                  description: The objects of the Prometheus operator that the operator maintains.
                  properties:
                    serviceMonitorName:
                      type: string
                      description: The ServiceMonitor of spec.monitoring.serviceMonitor.
                      maxLength: 253
                    prometheusRuleName:
                      type: string
                      description: The PrometheusRule of spec.monitoring.prometheusRule.
                      maxLength: 253
                acceptedSpec:
                  type: string
                  description: The spec that the operator applies, as JSON. A part whose change is refused keeps its value here.
                  maxLength: 262144
                reported:
                  type: array
                  description: The current problems for which the operator has sent a Warning event, so that it sends none twice.
                  maxItems: 32
                  items:
                    type: object
                    description: A problem that had its event.
                    required:
                      - condition
                      - reason
                      - subjects
                    properties:
                      condition:
                        type: string
                        description: Type of the condition that shows the problem.
                        maxLength: 64
                      reason:
                        type: string
                        description: Reason of its event.
                        maxLength: 128
                      subjects:
                        type: array
                        description: What the problem concerns. A new subject gets another event.
                        maxItems: 256
                        items:
                          type: string
                          description: A node, table, field or time.
                          maxLength: 300
                conditions:
                  type: array
                  description: Conditions of the resource.
                  maxItems: 32
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - type
                  items:
                    type: object
                    description: A condition of the resource.
                    required:
                      - type
                      - status
                      - reason
                      - message
                      - lastTransitionTime
                    properties:
                      type:
                        type: string
                        description: Type of the condition, such as Ready.
                        minLength: 1
                        maxLength: 64
                      status:
                        type: string
                        description: Whether the condition holds.
                        enum:
                          - "True"
                          - "False"
                          - Unknown
                      reason:
                        type: string
                        description: Machine-readable reason, in CamelCase.
                        minLength: 1
                        maxLength: 128
                      message:
                        type: string
                        description: "Human-readable message: what is wrong, where, and what to do."
                        maxLength: 4096
                      observedGeneration:
                        type: integer
                        description: Generation of the spec that the condition reflects.
                        minimum: 0
                        maximum: 9007199254740991
                      lastTransitionTime:
                        type: string
                        format: date-time
                        description: When the status last changed. For Reconciling, a new generation also counts as a change.
                        pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
              default:
                observedGeneration: 0
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
              message: metadata.name must be at most 40 lower-case letters, digits and '-', starting with a letter (RFC 1035), because the names of child objects are derived from it
            - rule: "((has(self.spec.nodes.storage) && has(self.spec.nodes.storage.storageClassName) ? '=' + self.spec.nodes.storage.storageClassName : '')) == ((has(oldSelf.spec.nodes.storage) && has(oldSelf.spec.nodes.storage.storageClassName) ? '=' + oldSelf.spec.nodes.storage.storageClassName : '')) || (has(oldSelf.status) && has(oldSelf.status.volumes) && has(oldSelf.status.volumes.nodes) && ((has(oldSelf.status.volumes.nodes.wasBound) && !oldSelf.status.volumes.nodes.wasBound) || (has(self.spec.nodes.storage) && has(self.spec.nodes.storage.storageClassName) ? '=' + self.spec.nodes.storage.storageClassName : '') == (has(oldSelf.status.volumes.nodes.storageClassName) ? '=' + oldSelf.status.volumes.nodes.storageClassName : ''))) || (has(self.spec.nodes.storage) && has(self.spec.nodes.storage.replaceWith) && (has(self.spec.nodes.storage.replaceWith.storageClassName) ? '=' + self.spec.nodes.storage.replaceWith.storageClassName : '') == (has(self.spec.nodes.storage) && has(self.spec.nodes.storage.storageClassName) ? '=' + self.spec.nodes.storage.storageClassName : '') && quantity(self.spec.nodes.storage.replaceWith.size).compareTo(quantity(has(self.spec.nodes.storage) && has(self.spec.nodes.storage.size) ? self.spec.nodes.storage.size : '10Gi')) == 0 && !(has(oldSelf.spec.nodes.storage) && has(oldSelf.spec.nodes.storage.replaceWith) && (has(oldSelf.spec.nodes.storage.replaceWith.storageClassName) ? '=' + oldSelf.spec.nodes.storage.replaceWith.storageClassName : '') == (has(self.spec.nodes.storage) && has(self.spec.nodes.storage.storageClassName) ? '=' + self.spec.nodes.storage.storageClassName : '') && quantity(oldSelf.spec.nodes.storage.replaceWith.size).compareTo(quantity(has(self.spec.nodes.storage) && has(self.spec.nodes.storage.size) ? self.spec.nodes.storage.size : '10Gi')) == 0) && has(self.spec.nodes.storage.replaceWith.storageClassName))"
              message: "spec.nodes.storage.storageClassName cannot be changed, set or removed once a volume is bound: restore the previous value. To replace the volumes, name a class and repeat the new storageClassName and size in storage.replaceWith, in the same edit"
            - rule: "quantity(has(self.spec.nodes.storage) && has(self.spec.nodes.storage.size) ? self.spec.nodes.storage.size : '10Gi').compareTo(quantity(has(oldSelf.spec.nodes.storage) && has(oldSelf.spec.nodes.storage.size) ? oldSelf.spec.nodes.storage.size : '10Gi')) >= 0 || (has(oldSelf.spec.nodes.storage) && has(oldSelf.spec.nodes.storage.replaceWith) && has(oldSelf.status) && has(oldSelf.status.volumes) && has(oldSelf.status.volumes.nodes) && has(oldSelf.status.volumes.nodes.size) && quantity(has(self.spec.nodes.storage) && has(self.spec.nodes.storage.size) ? self.spec.nodes.storage.size : '10Gi').compareTo(quantity(oldSelf.status.volumes.nodes.size)) >= 0) || (has(self.spec.nodes.storage) && has(self.spec.nodes.storage.replaceWith) && (has(self.spec.nodes.storage.replaceWith.storageClassName) ? '=' + self.spec.nodes.storage.replaceWith.storageClassName : '') == (has(self.spec.nodes.storage) && has(self.spec.nodes.storage.storageClassName) ? '=' + self.spec.nodes.storage.storageClassName : '') && quantity(self.spec.nodes.storage.replaceWith.size).compareTo(quantity(has(self.spec.nodes.storage) && has(self.spec.nodes.storage.size) ? self.spec.nodes.storage.size : '10Gi')) == 0 && !(has(oldSelf.spec.nodes.storage) && has(oldSelf.spec.nodes.storage.replaceWith) && (has(oldSelf.spec.nodes.storage.replaceWith.storageClassName) ? '=' + oldSelf.spec.nodes.storage.replaceWith.storageClassName : '') == (has(self.spec.nodes.storage) && has(self.spec.nodes.storage.storageClassName) ? '=' + self.spec.nodes.storage.storageClassName : '') && quantity(oldSelf.spec.nodes.storage.replaceWith.size).compareTo(quantity(has(self.spec.nodes.storage) && has(self.spec.nodes.storage.size) ? self.spec.nodes.storage.size : '10Gi')) == 0))"
              message: "spec.nodes.storage.size can only grow, because volumes cannot shrink: set the current size or a larger one. To replace the volumes, repeat the new storageClassName and size in storage.replaceWith, in the same edit"
            - rule: "((has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.storageClassName) ? '=' + self.spec.etcd.managed.storage.storageClassName : '')) == ((has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.managed) && has(oldSelf.spec.etcd.managed.storage) && has(oldSelf.spec.etcd.managed.storage.storageClassName) ? '=' + oldSelf.spec.etcd.managed.storage.storageClassName : '')) || (has(oldSelf.status) && has(oldSelf.status.volumes) && has(oldSelf.status.volumes.etcd) && ((has(oldSelf.status.volumes.etcd.wasBound) && !oldSelf.status.volumes.etcd.wasBound) || (has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.storageClassName) ? '=' + self.spec.etcd.managed.storage.storageClassName : '') == (has(oldSelf.status.volumes.etcd.storageClassName) ? '=' + oldSelf.status.volumes.etcd.storageClassName : ''))) || (has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.replaceWith) && (has(self.spec.etcd.managed.storage.replaceWith.storageClassName) ? '=' + self.spec.etcd.managed.storage.replaceWith.storageClassName : '') == (has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.storageClassName) ? '=' + self.spec.etcd.managed.storage.storageClassName : '') && quantity(self.spec.etcd.managed.storage.replaceWith.size).compareTo(quantity(has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.size) ? self.spec.etcd.managed.storage.size : '2Gi')) == 0 && !(has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.managed) && has(oldSelf.spec.etcd.managed.storage) && has(oldSelf.spec.etcd.managed.storage.replaceWith) && (has(oldSelf.spec.etcd.managed.storage.replaceWith.storageClassName) ? '=' + oldSelf.spec.etcd.managed.storage.replaceWith.storageClassName : '') == (has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.storageClassName) ? '=' + self.spec.etcd.managed.storage.storageClassName : '') && quantity(oldSelf.spec.etcd.managed.storage.replaceWith.size).compareTo(quantity(has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.size) ? self.spec.etcd.managed.storage.size : '2Gi')) == 0) && has(self.spec.etcd.managed.storage.replaceWith.storageClassName) && (has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.replicas) ? self.spec.etcd.managed.replicas : 3) > 1)"
              message: "spec.etcd.managed.storage.storageClassName cannot be changed, set or removed once a volume is bound: restore the previous value. To replace the volumes, name a class and repeat the new storageClassName and size in storage.replaceWith, in the same edit. The volume of a single member cannot be replaced"
            - rule: "quantity(has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.size) ? self.spec.etcd.managed.storage.size : '2Gi').compareTo(quantity(has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.managed) && has(oldSelf.spec.etcd.managed.storage) && has(oldSelf.spec.etcd.managed.storage.size) ? oldSelf.spec.etcd.managed.storage.size : '2Gi')) >= 0 || (has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.managed) && has(oldSelf.spec.etcd.managed.storage) && has(oldSelf.spec.etcd.managed.storage.replaceWith) && has(oldSelf.status) && has(oldSelf.status.volumes) && has(oldSelf.status.volumes.etcd) && has(oldSelf.status.volumes.etcd.size) && quantity(has(self.spec.etcd) && has(self.spec.etcd.managed) && has(self.spec.etcd.managed.storage) && has(self.spec.etcd.managed.storage.size) ? self.spec.etcd.managed.storage.size : '2Gi').compareTo(quantity(oldSelf.status.volumes.etcd.size)) >= 0)"
              message: "spec.etcd.managed.storage.size can only grow, because volumes cannot shrink: set the current size or a larger one"
