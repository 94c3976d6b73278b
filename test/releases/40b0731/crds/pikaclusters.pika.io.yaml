# Written by `make docs`; a test compares it with the program.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: pikaclusters.pika.io
  labels:
    app.kubernetes.io/part-of: pika
    app.kubernetes.io/version: 0.2.0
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
          description: Whether all is as it should be.
        - name: Status
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
          description: Why.
        - name: Nodes
          type: string
          jsonPath: .status.nodes.summary
          description: Ready nodes of the desired.
        - name: Tables
          type: integer
          jsonPath: .status.tables.total
          description: Tables.
        - name: Slots
          type: string
          jsonPath: .status.slots.summary
          description: Slots with a leader of all.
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
          description: Slots.
          priority: 1
        - name: Leader
          type: string
          jsonPath: .status.managerLeader
          description: Leading manager.
          priority: 1
        - name: Epoch
          type: integer
          jsonPath: .status.epoch
          description: Of the assignment.
          priority: 1
        - name: Bytes
          type: integer
          jsonPath: .status.storageBytes
          description: Bytes stored.
          priority: 1
        - name: Message
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].message
          description: Why, in words.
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
              description: What the cluster should be.
              required:
                - nodes
              x-kubernetes-validations:
                - rule: "quantity(has(self.nodes.storage) && has(self.nodes.storage.size) ? self.nodes.storage.size : '10Gi').compareTo(quantity(has(oldSelf.nodes.storage) && has(oldSelf.nodes.storage.size) ? oldSelf.nodes.storage.size : '10Gi')) >= 0"
                  message: "spec.nodes.storage.size can only grow: volumes cannot shrink; give the present size or a greater one"
                - rule: "(has(self.nodes.storage) && has(self.nodes.storage.storageClassName) ? '=' + self.nodes.storage.storageClassName : '') == (has(oldSelf.nodes.storage) && has(oldSelf.nodes.storage.storageClassName) ? '=' + oldSelf.nodes.storage.storageClassName : '')"
                  message: "spec.nodes.storage.storageClassName cannot be changed, set or removed later, since volumes keep their class: put it back as it was, or make a new cluster and copy"
                - rule: (has(self.nodes.zones) && size(self.nodes.zones) > 0) == (has(oldSelf.nodes.zones) && size(oldSelf.nodes.zones) > 0)
                  message: "spec.nodes.zones cannot go from none to some or back, since the nodes' names depend on it: put it back as it was, or make a new cluster and copy"
                - rule: (has(self.etcd) && has(self.etcd.external)) == (has(oldSelf.etcd) && has(oldSelf.etcd.external))
                  message: "spec.etcd cannot change between managed and external, since the metadata is there: put it back as it was, or make a new cluster and copy"
                - rule: "(has(self.etcd) && has(self.etcd.external) && has(self.etcd.external.prefix) ? self.etcd.external.prefix : '') == (has(oldSelf.etcd) && has(oldSelf.etcd.external) && has(oldSelf.etcd.external.prefix) ? oldSelf.etcd.external.prefix : '')"
                  message: "spec.etcd.external.prefix cannot be changed, since the metadata is under it: put it back as it was, or make a new cluster and copy"
                - rule: "(has(self.etcd) && has(self.etcd.managed) && has(self.etcd.managed.replicas) ? self.etcd.managed.replicas : 3) == (has(oldSelf.etcd) && has(oldSelf.etcd.managed) && has(oldSelf.etcd.managed.replicas) ? oldSelf.etcd.managed.replicas : 3)"
                  message: "spec.etcd.managed.replicas is fixed when the cluster is created: put it back as it was, or make a new cluster and copy"
                - rule: "quantity(has(self.etcd) && has(self.etcd.managed) && has(self.etcd.managed.storage) && has(self.etcd.managed.storage.size) ? self.etcd.managed.storage.size : '2Gi').compareTo(quantity(has(oldSelf.etcd) && has(oldSelf.etcd.managed) && has(oldSelf.etcd.managed.storage) && has(oldSelf.etcd.managed.storage.size) ? oldSelf.etcd.managed.storage.size : '2Gi')) >= 0"
                  message: "spec.etcd.managed.storage.size can only grow: volumes cannot shrink; give the present size or a greater one"
                - rule: "(has(self.etcd) && has(self.etcd.managed) && has(self.etcd.managed.storage) && has(self.etcd.managed.storage.storageClassName) ? '=' + self.etcd.managed.storage.storageClassName : '') == (has(oldSelf.etcd) && has(oldSelf.etcd.managed) && has(oldSelf.etcd.managed.storage) && has(oldSelf.etcd.managed.storage.storageClassName) ? '=' + oldSelf.etcd.managed.storage.storageClassName : '')"
                  message: "spec.etcd.managed.storage.storageClassName cannot be changed, set or removed later, since volumes keep their class: put it back as it was, or make a new cluster and copy"
              properties:
                version:
                  type: string
                  description: "Version of Pika, at most the operator's; empty: the one that the cluster was created with. Set it to upgrade."
                  maxLength: 64
                  pattern: ^(\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?)?$
                  default: ""
                image:
                  type: string
                  description: "Image; empty: the one that the operator had for that version when the cluster came to it."
                  maxLength: 512
                  default: ""
                featureLevel:
                  type: string
                  description: "Feature level to hold; empty: raised by itself ten minutes after every process runs the version. It never goes down."
                  maxLength: 16
                  default: ""
                nodes:
                  type: object
                  description: The storage nodes.
                  properties:
                    replicas:
                      type: integer
                      description: Number of storage nodes.
                      minimum: 1
                      maximum: 256
                      default: 3
                    zones:
                      type: array
                      description: "Zones over which nodes are spread, one StatefulSet each; none: one StatefulSet for all. A zone that is added gets its share of the nodes; those of a zone that is removed are replaced in the others."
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
                            description: Value of the label topology.kubernetes.io/zone of its Kubernetes nodes.
                            minLength: 1
                            maxLength: 63
                    storage:
                      type: object
                      description: The volume of each node.
                      properties:
                        size:
                          type: string
                          description: Size of each node's volume; it can only grow.
                          maxLength: 20
                          pattern: ^\d{1,15}(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi)?$
                          default: 10Gi
                        storageClassName:
                          type: string
                          description: StorageClass of the volumes; absent, the default one of the Kubernetes cluster.
                          maxLength: 253
                        onScaleIn:
                          type: string
                          description: What becomes of the volume of a node that was removed, once it holds nothing any more.
                          enum:
                            - Retain
                            - Delete
                          default: Retain
                    podTemplate:
                      type: object
                      description: What to add to the pods of this role.
                      properties:
                        labels:
                          type: object
                          description: Labels added to the pods; those of the operator win.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        annotations:
                          type: object
                          description: Annotations added to the pods; those of the operator win.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        resources:
                          type: object
                          description: Requests and limits of the main container.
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
                          description: Taints of Kubernetes nodes that are tolerated.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        affinity:
                          type: object
                          description: Affinity; absent, pods of a role avoid each other's nodes.
                          x-kubernetes-preserve-unknown-fields: true
                        topologySpreadConstraints:
                          type: array
                          description: How pods spread over domains.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        priorityClassName:
                          type: string
                          description: PriorityClass of the pods.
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
                                description: Name, in the same namespace.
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
                          description: Pod security context, laid over the operator's restricted one.
                          x-kubernetes-preserve-unknown-fields: true
                        serviceAccountName:
                          type: string
                          description: ServiceAccount; absent, the operator makes one.
                          maxLength: 253
                        terminationGracePeriodSeconds:
                          type: integer
                          description: Seconds between the request to stop and the kill. A node needs up to 20 to hand over, then time to close.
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
                          description: Volumes added to the pods, for sidecars.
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
                      description: Options of the nodes by name, such as cacheBytes; live ones take effect without a restart.
                      maxProperties: 64
                      additionalProperties:
                        x-kubernetes-int-or-string: true
                manager:
                  type: object
                  description: The managers, which place slots and watch nodes.
                  properties:
                    replicas:
                      description: Number of managers; one leads, the others stand by.
                      default: 3
                      type: integer
                      enum:
                        - 1
                        - 3
                        - 5
                        - 7
                    podTemplate:
                      type: object
                      description: What to add to the pods of this role.
                      properties:
                        labels:
                          type: object
                          description: Labels added to the pods; those of the operator win.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        annotations:
                          type: object
                          description: Annotations added to the pods; those of the operator win.
                          maxProperties: 64
                          additionalProperties:
                            type: string
                            maxLength: 4096
                        resources:
                          type: object
                          description: Requests and limits of the main container.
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
                          description: Taints of Kubernetes nodes that are tolerated.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        affinity:
                          type: object
                          description: Affinity; absent, pods of a role avoid each other's nodes.
                          x-kubernetes-preserve-unknown-fields: true
                        topologySpreadConstraints:
                          type: array
                          description: How pods spread over domains.
                          maxItems: 64
                          x-kubernetes-list-type: atomic
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        priorityClassName:
                          type: string
                          description: PriorityClass of the pods.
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
                                description: Name, in the same namespace.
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
                          description: Pod security context, laid over the operator's restricted one.
                          x-kubernetes-preserve-unknown-fields: true
                        serviceAccountName:
                          type: string
                          description: ServiceAccount; absent, the operator makes one.
                          maxLength: 253
                        terminationGracePeriodSeconds:
                          type: integer
                          description: Seconds between the request to stop and the kill. A node needs up to 20 to hand over, then time to close.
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
                          description: Volumes added to the pods, for sidecars.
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
                  description: Where the metadata is; absent, an etcd of three members that the operator runs.
                  x-kubernetes-validations:
                    - rule: "!(has(self.managed) && has(self.external))"
                      message: "at most one of managed and external may be set: remove one"
                  properties:
                    managed:
                      type: object
                      description: An etcd that the operator runs.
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
                              type: string
                              description: Size of each member's volume.
                              maxLength: 20
                              pattern: ^\d{1,15}(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi)?$
                              default: 2Gi
                            storageClassName:
                              type: string
                              description: StorageClass of the volumes; absent, the default one of the Kubernetes cluster.
                              maxLength: 253
                        image:
                          type: string
                          description: "Image of etcd; empty: the operator's choice when the cluster came to its version."
                          maxLength: 512
                          default: ""
                        podTemplate:
                          type: object
                          description: What to add to the pods of this role.
                          properties:
                            labels:
                              type: object
                              description: Labels added to the pods; those of the operator win.
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 4096
                            annotations:
                              type: object
                              description: Annotations added to the pods; those of the operator win.
                              maxProperties: 64
                              additionalProperties:
                                type: string
                                maxLength: 4096
                            resources:
                              type: object
                              description: Requests and limits of the main container.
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
                              description: Taints of Kubernetes nodes that are tolerated.
                              maxItems: 64
                              x-kubernetes-list-type: atomic
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            affinity:
                              type: object
                              description: Affinity; absent, pods of a role avoid each other's nodes.
                              x-kubernetes-preserve-unknown-fields: true
                            topologySpreadConstraints:
                              type: array
                              description: How pods spread over domains.
                              maxItems: 64
                              x-kubernetes-list-type: atomic
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            priorityClassName:
                              type: string
                              description: PriorityClass of the pods.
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
                                    description: Name, in the same namespace.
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
                              description: Pod security context, laid over the operator's restricted one.
                              x-kubernetes-preserve-unknown-fields: true
                            serviceAccountName:
                              type: string
                              description: ServiceAccount; absent, the operator makes one.
                              maxLength: 253
                            terminationGracePeriodSeconds:
                              type: integer
                              description: Seconds between the request to stop and the kill. A node needs up to 20 to hand over, then time to close.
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
                              description: Volumes added to the pods, for sidecars.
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
                      description: An etcd that somebody else runs.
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
                          description: "Prefix of all keys, such as /pika/team/demo; empty: /pika/<namespace>/<name>."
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
                              description: Name, in the same namespace.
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
                              description: Name, in the same namespace.
                              minLength: 1
                              maxLength: 253
                auth:
                  type: object
                  description: The administrator; absent, the operator makes a password.
                  properties:
                    adminSecretRef:
                      type: object
                      description: Password of the user admin.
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
                    - rule: "!has(self.mode) || self.mode != 'Required' || has(self.secretRef) || has(self.certManager)"
                      message: "mode Required needs a certificate: set secretRef or certManager"
                  properties:
                    mode:
                      type: string
                      description: Whether clients may or must use TLS; it changes without a restart. Links within the cluster always do.
                      enum:
                        - Disabled
                        - Preferred
                        - Required
                      default: Disabled
                    secretRef:
                      type: object
                      description: Secret with tls.crt, tls.key and, for connection Secrets, ca.crt. To add or remove it restarts the nodes one at a time.
                      required:
                        - name
                      properties:
                        name:
                          type: string
                          description: Name, in the same namespace.
                          minLength: 1
                          maxLength: 253
                    certManager:
                      type: object
                      description: Have cert-manager issue the certificate.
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
                service:
                  type: object
                  description: The Service that clients connect to.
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
                    announce:
                      type: object
                      description: How nodes announce themselves to clients outside.
                      x-kubernetes-preserve-unknown-fields: true
                placement:
                  type: object
                  description: When and how fast replicas move. Needs feature level 2.
                  properties:
                    rebalance:
                      type: string
                      description: Whether replicas move by themselves to even out the nodes, or wait for `pika rebalance`. Drains and a table's placement move them in both modes.
                      enum:
                        - Automatic
                        - Manual
                      default: Automatic
                    maxConcurrentMoves:
                      type: integer
                      description: Slots that are copied at once. One of less than 64 MiB counts as a fraction.
                      minimum: 1
                      maximum: 64
                      default: 2
                    bandwidthMiBps:
                      type: integer
                      description: Limit of all moves together, in MiB a second.
                      minimum: 1
                      maximum: 10000
                      default: 50
                failover:
                  type: object
                  description: What happens when a leader is lost. Needs feature level 2.
                  properties:
                    mode:
                      type: string
                      description: Whether followers take over by themselves from a node that is lost, or wait for `pika failover`. A node that stops hands over in both modes.
                      enum:
                        - Automatic
                        - Manual
                      default: Automatic
                    detectionSeconds:
                      type: integer
                      description: Seconds without a sign of life after which a node that hangs or is cut off counts as lost. A process that has died is noticed at once.
                      minimum: 1
                      maximum: 300
                      default: 2
                update:
                  type: object
                  description: Rolling updates.
                  properties:
                    paused:
                      type: boolean
                      description: Whether rolling updates stand still.
                      default: false
                    allowInterruption:
                      type: boolean
                      description: Whether an update may interrupt slots that have one replica, or no follower to spare for minInSyncReplicas.
                      default: true
                networkPolicy:
                  type: object
                  description: Who may reach the pods.
                  properties:
                    enabled:
                      type: boolean
                      description: Whether NetworkPolicies are made.
                      default: true
                    clients:
                      type: array
                      description: "Peers, as in a NetworkPolicy, that may connect as clients; absent: everybody, empty: nobody."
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
                      description: Make a ServiceMonitor.
                      default: false
                    prometheusRule:
                      type: boolean
                      description: Make a PrometheusRule.
                      default: false
                    dashboard:
                      type: boolean
                      description: Make a ConfigMap with a Grafana dashboard.
                      default: false
                progressDeadlineSeconds:
                  type: integer
                  description: Seconds without progress after which a change counts as stalled.
                  minimum: 10
                  maximum: 86400
                  default: 600
                suspend:
                  type: boolean
                  description: Run no pods; the data stay.
                  default: false
                deletionPolicy:
                  type: string
                  description: What becomes of the volumes when the PikaCluster is deleted.
                  enum:
                    - Retain
                    - Delete
                  default: Retain
            status:
              type: object
              description: What the operator saw last.
              properties:
                observedGeneration:
                  type: integer
                  description: Generation of the spec that this status is about.
                  minimum: 0
                  maximum: 9007199254740991
                version:
                  type: string
                  description: Version of Pika that the cluster runs or is going to.
                  maxLength: 64
                images:
                  type: object
                  description: What that version was resolved to, for what the spec names no image of; it stays until the version changes.
                  properties:
                    pika:
                      type: string
                      description: Of nodes and managers.
                      maxLength: 512
                    etcd:
                      type: string
                      description: Of a managed etcd.
                      maxLength: 512
                featureLevel:
                  type: string
                  description: Feature level of the cluster. It never goes down; from 2 on, version 0.1.0 cannot run the cluster.
                  maxLength: 16
                clusterID:
                  type: string
                  description: Identity of the cluster, also on its volumes and in etcd.
                  maxLength: 64
                selector:
                  type: string
                  description: Label selector of the node pods, for autoscalers.
                  maxLength: 1024
                managerLeader:
                  type: string
                  description: The manager that leads.
                  maxLength: 253
                epoch:
                  type: integer
                  description: Version of the assignment of slots. While replicas move it is renewed with move.percent.
                  minimum: 0
                  maximum: 9007199254740991
                nodes:
                  type: object
                  description: Counts of storage nodes.
                  properties:
                    desired:
                      type: integer
                      description: Nodes that the spec asks for.
                      minimum: 0
                      maximum: 9007199254740991
                    current:
                      type: integer
                      description: Nodes that are members, ready or not.
                      minimum: 0
                      maximum: 9007199254740991
                    ready:
                      type: integer
                      description: Nodes that are ready.
                      minimum: 0
                      maximum: 9007199254740991
                    updated:
                      type: integer
                      description: Nodes that run the wanted revision.
                      minimum: 0
                      maximum: 9007199254740991
                    summary:
                      type: string
                      description: Ready nodes of the desired ones, such as 3/3.
                      maxLength: 32
                    zones:
                      type: array
                      description: The same, zone by zone.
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
                            description: Nodes that are members there.
                            minimum: 0
                            maximum: 9007199254740991
                          ready:
                            type: integer
                            description: Of them, those that are ready.
                            minimum: 0
                            maximum: 9007199254740991
                tables:
                  type: object
                  description: Counts of tables.
                  properties:
                    total:
                      type: integer
                      description: Tables that there are.
                      minimum: 0
                      maximum: 9007199254740991
                    ready:
                      type: integer
                      description: Tables that are ready.
                      minimum: 0
                      maximum: 9007199254740991
                slots:
                  type: object
                  description: Counts of slots.
                  properties:
                    total:
                      type: integer
                      description: Slots that there are.
                      minimum: 0
                      maximum: 9007199254740991
                    withLeader:
                      type: integer
                      description: Slots that have a leader which takes writes.
                      minimum: 0
                      maximum: 9007199254740991
                    underReplicated:
                      type: integer
                      description: Slots with fewer replicas in sync than wanted.
                      minimum: 0
                      maximum: 9007199254740991
                    migrating:
                      type: integer
                      description: Slots that are moving. From one count above 0 to another it changes only with the rest of the status.
                      minimum: 0
                      maximum: 9007199254740991
                    summary:
                      type: string
                      description: Slots with a leader of all, such as 64/64.
                      maxLength: 32
                move:
                  type: object
                  description: Progress of the replicas that move; absent while none do.
                  properties:
                    percent:
                      type: integer
                      description: In steps of five.
                      minimum: 0
                      maximum: 100
                storageBytes:
                  type: integer
                  format: int64
                  description: Bytes stored, to two digits.
                  minimum: 0
                  maximum: 9007199254740991
                usageTime:
                  type: string
                  format: date-time
                  description: "When the figures of what is stored were last changed: another number of keys within half a minute, bytes alone after five minutes."
                  pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                tls:
                  type: object
                  description: The cluster's certificates.
                  properties:
                    notAfter:
                      type: string
                      format: date-time
                      description: When the first of the inner ones ends.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    clients:
                      type: object
                      description: TLS for clients, where the nodes have a certificate for it.
                      properties:
                        mode:
                          type: string
                          description: The mode that all nodes have.
                          enum:
                            - Disabled
                            - Preferred
                            - Required
                        notAfter:
                          type: string
                          format: date-time
                          description: When the certificate ends.
                          pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                        host:
                          type: string
                          description: A name of the Service that the certificate is good for.
                          maxLength: 253
                conditions:
                  type: array
                  description: The state, aspect by aspect.
                  maxItems: 32
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - type
                  items:
                    type: object
                    description: One aspect of the state.
                    required:
                      - type
                      - status
                      - reason
                      - message
                      - lastTransitionTime
                    properties:
                      type:
                        type: string
                        description: What it is about, such as Ready.
                        minLength: 1
                        maxLength: 64
                      status:
                        type: string
                        description: Whether it holds.
                        enum:
                          - "True"
                          - "False"
                          - Unknown
                      reason:
                        type: string
                        description: Why, as one word for programs.
                        minLength: 1
                        maxLength: 128
                      message:
                        type: string
                        description: "Why, for people: what is wrong, where, and what to do."
                        maxLength: 4096
                      observedGeneration:
                        type: integer
                        description: Generation of the spec that it was computed from.
                        minimum: 0
                        maximum: 9007199254740991
                      lastTransitionTime:
                        type: string
                        format: date-time
                        description: When status last changed, or, of Reconciling, the generation that it is about.
                        pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
              message: "metadata.name must be at most 40 lower-case letters, digits and '-', starting with a letter (RFC 1035): names of children are made from it"
            - rule: "!has(oldSelf.spec.nodes.zones) || !has(self.status) || !has(self.status.nodes) || !has(self.status.nodes.zones) || (has(self.status.featureLevel) && self.status.featureLevel != '1') || oldSelf.spec.nodes.zones.all(zone, (has(self.spec.nodes.zones) && self.spec.nodes.zones.exists(kept, kept.name == zone.name)) || !self.status.nodes.zones.exists(used, used.name == zone.name && has(used.nodes) && used.nodes > 0))"
              message: "a zone that still has nodes cannot be removed from spec.nodes.zones at feature level 1, where replicas do not move: put it back until status.featureLevel is 2"
