# Written by `make docs`; a test compares it with the program.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: pikabackups.pika.io
  labels:
    app.kubernetes.io/part-of: pika
    app.kubernetes.io/version: 0.8.0
spec:
  group: pika.io
  scope: Namespaced
  names:
    kind: PikaBackup
    listKind: PikaBackupList
    plural: pikabackups
    singular: pikabackup
    shortNames:
      - pkb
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
        - name: Status
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
          description: Reason of the Ready condition.
        - name: Cluster
          type: string
          jsonPath: .spec.clusterRef.name
          description: Its PikaCluster.
        - name: Time
          type: string
          jsonPath: .status.time
          description: The moment that it restores.
        - name: Size
          type: string
          jsonPath: .status.size
          description: Bytes in the archive, rounded.
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
          description: How long ago it was created.
        - name: Problem
          type: string
          jsonPath: .status.problem
          description: Why the archive does not reach the moment.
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
          description: A named moment in the archive of a Pika cluster. Retention keeps it while this object exists.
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
              description: What to back up. It cannot be changed.
              required:
                - clusterRef
              x-kubernetes-validations:
                - rule: self == oldSelf
                  message: "spec cannot be changed: create another PikaBackup"
              properties:
                clusterRef:
                  type: object
                  description: The PikaCluster to back up. It needs spec.backup.
                  required:
                    - name
                  properties:
                    name:
                      type: string
                      description: Name of the object, in the same namespace.
                      minLength: 1
                      maxLength: 253
                tables:
                  type: array
                  description: Tables of the backup, by their names in the cluster. Defaults to all archived tables.
                  minItems: 1
                  maxItems: 4096
                  x-kubernetes-list-type: atomic
                  items:
                    type: string
                    maxLength: 40
                    pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
            status:
              type: object
              description: The state that the operator last observed.
              properties:
                observedGeneration:
                  type: integer
                  description: Generation of the spec that this status reflects.
                  minimum: 0
                  maximum: 9007199254740991
                recordedTime:
                  type: string
                  format: date-time
                  description: The backup's moment, as soon as it is fixed. Once this is set, no later write gets into the backup.
                  pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                time:
                  type: string
                  format: date-time
                  description: The moment that the backup restores. It is set when the backup is ready.
                  pattern: ^(?:(?:\d\d[2468][048]|\d\d[13579][26]|\d\d0[48]|[02468][048]00|[13579][26]00)-02-29|\d{4}-(?:(?:0[13578]|1[02])-(?:0[1-9]|[12]\d|3[01])|(?:0[469]|11)-(?:0[1-9]|[12]\d|30)|(?:02)-(?:0[1-9]|1\d|2[0-8])))T(?:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d+)?(?:Z))$
                clusterID:
                  type: string
                  description: ID of the cluster in whose archive the backup is.
                  maxLength: 64
                sizeBytes:
                  type: integer
                  format: int64
                  description: Its base copies as they are stored, plus the log since them before compression.
                  minimum: 0
                  maximum: 9007199254740991
                size:
                  type: string
                  description: sizeBytes for people, such as 1.2GiB.
                  maxLength: 16
                problem:
                  type: string
                  description: While the backup waits for an archive that fails, the reason of that failure.
                  maxLength: 64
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
            - rule: self.metadata.name.size() <= 200
              message: metadata.name must be at most 200 characters, because it is part of a key in the archive
