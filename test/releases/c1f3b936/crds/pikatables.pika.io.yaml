# Written by `make docs`; a test compares it with the program.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: pikatables.pika.io
  labels:
    app.kubernetes.io/part-of: pika
    servicebinding.io/provisioned-service: "true"
    app.kubernetes.io/version: 0.8.0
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
          description: Status of the Ready condition.
        - name: Cluster
          type: string
          jsonPath: .spec.clusterRef.name
          description: Its PikaCluster.
        - name: Slots
          type: string
          jsonPath: .status.slots.summary
          description: Slots with a leader and all slots.
        - name: Replicas
          type: integer
          jsonPath: .status.replicas
          description: Replicas of each slot.
        - name: Mode
          type: string
          jsonPath: .status.mode
          description: When writes are acknowledged.
        - name: Keys
          type: integer
          jsonPath: .status.keys
          description: Keys, rounded.
        - name: Size
          type: string
          jsonPath: .status.size
          description: Keys and values, rounded.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: How long ago it was created.
        - name: Status
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
          description: Reason of the Ready condition.
        - name: Restored
          type: integer
          jsonPath: .status.restore.percent
          description: Percentage of spec.restore that is done.
          priority: 1
        - name: Quota
          type: string
          jsonPath: .status.quota.summary
          description: Size and quota.maxBytes.
          priority: 1
        - name: Distribution
          type: string
          jsonPath: .spec.distribution
          description: How keys are spread over slots.
          priority: 1
        - name: Indexed
          type: integer
          jsonPath: .status.orderedKeys.percent
          description: Percentage of the ordered index that is built.
          priority: 1
        - name: ReadOnly
          type: string
          jsonPath: .status.conditions[?(@.type=="ReadOnly")].status
          description: Whether spec.readOnly is in force.
          priority: 1
        - name: Lag
          type: integer
          jsonPath: .status.standby.lagSeconds
          description: Seconds by which a standby is behind its source.
          priority: 1
        - name: Leaders
          type: string
          jsonPath: .status.leaders
          description: Together or Spread.
        - name: Message
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].message
          description: Message of the Ready condition.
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
              description: Desired state of the table.
              required:
                - clusterRef
              x-kubernetes-validations:
                - rule: self.clusterRef.name == oldSelf.clusterRef.name
                  message: "spec.clusterRef cannot be changed: this PikaTable belongs to another cluster. For a table of the same name in each cluster, give this object another metadata.name and put the table's name in spec.tableName, such as tableName: default"
                - rule: "(has(self.distribution) && self.distribution == 'Range') || (has(self.slots) ? self.slots : 64) == (has(oldSelf.slots) ? oldSelf.slots : 64)"
                  message: "spec.slots cannot be changed: create a new table and copy the data with pika import"
                - rule: "!(has(self.distribution) && self.distribution == 'Range') || has(self.splitKeys)"
                  message: "spec.splitKeys must be set with distribution Range: n keys make n + 1 ranges"
                - rule: (has(self.distribution) && self.distribution == 'Range') || !has(self.splitKeys)
                  message: "spec.splitKeys has no meaning with distribution Hash: set distribution to Range, or leave it out"
                - rule: "!(has(self.distribution) && self.distribution == 'Range') || !has(self.orderedKeys) || self.orderedKeys"
                  message: "spec.orderedKeys cannot be false with distribution Range, which always keeps keys in order: leave it out"
                - rule: "!(has(self.distribution) && self.distribution == 'Range') || !has(self.clientRouting) || self.clientRouting != 'Redirect'"
                  message: "spec.clientRouting cannot be Redirect with distribution Range, because cluster clients find a key's node by its hash: use Forward or Standalone"
                - rule: (has(self.distribution) && self.distribution == 'Range') == (has(oldSelf.distribution) && oldSelf.distribution == 'Range')
                  message: "spec.distribution cannot be changed: create a new table and copy the data with pika import, or restore a backup into it with spec.restore"
                - rule: "!has(self.splitKeys) || !has(oldSelf.splitKeys) || self.splitKeys == oldSelf.splitKeys"
                  message: "spec.splitKeys cannot be changed: create a new table and copy the data with pika import, or restore a backup into it with spec.restore"
                - rule: (has(self.keyCount) && self.keyCount == 'Approximate') == (has(oldSelf.keyCount) && oldSelf.keyCount == 'Approximate')
                  message: "spec.keyCount cannot be changed: create a new table and copy the data with pika import, or restore a backup into it with spec.restore"
                - rule: "!(has(self.keyCount) && self.keyCount == 'Approximate') || !(has(self.distribution) && self.distribution == 'Range')"
                  message: "spec.distribution cannot be Range with keyCount Approximate, because a Range table has ordered keys: use Hash, or use a table with keyCount Exact"
                - rule: "!(has(self.keyCount) && self.keyCount == 'Approximate') || !has(self.orderedKeys) || !self.orderedKeys"
                  message: "spec.orderedKeys cannot be true with keyCount Approximate, because the ordered index must know which keys are new: leave it out, or use a table with keyCount Exact"
                - rule: "!(has(self.keyCount) && self.keyCount == 'Approximate') || !has(self.quota) || !has(self.quota.maxBytes)"
                  message: "spec.quota.maxBytes cannot be set with keyCount Approximate, because the table's size can be too high: leave it out, or use a table with keyCount Exact"
                - rule: "!has(self.access) || !has(self.passwordSecretRef)"
                  message: "spec.access cannot be Open in a table with a password: remove spec.access, or remove spec.passwordSecretRef to open the table"
                - rule: "!has(self.tableName) || self.tableName == '' || (self.tableName != 'admin' && self.tableName.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$'))"
                  message: spec.tableName must be at most 40 lower-case letters, digits and '-', starting with a letter, and not 'admin', which is the administrator
                - rule: "!has(self.minInSyncReplicas) || self.minInSyncReplicas < (has(self.replicas) ? self.replicas : (has(self.consistency) && self.consistency == 'Consistent') ? 3 : 2)"
                  message: spec.minInSyncReplicas counts followers, so it must be below spec.replicas, which defaults to 2, or to 3 in a consistent table
                - rule: "!(has(self.consistency) && self.consistency == 'Consistent') || !has(self.replicas) || self.replicas != 2"
                  message: "spec.replicas must be 1 or at least 3 in a consistent table: a majority of two is both, so the loss of either would stop the table"
                - rule: "!(has(self.replication) && self.replication == 'Asynchronous') || !(has(self.consistency) && self.consistency == 'Consistent')"
                  message: "spec.replication cannot be Asynchronous with consistency: Consistent, which waits for a majority of the replicas: remove one of the two fields"
                - rule: "!(has(self.replication) && self.replication == 'Asynchronous') || !has(self.minInSyncReplicas) || self.minInSyncReplicas == 0"
                  message: "spec.replication cannot be Asynchronous with minInSyncReplicas, which waits for followers: remove one of the two fields"
                - rule: "!(has(oldSelf.consistency) && oldSelf.consistency == 'Consistent') || !has(self.leaders) || !has(oldSelf.leaders) || self.leaders == oldSelf.leaders"
                  message: "spec.leaders cannot be changed in a consistent table: remove spec.consistency, wait until the table is Ready, and then change it"
                - rule: "!has(self.replicaOf) || !has(self.restore)"
                  message: "spec.restore cannot be combined with spec.replicaOf, which fills the table itself: remove one"
                - rule: "!has(self.replicaOf) || has(self.replicaOf.promote) || !has(self.consistency) || self.consistency != 'Consistent'"
                  message: "spec.consistency cannot be Consistent in a standby, which logs only what its source has logged: set it together with spec.replicaOf.promote, or later"
                - rule: "!has(self.replicaOf) || has(self.replicaOf.promote) || !has(self.quota) || !has(self.quota.maxBytes)"
                  message: "spec.quota.maxBytes cannot be set in a standby, which must hold all that its source has: set it together with spec.replicaOf.promote, or later"
              properties:
                clusterRef:
                  type: object
                  description: The PikaCluster that holds the table. It cannot be changed.
                  required:
                    - name
                  properties:
                    name:
                      type: string
                      description: Name of the object, in the same namespace.
                      minLength: 1
                      maxLength: 253
                tableName:
                  description: Name of the table in the cluster, which clients send as the user name in AUTH. Defaults to metadata.name.
                  default: ""
                  type: string
                  maxLength: 40
                slots:
                  type: integer
                  description: Number of slots, a power of two. It cannot be changed. A table with one slot behaves like a single Redis server. Ignored with distribution Range. A standby has the slots of its source.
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
                  description: Number of replicas of each slot, including the leader. Defaults to 2, or to 1 in a cluster with one node. A consistent table defaults to 3 and cannot have 2.
                  minimum: 1
                  maximum: 7
                replication:
                  type: string
                  description: Synchronous acknowledges a write once the leader has synced it to disk and every in-sync follower has it. Asynchronous acknowledges it at once, and can lose it in a failure. Defaults to Synchronous. Below feature level 8, both run asynchronously. It can be changed.
                  enum:
                    - Synchronous
                    - Asynchronous
                minInSyncReplicas:
                  type: integer
                  description: With fewer in-sync followers than this, a synchronous table refuses writes. Must be less than replicas. Defaults to 0. It excludes replication Asynchronous, and has no effect in a consistent table.
                  minimum: 0
                  maximum: 6
                consistency:
                  type: string
                  description: "Consistent acknowledges a write once a majority of the replicas has synced it, and lets the replicas elect their leader. Asynchronous is the same as leaving the field out: replication then decides, and defaults to Synchronous. It can be changed."
                  enum:
                    - Asynchronous
                    - Consistent
                distribution:
                  type: string
                  description: How keys are spread over slots. Hash uses Redis Cluster's rule. Range gives each slot a range of keys between two splitKeys, and implies orderedKeys. It cannot be changed.
                  enum:
                    - Hash
                    - Range
                  default: Hash
                splitKeys:
                  type: array
                  description: "With distribution Range, the first key of each range but the first: n keys make n + 1 ranges. Each has 1 to 256 bytes, and they ascend by their UTF-8 bytes. They cannot be changed."
                  minItems: 1
                  maxItems: 1023
                  x-kubernetes-list-type: atomic
                  x-kubernetes-validations:
                    - rule: "![0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].exists(a, [0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].exists(b, 32 * a + b > 0 && 32 * a + b < size(self) && self[32 * a + b] in [self[32 * a + b - 1]]))"
                      message: "a split key repeats the key before it: list each key once"
                      messageExpression: "'spec.splitKeys[%d] repeats the key before it: list each key once'.format([[0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].filter(a, [0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].exists(b, 32 * a + b > 0 && 32 * a + b < size(self) && self[32 * a + b] in [self[32 * a + b - 1]])).map(a, 32 * a + [0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].filter(b, 32 * a + b > 0 && 32 * a + b < size(self) && self[32 * a + b] in [self[32 * a + b - 1]])[0])[0]])"
                    - rule: "![0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].exists(a, [0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].exists(b, 32 * a + b > 0 && 32 * a + b < size(self) && ![dyn(self[32 * a + b - 1]), dyn(self[32 * a + b])].isSorted()))"
                      message: "a split key is out of order: sort the keys by their UTF-8 bytes, as LC_ALL=C sort does"
                      messageExpression: "'spec.splitKeys[%d] is out of order: sort the keys by their UTF-8 bytes, as LC_ALL=C sort does'.format([[0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].filter(a, [0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].exists(b, 32 * a + b > 0 && 32 * a + b < size(self) && ![dyn(self[32 * a + b - 1]), dyn(self[32 * a + b])].isSorted())).map(a, 32 * a + [0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31].filter(b, 32 * a + b > 0 && 32 * a + b < size(self) && ![dyn(self[32 * a + b - 1]), dyn(self[32 * a + b])].isSorted())[0])[0]])"
                  items:
                    type: string
                    minLength: 1
                    maxLength: 256
                    x-kubernetes-validations:
                      - rule: size(bytes(self)) <= 256
                        message: "a split key has at most 256 bytes in UTF-8: use a prefix of the key"
                orderedKeys:
                  type: boolean
                  description: Keeps an ordered index of the keys, so that KEYS and SCAN with a prefix and the range commands read only what they return. It can be changed, and the index is built in the background. Defaults to false, to true with distribution Range, and to the source's value in a standby.
                keyCount:
                  type: string
                  description: Approximate overwrites strings without reading them from disk. DBSIZE and the table's size can then be too high, and expired keys are removed later. It excludes quota.maxBytes and ordered keys. Defaults to Exact. It cannot be changed.
                  enum:
                    - Exact
                    - Approximate
                passwordSecretRef:
                  type: object
                  description: Password of the table. A password under <key>-previous in the same Secret is accepted too. If unset, an existing table keeps its password, and a new one gets a generated password. Under pika up, a new table gets none.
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
                access:
                  type: string
                  description: Open lets anybody who can connect use the table, and removes the password that it had. It excludes passwordSecretRef. A new standby needs one of the two.
                  enum:
                    - Open
                connectionSecret:
                  type: string
                  description: Name of a Secret that the operator maintains for applications, with host, port, username, password, combined-password, uri, url and ca.crt. Defaults to <PikaTable>-connection if the operator generated the table's password. Otherwise, or if empty, there is no such Secret.
                  maxLength: 253
                  pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                connectionSecretOmitsSsl:
                  type: boolean
                  description: Leaves the key ssl out of the connection Secrets of the table and its users. Spring Boot 3.1 and later needs this with Spring Cloud Bindings. Defaults to false.
                deliverTo:
                  type: array
                  description: "Secrets in other namespaces that the operator fills with the keys of the connection Secret. Each must exist, with the annotation pika.io/connection-from: <namespace>/<cluster>/<table>. The Secret of passwordSecretRef needs the annotation pika.io/password-of: <cluster>/<table>. pika up ignores this field."
                  maxItems: 64
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - namespace
                    - name
                  items:
                    type: object
                    description: A Secret that its team creates.
                    required:
                      - namespace
                      - name
                    properties:
                      namespace:
                        type: string
                        description: Namespace of the Secret.
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      name:
                        type: string
                        description: Name of the Secret.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                users:
                  type: array
                  description: Users with limited rights in this table.
                  maxItems: 128
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - name
                  items:
                    type: object
                    description: A user of the table.
                    required:
                      - name
                      - passwordSecretRef
                      - rules
                    x-kubernetes-validations:
                      - rule: "!self.rules.matches('(^|[[:space:]])[<>#!]')"
                        message: "rules may not contain a password or its hash (>, <, #, !): put the password into the Secret of passwordSecretRef"
                        fieldPath: .rules
                    properties:
                      name:
                        type: string
                        description: Name of the user. It logs in as <table>_<name>.
                        minLength: 1
                        maxLength: 63
                        pattern: ^[0-9A-Za-z]([0-9A-Za-z.-]*[0-9A-Za-z])?$
                      passwordSecretRef:
                        type: object
                        description: Password of the user. A password under <key>-previous in the same Secret is accepted too.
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
                      rules:
                        type: string
                        description: Redis ACL rules without passwords, such as +@read ~app:*. The user starts with no rights, and is on unless the rules say off.
                        maxLength: 4096
                      readFrom:
                        type: string
                        description: With Local, the node that the user is connected to answers its reads if that node has a fresh replica. Such a read can be a second old, so do not use it for locks or queues. Defaults to Leader.
                        enum:
                          - Leader
                          - Local
                      connectionSecret:
                        type: string
                        description: Name of a Secret that the operator maintains with this user's login, like the table's connectionSecret.
                        maxLength: 253
                        pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                      deliverTo:
                        type: array
                        description: Secrets that the operator fills with this user's login, like the table's deliverTo. Their annotation pika.io/connection-from ends with /<user>.
                        maxItems: 16
                        x-kubernetes-list-type: map
                        x-kubernetes-list-map-keys:
                          - namespace
                          - name
                        items:
                          type: object
                          description: A Secret that its team creates.
                          required:
                            - namespace
                            - name
                          properties:
                            namespace:
                              type: string
                              description: Namespace of the Secret.
                              maxLength: 63
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            name:
                              type: string
                              description: Name of the Secret.
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                clientRouting:
                  type: string
                  description: Forward sends a command on to the slot's leader. Redirect redirects the client, as Redis Cluster does. Standalone forwards, and describes the table as one Redis without cluster support.
                  enum:
                    - Forward
                    - Redirect
                    - Standalone
                  default: Forward
                redisVersion:
                  type: string
                  description: The Redis version that the table reports, and whose reply formats it uses. Defaults to 7.0.
                  enum:
                    - "7.0"
                    - "7.4"
                modules:
                  type: array
                  description: "The modules that MODULE LIST, HELLO and INFO name, for libraries that look there: json as ReJSON, and bloom as bf. The JSON and BF commands work without it. It can be changed."
                  maxItems: 2
                  x-kubernetes-list-type: atomic
                  items:
                    type: string
                    enum:
                      - json
                      - bloom
                quota:
                  type: object
                  description: Limits of the table.
                  x-kubernetes-validations:
                    - rule: "!has(self.evictionPolicy) || self.evictionPolicy == 'noeviction' || has(self.maxBytes)"
                      message: spec.quota.evictionPolicy needs quota.maxBytes, the size at which keys are evicted
                  properties:
                    maxBytes:
                      description: Maximum size of the keys and values of one replica, uncompressed. If unset, there is no limit.
                      maxLength: 20
                      pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                      x-kubernetes-validations:
                        - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                          message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                      x-kubernetes-int-or-string: true
                    maxOpsPerSecond:
                      type: integer
                      description: Maximum number of commands per second at all nodes together. Further commands are delayed.
                      minimum: 1
                      maximum: 9007199254740991
                    evictionPolicy:
                      type: string
                      description: Which keys are deleted at maxBytes, as Redis's maxmemory-policy. Defaults to noeviction, which refuses writes with OOM instead.
                      enum:
                        - noeviction
                        - allkeys-lru
                        - allkeys-lfu
                        - allkeys-random
                        - volatile-lru
                        - volatile-lfu
                        - volatile-random
                        - volatile-ttl
                    maxConnections:
                      type: integer
                      description: Maximum number of the table's client connections at each node. Further ones are refused.
                      minimum: 1
                      maximum: 9007199254740991
                priority:
                  type: string
                  description: "Weight of the table when tables compete for a node's thread: 1 for Low, 4 for Normal and 16 for High. It can be changed. Defaults to Normal."
                  enum:
                    - Low
                    - Normal
                    - High
                readOnly:
                  type: boolean
                  description: If true, all nodes refuse writes with a READONLY error. The condition ReadOnly says when that is in force. Keys still expire. It can be changed. Defaults to false.
                leaders:
                  type: string
                  description: Together gives all slots one leader, so commands over any keys are atomic, as in one Redis. Spread distributes the slots over all nodes, for a table that outgrows one. A new table defaults to Together, to Spread with clientRouting Redirect or distribution Range, and to its source's value with restore or replicaOf. If unset, an existing table keeps its value. It can be changed unless the table is consistent.
                  enum:
                    - Spread
                    - Together
                placement:
                  type: object
                  description: Restricts the table to nodes that both lists allow. Replicas move when this changes.
                  properties:
                    zones:
                      type: array
                      description: Zones that may hold the table. If empty, all zones may.
                      maxItems: 16
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        maxLength: 63
                    nodes:
                      type: array
                      description: Nodes that may hold the table, by pod name. If empty, all nodes may.
                      maxItems: 256
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        maxLength: 63
                restore:
                  type: object
                  description: Fills the new table from an archive. Clients are refused until that is complete. It can be set only when the PikaTable is created.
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
                    - rule: has(self.time) || !has(self.clock)
                      message: "clock says whose time `time` is: set time, or remove clock"
                    - rule: "!(has(self.time) && has(self.backup))"
                      message: "at most one of time and backup may be set: remove one"
                  properties:
                    url:
                      type: string
                      description: "Where the archive is: s3://bucket/prefix or file:///directory. Defaults to the cluster's spec.backup."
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
                    table:
                      type: string
                      description: Name of the table in the archive. Defaults to this table's name.
                      maxLength: 40
                      pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                    time:
                      type: string
                      description: The moment to restore, with its time zone, such as 2026-12-27T09:30:00Z or "2026-12-27 10:30 +0100". Without time and backup, it is the latest one.
                      maxLength: 40
                      pattern: ^((?:\d\d(?:0[48]|[2468][048]|[13579][26])|(?:[02468][048]|[13579][26])00)-02-29|\d{4}-(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31))[Tt ]((?:[01]\d|2[0-3]):[0-5]\d)(?::([0-5]\d)(?:[.,](\d+))?)? ?(?:[Zz]|UTC|GMT|([-+])((?:[01]\d|2[0-3]))(?::?([0-5]\d))?)$
                      x-kubernetes-validations:
                        - rule: "!self.matches(r'^(?:now|(?:\\d{1,6} ?(?:s|secs?|seconds?|m|mins?|minutes?|h|hours?|d|days?|w|weeks?) ?){1,4}(?:ago)?)$')"
                          message: "time is relative, and would name another moment each time the resource is read: give a time such as 2026-12-27T09:30:00Z"
                        - rule: "!self.matches(r'^\\d{4}-\\d\\d-\\d\\d[Tt ]\\d\\d:\\d\\d(?::\\d\\d(?:[.,]\\d+)?)?$')"
                          message: "time has no time zone: add Z for UTC, or an offset such as +01:00"
                    clock:
                      type: string
                      description: "Needed only if the restore fails because a clock was wrong. Table: `time` is a time of the table's log. Store: restore what the store had at `time` by its own clock."
                      enum:
                        - Table
                        - Store
                    expiries:
                      type: string
                      description: What becomes of the expiries of keys and hash fields. Keep (the default) leaves out what has expired since the moment. Shift gives each the time that it had left then. Drop removes them.
                      enum:
                        - Keep
                        - Shift
                        - Drop
                    backup:
                      type: string
                      description: Name of the backup to restore.
                      minLength: 1
                      maxLength: 200
                      pattern: ^[0-9a-z]([0-9a-z.-]*[0-9a-z])?$
                    clusterID:
                      type: string
                      description: ID of the archived cluster. Needed only if several clusters in the archive have such a table.
                      maxLength: 32
                      pattern: ^[0-9a-f]{32}$
                    clientCertificateSecretRef:
                      type: object
                      description: Secret with tls.crt and tls.key that the restore presents, if the cluster has tls.clientCertificates.
                      required:
                        - name
                      properties:
                        name:
                          type: string
                          description: Name of the object, in the same namespace.
                          minLength: 1
                          maxLength: 253
                    scratch:
                      type: object
                      description: A temporary volume on which the restore rebuilds the archived slots. Defaults to an emptyDir.
                      required:
                        - size
                      properties:
                        size:
                          description: Size of the volume.
                          maxLength: 20
                          pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                          x-kubernetes-validations:
                            - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                              message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                          x-kubernetes-int-or-string: true
                        storageClassName:
                          type: string
                          description: StorageClass of the volume. Defaults to the default StorageClass of Kubernetes.
                          maxLength: 253
                    podTemplate:
                      type: object
                      description: "Settings for the restore's pod: only resources, nodeSelector, tolerations, affinity, priorityClassName and serviceAccountName. Except for resources and affinity, the pod takes what is unset from the cluster's spec.backup.podTemplate."
                      properties:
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
                        priorityClassName:
                          type: string
                          description: PriorityClass of the pods.
                          maxLength: 253
                        serviceAccountName:
                          type: string
                          description: ServiceAccount of the pods. By default the operator creates one.
                          maxLength: 253
                replicaOf:
                  type: object
                  description: Makes the new table a standby, which follows another table's archive and refuses writes until it is promoted. It takes slots, splitKeys and leaders from its source. It can be set only when the PikaTable is created, and removed only after the promotion.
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
                  properties:
                    url:
                      type: string
                      description: "Where the source's archive is: s3://bucket/prefix or file:///directory. It cannot be changed."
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
                    table:
                      type: string
                      description: Name of the source table in the archive. Defaults to this table's name. It cannot be changed.
                      maxLength: 40
                      pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                    clusterID:
                      type: string
                      description: ID of the archived cluster. Needed only if several clusters in the archive have such a table.
                      maxLength: 32
                      pattern: ^[0-9a-f]{32}$
                    delaySeconds:
                      type: integer
                      description: How far the standby stays behind its source. The source's retention must be longer. Defaults to 0.
                      minimum: 0
                      maximum: 2592000
                    promote:
                      type: object
                      description: Opens the table for writes. Without backup and time, all that the archive has is applied first. It cannot be removed, and can be changed until the table is promoted.
                      x-kubernetes-validations:
                        - rule: "!(has(self.time) && has(self.backup))"
                          message: "at most one of time and backup may be set: remove one"
                      properties:
                        backup:
                          type: string
                          description: Name of a backup of the source, at which the standby stops.
                          minLength: 1
                          maxLength: 200
                          pattern: ^[0-9a-z]([0-9a-z.-]*[0-9a-z])?$
                        time:
                          type: string
                          description: The source's moment at which the standby stops, with its time zone, such as 2026-12-27T09:30:00Z.
                          maxLength: 40
                          pattern: ^((?:\d\d(?:0[48]|[2468][048]|[13579][26])|(?:[02468][048]|[13579][26])00)-02-29|\d{4}-(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31))[Tt ]((?:[01]\d|2[0-3]):[0-5]\d)(?::([0-5]\d)(?:[.,](\d+))?)? ?(?:[Zz]|UTC|GMT|([-+])((?:[01]\d|2[0-3]))(?::?([0-5]\d))?)$
                          x-kubernetes-validations:
                            - rule: "!self.matches(r'^(?:now|(?:\\d{1,6} ?(?:s|secs?|seconds?|m|mins?|minutes?|h|hours?|d|days?|w|weeks?) ?){1,4}(?:ago)?)$')"
                              message: "time is relative, and would name another moment each time the resource is read: give a time such as 2026-12-27T09:30:00Z"
                            - rule: "!self.matches(r'^\\d{4}-\\d\\d-\\d\\d[Tt ]\\d\\d:\\d\\d(?::\\d\\d(?:[.,]\\d+)?)?$')"
                              message: "time has no time zone: add Z for UTC, or an offset such as +01:00"
                        expiries:
                          type: string
                          description: What becomes of the expiries of keys and hash fields, as in spec.restore. Keep (the default) loses what has expired since the moment.
                          enum:
                            - Keep
                            - Shift
                            - Drop
                        acceptLoss:
                          type: boolean
                          description: Opens the table even if a follower lags. Without backup and time, it also opens if it cannot advance for 15 s, or if its slots stay at different moments. Writes may then be missing, and in the last case transactions may be incomplete. Defaults to false.
                    scratch:
                      type: object
                      description: A temporary volume on which the replicator keeps logs and rebuilds slots. Defaults to an emptyDir.
                      required:
                        - size
                      properties:
                        size:
                          description: Size of the volume.
                          maxLength: 20
                          pattern: ^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$
                          x-kubernetes-validations:
                            - rule: type(self) == string && self.matches(r'^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$')
                              message: "must be an amount such as 10Gi or 1.5Gi: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m"
                          x-kubernetes-int-or-string: true
                        storageClassName:
                          type: string
                          description: StorageClass of the volume. Defaults to the default StorageClass of Kubernetes.
                          maxLength: 253
                    podTemplate:
                      type: object
                      description: "Settings for the replicator's pod: only resources, nodeSelector, tolerations, affinity, priorityClassName and serviceAccountName. Except for resources and affinity, the pod takes what is unset from the cluster's spec.backup.podTemplate."
                      properties:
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
                        priorityClassName:
                          type: string
                          description: PriorityClass of the pods.
                          maxLength: 253
                        serviceAccountName:
                          type: string
                          description: ServiceAccount of the pods. By default the operator creates one.
                          maxLength: 253
                deletionPolicy:
                  type: string
                  description: Whether to keep or delete the data when the PikaTable is deleted. They are always kept if another PikaTable waits to adopt them. Apply Retain before you rename a PikaTable, because a tool that prunes before it applies would delete the data.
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
                replicas:
                  type: integer
                  description: Number of replicas of each slot, including when the spec leaves it to the default.
                  minimum: 0
                  maximum: 9007199254740991
                mode:
                  type: string
                  description: The mode that is in effect. A table that is to be synchronous is Asynchronous below feature level 8, during a restore, and as a standby.
                  enum:
                    - Synchronous
                    - Asynchronous
                    - Consistent
                leaders:
                  type: string
                  description: The value of spec.leaders that applies, including when the spec leaves it out. Absent while a restore or a standby may still take its source's value.
                  enum:
                    - Spread
                    - Together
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
                distribution:
                  type: string
                  description: How the existing table spreads its keys. Present if it has ordered keys; any other table hashes them.
                  enum:
                    - Hash
                    - Range
                orderedKeys:
                  type: object
                  description: Progress of the ordered index. Present while the table has ordered keys.
                  properties:
                    percent:
                      type: integer
                      description: Percentage of the index that is built. It is 100 only once every replica has confirmed that.
                      minimum: 0
                      maximum: 100
                keys:
                  type: integer
                  format: int64
                  description: Number of keys, rounded to two significant digits. Absent during a restore. With keyCount Approximate, it can be too high.
                  minimum: 0
                  maximum: 9007199254740991
                bytes:
                  type: integer
                  format: int64
                  description: Bytes stored, rounded to two significant digits.
                  minimum: 0
                  maximum: 9007199254740991
                size:
                  type: string
                  description: bytes for people, such as 1.2GiB. It begins with ~ if the table has keyCount Approximate.
                  maxLength: 16
                usageTime:
                  type: string
                  format: date-time
                  description: When the stored sizes or the number of keys last changed. They are updated at most every 20 seconds.
                  pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                address:
                  type: string
                  description: The address that clients connect to.
                  maxLength: 512
                generatedSecret:
                  type: object
                  description: The Secret with the table's generated password. Present if the table uses it, or once did.
                  properties:
                    name:
                      type: string
                      description: Name of the Secret. Its key is password.
                      maxLength: 253
                    inUse:
                      type: boolean
                      description: Whether the table takes its password from this Secret now.
                binding:
                  type: object
                  description: The connection Secret, once it exists. Service Binding controllers read this field.
                  properties:
                    name:
                      type: string
                      description: Name of the Secret.
                      maxLength: 253
                userBindings:
                  type: array
                  description: The users' connection Secrets that exist.
                  maxItems: 256
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - name
                  items:
                    type: object
                    description: A connection Secret.
                    required:
                      - name
                    properties:
                      name:
                        type: string
                        description: Name of the Secret.
                        maxLength: 253
                deliveries:
                  type: array
                  description: The Secrets of deliverTo that may hold a login. The operator empties each before it leaves this list.
                  maxItems: 4096
                  items:
                    type: object
                    description: A Secret of deliverTo.
                    required:
                      - namespace
                      - name
                    properties:
                      namespace:
                        type: string
                        description: Namespace of the Secret.
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      name:
                        type: string
                        description: Name of the Secret.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      user:
                        type: string
                        description: The user whose login it gets. Absent for the table's.
                        maxLength: 63
                      endTime:
                        type: string
                        format: date-time
                        description: When the operator first failed to empty the Secret.
                        pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                dynamicUsers:
                  type: array
                  description: The users that ACL SETUSER has created.
                  maxItems: 256
                  items:
                    type: string
                    description: Name of the user, without the table's.
                    maxLength: 63
                quota:
                  type: object
                  description: Use of the quota. Present while quota.maxBytes is in force.
                  properties:
                    usedPercent:
                      type: integer
                      description: bytes as a percentage of quota.maxBytes. It is as coarse as bytes, and can exceed 100.
                      minimum: 0
                      maximum: 9007199254740991
                    summary:
                      type: string
                      description: size and quota.maxBytes for people, such as 1.2GiB/20GiB.
                      maxLength: 40
                    verifiedPercent:
                      type: integer
                      description: Progress of verifying the table's size, in steps of 5. Only verified data cause evictions. Absent when done.
                      minimum: 0
                      maximum: 9007199254740991
                    evictionStartTime:
                      type: string
                      format: date-time
                      description: When the table last started to evict keys.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                restore:
                  type: object
                  description: Progress of spec.restore, from the creation of the table on.
                  properties:
                    phase:
                      type: string
                      description: How far the restore is. A failing one is retried, and the condition Ready has the cause.
                      enum:
                        - Pending
                        - Running
                        - Failing
                        - Completed
                    time:
                      type: string
                      format: date-time
                      description: The moment that is restored, once the restore has found it.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    percent:
                      type: integer
                      description: Percentage done.
                      minimum: 0
                      maximum: 100
                    keys:
                      type: integer
                      format: int64
                      description: Number of keys written.
                      minimum: 0
                      maximum: 9007199254740991
                    bytesPerSecond:
                      type: integer
                      format: int64
                      description: Rate of a running restore.
                      minimum: 0
                      maximum: 9007199254740991
                    secondsLeft:
                      type: integer
                      description: Estimated time until a running restore completes.
                      minimum: 0
                      maximum: 9007199254740991
                    completionTime:
                      type: string
                      format: date-time
                      description: When the restore completed. It never runs again after that.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                standby:
                  type: object
                  description: Progress of spec.replicaOf. It stays when that field is removed.
                  properties:
                    phase:
                      type: string
                      description: What the standby does. Waiting means that the source has not been found in the archive yet.
                      enum:
                        - Waiting
                        - Filling
                        - Following
                        - Repairing
                        - Promoting
                        - Promoted
                    reachedTime:
                      type: string
                      format: date-time
                      description: The source's moment at which the table can be promoted without the archive, or was promoted. While the table follows, it is updated every 20 seconds.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    lagSeconds:
                      type: integer
                      format: int64
                      description: Age of reachedTime when it was written, including delaySeconds. Absent after the promotion.
                      minimum: 0
                      maximum: 9007199254740991
                    updateTime:
                      type: string
                      format: date-time
                      description: When reachedTime and lagSeconds were read from the managers.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                    promotedTime:
                      type: string
                      format: date-time
                      description: When the table was opened for writes.
                      pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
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
            - rule: "(has(self.spec.tableName) && self.spec.tableName != '' ? self.spec.tableName : self.metadata.name) == (has(oldSelf.spec.tableName) && oldSelf.spec.tableName != '' ? oldSelf.spec.tableName : oldSelf.metadata.name)"
              message: "spec.tableName cannot be changed: create a new table and copy the data with pika import"
            - rule: self.metadata.name != 'admin' || (has(self.spec.tableName) && self.spec.tableName != '')
              message: "a table may not be called 'admin', which is the administrator: set another name or spec.tableName"
            - rule: "!has(self.spec.restore) || has(oldSelf.spec.restore)"
              message: "spec.restore can be set only when the PikaTable is created: restore into a new table"
            - rule: has(self.spec.restore) || !has(oldSelf.spec.restore) || !(has(oldSelf.status) && has(oldSelf.status.restore)) || has(oldSelf.status.restore.completionTime)
              message: "spec.restore cannot be removed while the table is closed for the restore: to give it up, set spec.deletionPolicy to Delete and delete the PikaTable"
            - rule: "!has(self.spec.restore) || !has(oldSelf.spec.restore) || !(has(oldSelf.status) && has(oldSelf.status.restore) && has(oldSelf.status.restore.time)) || ((has(self.spec.restore.url) ? has(oldSelf.spec.restore.url) && self.spec.restore.url == oldSelf.spec.restore.url : !has(oldSelf.spec.restore.url)) && (has(self.spec.restore.table) ? has(oldSelf.spec.restore.table) && self.spec.restore.table == oldSelf.spec.restore.table : !has(oldSelf.spec.restore.table)) && (has(self.spec.restore.time) ? has(oldSelf.spec.restore.time) && self.spec.restore.time == oldSelf.spec.restore.time : !has(oldSelf.spec.restore.time)) && (has(self.spec.restore.clock) ? has(oldSelf.spec.restore.clock) && self.spec.restore.clock == oldSelf.spec.restore.clock : !has(oldSelf.spec.restore.clock)) && (has(self.spec.restore.backup) ? has(oldSelf.spec.restore.backup) && self.spec.restore.backup == oldSelf.spec.restore.backup : !has(oldSelf.spec.restore.backup)) && (has(self.spec.restore.expiries) ? has(oldSelf.spec.restore.expiries) && self.spec.restore.expiries == oldSelf.spec.restore.expiries : !has(oldSelf.spec.restore.expiries)) && (has(self.spec.restore.clusterID) ? has(oldSelf.spec.restore.clusterID) && self.spec.restore.clusterID == oldSelf.spec.restore.clusterID : !has(oldSelf.spec.restore.clusterID)))"
              message: "url, table, time, clock, backup, expiries and clusterID of spec.restore cannot be changed once status.restore.time is set: restore into a new table"
            - rule: "!has(self.spec.replicaOf) || has(oldSelf.spec.replicaOf)"
              message: "spec.replicaOf can be set only when the PikaTable is created, because a standby starts empty: use a new table, or set spec.deletionPolicy to Delete, delete the PikaTable and create it again"
            - rule: has(self.spec.replicaOf) || !has(oldSelf.spec.replicaOf) || (has(oldSelf.status) && has(oldSelf.status.standby) && has(oldSelf.status.standby.promotedTime))
              message: "spec.replicaOf can be removed only after a promotion has finished: set spec.replicaOf.promote and wait for status.standby.promotedTime, or delete the PikaTable"
            - rule: "!has(self.spec.replicaOf) || !has(oldSelf.spec.replicaOf) || ((has(self.spec.replicaOf.url) ? has(oldSelf.spec.replicaOf.url) && self.spec.replicaOf.url == oldSelf.spec.replicaOf.url : !has(oldSelf.spec.replicaOf.url)) && (has(self.spec.replicaOf.table) ? has(oldSelf.spec.replicaOf.table) && self.spec.replicaOf.table == oldSelf.spec.replicaOf.table : !has(oldSelf.spec.replicaOf.table)))"
              message: "url and table of spec.replicaOf cannot be changed: for another source, set spec.deletionPolicy to Delete, delete the PikaTable and create it again"
            - rule: "!has(self.spec.replicaOf) || !has(oldSelf.spec.replicaOf) || !(has(oldSelf.status) && has(oldSelf.status.standby) && has(oldSelf.status.standby.phase) && oldSelf.status.standby.phase != 'Waiting') || (has(self.spec.replicaOf.clusterID) ? has(oldSelf.spec.replicaOf.clusterID) && self.spec.replicaOf.clusterID == oldSelf.spec.replicaOf.clusterID : !has(oldSelf.spec.replicaOf.clusterID))"
              message: "spec.replicaOf.clusterID cannot be changed once the source has been found: for another source, set spec.deletionPolicy to Delete, delete the PikaTable and create it again"
            - rule: "!has(self.spec.replicaOf) || !has(oldSelf.spec.replicaOf) || has(self.spec.replicaOf.promote) || !has(oldSelf.spec.replicaOf.promote)"
              message: "spec.replicaOf.promote cannot be removed, because a promotion cannot be undone: add it to your manifest, or remove all of spec.replicaOf once the table is promoted"
            - rule: "!has(self.spec.replicaOf) || !has(oldSelf.spec.replicaOf) || !has(self.spec.replicaOf.promote) || !has(oldSelf.spec.replicaOf.promote) || !(has(oldSelf.status) && has(oldSelf.status.standby) && has(oldSelf.status.standby.promotedTime)) || ((has(self.spec.replicaOf.promote.backup) ? has(oldSelf.spec.replicaOf.promote.backup) && self.spec.replicaOf.promote.backup == oldSelf.spec.replicaOf.promote.backup : !has(oldSelf.spec.replicaOf.promote.backup)) && (has(self.spec.replicaOf.promote.time) ? has(oldSelf.spec.replicaOf.promote.time) && self.spec.replicaOf.promote.time == oldSelf.spec.replicaOf.promote.time : !has(oldSelf.spec.replicaOf.promote.time)) && (has(self.spec.replicaOf.promote.expiries) ? has(oldSelf.spec.replicaOf.promote.expiries) && self.spec.replicaOf.promote.expiries == oldSelf.spec.replicaOf.promote.expiries : !has(oldSelf.spec.replicaOf.promote.expiries)))"
              message: "backup, time and expiries of spec.replicaOf.promote cannot be changed, because the table is promoted already: for another moment, restore into a new table"
