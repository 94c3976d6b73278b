# Written by `make docs`; a test compares it with the program.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: pikatables.pika.io
  labels:
    app.kubernetes.io/part-of: pika
    app.kubernetes.io/version: 0.2.0
spec:
  group: pika.io
  scope: Namespaced
  names:
    kind: PikaTable
    listKind: PikaTableList
    plural: pikatables
    singular: pikatable
    shortNames:
      - pkt
    categories:
      - pika
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
          description: Whether all is as it should be.
        - name: Cluster
          type: string
          jsonPath: .spec.clusterRef.name
          description: Its PikaCluster.
        - name: Slots
          type: string
          jsonPath: .status.slots.summary
          description: Slots with a leader of all.
        - name: Replicas
          type: integer
          jsonPath: .status.replicas
          description: Replicas of each slot.
        - name: Consistency
          type: string
          jsonPath: .spec.consistency
          description: How writes are confirmed.
        - name: Keys
          type: integer
          jsonPath: .status.keys
          description: Keys, rounded.
        - name: Size
          type: integer
          jsonPath: .status.bytes
          description: Bytes, rounded.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: How long ago it was created.
        - name: Status
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
          description: Why.
        - name: Message
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].message
          description: Why, in words.
          priority: 1
      selectableFields:
        - jsonPath: .spec.clusterRef.name
      schema:
        openAPIV3Schema:
          type: object
          description: "A table of a Pika cluster: a named keyspace with slots, replicas and a password of its own."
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
              description: What the table should be.
              required:
                - clusterRef
              x-kubernetes-validations:
                - rule: self.clusterRef.name == oldSelf.clusterRef.name
                  message: "spec.clusterRef cannot be changed: this PikaTable is a table of another cluster. For a table of the same name in each cluster, give this object another metadata.name, and the table's name as spec.tableName, such as tableName: default"
                - rule: "(has(self.slots) ? self.slots : 64) == (has(oldSelf.slots) ? oldSelf.slots : 64)"
                  message: "spec.slots cannot be changed: make a new table and copy"
                - rule: "(has(self.consistency) ? self.consistency : 'Asynchronous') == (has(oldSelf.consistency) ? oldSelf.consistency : 'Asynchronous')"
                  message: "spec.consistency cannot be changed: make a new table and copy"
                - rule: "(has(self.distribution) ? self.distribution : 'Hash') == (has(oldSelf.distribution) ? oldSelf.distribution : 'Hash')"
                  message: "spec.distribution cannot be changed: make a new table and copy"
                - rule: "!has(self.tableName) || self.tableName == '' || (self.tableName != 'admin' && self.tableName.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$'))"
                  message: spec.tableName must be at most 40 lower-case letters, digits and '-', starting with a letter, and not 'admin', which is the administrator
                - rule: "!has(self.minInSyncReplicas) || self.minInSyncReplicas < (has(self.replicas) ? self.replicas : 2)"
                  message: spec.minInSyncReplicas counts followers, so it must be below spec.replicas, which is 2 where it is absent
              properties:
                clusterRef:
                  type: object
                  description: The PikaCluster that it is in.
                  required:
                    - name
                  properties:
                    name:
                      type: string
                      description: Name, in the same namespace.
                      minLength: 1
                      maxLength: 253
                tableName:
                  description: "Name in the cluster, which clients use in AUTH; empty: metadata.name."
                  default: ""
                  type: string
                  maxLength: 40
                slots:
                  type: integer
                  description: Number of slots, a power of two. A table of one slot behaves as one Redis.
                  enum:
                    - 1
                    - 2
                    - 4
                    - 8
                    - 16
                    - 32
                    - 64
                    - 128
                    - 256
                    - 512
                    - 1024
                    - 2048
                    - 4096
                    - 8192
                    - 16384
                  minimum: -9007199254740991
                  maximum: 9007199254740991
                  default: 64
                replicas:
                  type: integer
                  description: "Replicas of each slot, the leader included; absent: two, or one where there is one node."
                  minimum: 1
                  maximum: 7
                minInSyncReplicas:
                  type: integer
                  description: "Followers that must have a write before it is answered; with fewer in sync, writes are refused. Below replicas; absent: 0. Needs feature level 2."
                  minimum: 0
                  maximum: 6
                consistency:
                  type: string
                  description: Whether a write is answered before or after a majority of replicas has it.
                  enum:
                    - Asynchronous
                    - Consistent
                  default: Asynchronous
                distribution:
                  type: string
                  description: How keys are spread over slots.
                  enum:
                    - Hash
                  default: Hash
                passwordSecretRef:
                  type: object
                  description: "Password of the table; absent: none is needed."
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
                connectionSecret:
                  type: string
                  description: "Name of a Secret that the operator keeps for applications, with host, port, username, password, uri and ca.crt; absent or empty: none."
                  maxLength: 253
                  pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                clientRouting:
                  type: string
                  description: Whether a node forwards what another one leads, or redirects the client as Redis Cluster does.
                  enum:
                    - Forward
                    - Redirect
                  default: Forward
                quota:
                  type: object
                  description: Limits of the table.
                  properties:
                    maxBytes:
                      type: string
                      description: Bytes of keys and values.
                      maxLength: 20
                      pattern: ^\d{1,15}(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi)?$
                    maxOpsPerSecond:
                      type: integer
                      description: Commands a second.
                      minimum: 1
                      maximum: 9007199254740991
                leaders:
                  type: string
                  description: "Spread: the slots lead on all nodes. Together: all are on the same nodes and have one leader. It can be changed; absent: Spread. Together needs feature level 2."
                  enum:
                    - Spread
                    - Together
                placement:
                  type: object
                  description: "Where its slots may be: on nodes that both lists allow. Replicas move when it changes. Absent: anywhere. Needs feature level 2."
                  properties:
                    zones:
                      type: array
                      description: "Zones that may hold it; empty: all."
                      maxItems: 16
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        maxLength: 63
                    nodes:
                      type: array
                      description: "Nodes that may hold it, by the names of their pods; empty: all."
                      maxItems: 256
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        maxLength: 63
                deletionPolicy:
                  type: string
                  description: What becomes of the data when the PikaTable is deleted.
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
                replicas:
                  type: integer
                  description: Replicas of each slot, when the spec leaves them out.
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
                keys:
                  type: integer
                  format: int64
                  description: Keys, to two digits.
                  minimum: 0
                  maximum: 9007199254740991
                bytes:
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
                address:
                  type: string
                  description: Where clients connect to.
                  maxLength: 512
                binding:
                  type: object
                  description: The connection Secret once it is there, where the Service Binding specification looks for it.
                  properties:
                    name:
                      type: string
                      description: Name of the Secret.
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
            - rule: "(has(self.spec.tableName) && self.spec.tableName != '' ? self.spec.tableName : self.metadata.name) == (has(oldSelf.spec.tableName) && oldSelf.spec.tableName != '' ? oldSelf.spec.tableName : oldSelf.metadata.name)"
              message: "spec.tableName cannot be changed: make a new table and copy"
            - rule: self.metadata.name != 'admin' || (has(self.spec.tableName) && self.spec.tableName != '')
              message: "a table may not be called 'admin', which is the administrator: set another name or spec.tableName"
