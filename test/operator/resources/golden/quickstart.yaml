kind: Secret
metadata:
  namespace: team
  name: demo-secret
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
type: Opaque
data:
  secret: YQ==
---
kind: Secret
metadata:
  namespace: team
  name: demo-admin
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
type: Opaque
data:
  password: Yg==
---
kind: ConfigMap
metadata:
  namespace: team
  name: demo-manager
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: manager
data:
  PIKA_CLUSTER_ID: 0123456789abcdef0123456789abcdef
  PIKA_RAISE_HELD_LEVEL: "true"
---
kind: ServiceAccount
metadata:
  namespace: team
  name: demo-etcd
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: etcd
automountServiceAccountToken: false
---
kind: ServiceAccount
metadata:
  namespace: team
  name: demo-manager
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: manager
automountServiceAccountToken: false
---
kind: ServiceAccount
metadata:
  namespace: team
  name: demo-nodes
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
automountServiceAccountToken: false
---
kind: Service
metadata:
  namespace: team
  name: demo
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
spec:
  type: ClusterIP
  selector:
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
  ports:
    - name: redis
      port: 6379
      targetPort: 6379
      protocol: TCP
      appProtocol: tcp
---
kind: Service
metadata:
  namespace: team
  name: demo-etcd
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: etcd
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    pika.io/cluster: demo
    app.kubernetes.io/component: etcd
  ports:
    - name: client
      port: 2379
      targetPort: 2379
      protocol: TCP
      appProtocol: https
    - name: peer
      port: 2380
      targetPort: 2380
      protocol: TCP
      appProtocol: https
    - name: http
      port: 2381
      targetPort: 2381
      protocol: TCP
      appProtocol: http
---
kind: Service
metadata:
  namespace: team
  name: demo-manager
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: manager
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    pika.io/cluster: demo
    app.kubernetes.io/component: manager
  ports:
    - name: http
      port: 9230
      targetPort: 9230
      protocol: TCP
      appProtocol: https
    - name: metrics
      port: 9231
      targetPort: 9231
      protocol: TCP
      appProtocol: http
---
kind: Service
metadata:
  namespace: team
  name: demo-nodes
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    pika.io/cluster: demo
    app.kubernetes.io/component: node
  ports:
    - name: redis
      port: 6379
      targetPort: 6379
      protocol: TCP
      appProtocol: tcp
    - name: peer
      port: 9222
      targetPort: 9222
      protocol: TCP
      appProtocol: tls
    - name: http
      port: 9223
      targetPort: 9223
      protocol: TCP
      appProtocol: http
---
kind: NetworkPolicy
metadata:
  namespace: team
  name: demo-etcd
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: etcd
spec:
  podSelector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: etcd
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: 2379
          protocol: TCP
        - port: 15008
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: manager
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: etcd
    - ports:
        - port: 2380
          protocol: TCP
        - port: 15008
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: etcd
    - ports:
        - port: 2381
          protocol: TCP
---
kind: NetworkPolicy
metadata:
  namespace: team
  name: demo-manager
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: manager
spec:
  podSelector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: manager
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: 9230
          protocol: TCP
        - port: 15008
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: node
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: manager
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: etcd
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app.kubernetes.io/name: pika-operator
    - ports:
        - port: 9231
          protocol: TCP
---
kind: NetworkPolicy
metadata:
  namespace: team
  name: demo-nodes
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
spec:
  podSelector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: node
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: 6379
          protocol: TCP
        - port: 15008
          protocol: TCP
    - ports:
        - port: 9222
          protocol: TCP
        - port: 15008
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: node
    - ports:
        - port: 9223
          protocol: TCP
        - port: 15008
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              pika.io/cluster: demo
              app.kubernetes.io/component: manager
    - ports:
        - port: 9223
          protocol: TCP
---
kind: PodDisruptionBudget
metadata:
  namespace: team
  name: demo-etcd
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: etcd
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: etcd
---
kind: PodDisruptionBudget
metadata:
  namespace: team
  name: demo-manager
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: manager
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: manager
---
kind: PodDisruptionBudget
metadata:
  namespace: team
  name: demo-nodes
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: node
---
kind: StatefulSet
metadata:
  namespace: team
  name: demo-etcd
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: etcd
  annotations:
    pika.io/cluster-id: 0123456789abcdef0123456789abcdef
    pika.io/members: "3"
    pika.io/restarts-since: never
    pika.io/quota-size: 2Gi
spec:
  serviceName: demo-etcd
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 3
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: etcd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pika
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: pika-operator
        pika.io/cluster: demo
        app.kubernetes.io/component: etcd
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        pika.io/input-hash: 84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615
    spec:
      serviceAccountName: demo-etcd
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    pika.io/cluster: demo
                    app.kubernetes.io/component: etcd
            - weight: 50
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    pika.io/cluster: demo
                    app.kubernetes.io/component: etcd
      initContainers:
        - name: member
          image: localhost/pika:0.9.0
          args:
            - etcd-member
            - --etcd-flags
            - '{"name":"$(POD_NAME)","data-dir":"/data/etcd","listen-client-urls":"https://0.0.0.0:2379","advertise-client-urls":"https://$(POD_NAME).demo-etcd.team.svc.cluster.local:2379","listen-peer-urls":"https://0.0.0.0:2380","initial-advertise-peer-urls":"https://$(POD_NAME).demo-etcd.team.svc.cluster.local:2380","initial-cluster":"demo-etcd-0=https://demo-etcd-0.demo-etcd.team.svc.cluster.local:2380,demo-etcd-1=https://demo-etcd-1.demo-etcd.team.svc.cluster.local:2380,demo-etcd-2=https://demo-etcd-2.demo-etcd.team.svc.cluster.local:2380","initial-cluster-state":"new","initial-cluster-token":"0123456789abcdef0123456789abcdef","listen-metrics-urls":"http://0.0.0.0:2381","cert-file":"/etc/pika/tls/tls.crt","key-file":"/etc/pika/tls/tls.key","trusted-ca-file":"/etc/pika/tls/ca.crt","client-cert-auth":true,"client-cert-allowed-hostname":"clients.demo-etcd.team.svc.cluster.local","peer-cert-file":"/etc/pika/tls/tls.crt","peer-key-file":"/etc/pika/tls/tls.key","peer-trusted-ca-file":"/etc/pika/tls/ca.crt","peer-client-cert-auth":true,"peer-cert-allowed-hostname":"demo-etcd.team.svc.cluster.local","peer-skip-client-san-verification":true,"enable-grpc-gateway":false,"auto-compaction-mode":"periodic","auto-compaction-retention":"1h","quota-backend-bytes":1288490188}'
            - --config-file
            - /data/etcd.json
            - --managers
            - https://demo-manager-0.demo-manager.team.svc.cluster.local:9230,https://demo-manager-1.demo-manager.team.svc.cluster.local:9230,https://demo-manager-2.demo-manager.team.svc.cluster.local:9230
            - --secret-file
            - /etc/pika/secret/secret
            - --inner-tls-dir
            - /etc/pika/tls
            - --report-file
            - /dev/termination-log
            - --note-file
            - /tmp/member-reported
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          envFrom:
            - configMapRef:
                name: demo-manager
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: data
              mountPath: /data
            - name: secret
              mountPath: /etc/pika/secret
              readOnly: true
            - name: tls
              mountPath: /etc/pika/tls
              readOnly: true
      containers:
        - name: etcd
          image: localhost/etcd:test
          command:
            - etcd
          args:
            - --config-file=/data/etcd.json
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: http
              containerPort: 2381
          readinessProbe:
            httpGet:
              path: /health
              port: 2381
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          terminationMessagePolicy: FallbackToLogsOnError
          livenessProbe:
            tcpSocket:
              port: 2381
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 60
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: data
              mountPath: /data
            - name: tls
              mountPath: /etc/pika/tls
              readOnly: true
      volumes:
        - name: tmp
          emptyDir: {}
        - name: secret
          secret:
            secretName: demo-secret
            defaultMode: 288
        - name: tls
          secret:
            secretName: demo-tls-etcd
            defaultMode: 288
  volumeClaimTemplates:
    - metadata:
        name: data
        annotations:
          pika.io/cluster-id: 0123456789abcdef0123456789abcdef
          pika.io/members: "3"
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 2Gi
---
kind: StatefulSet
metadata:
  namespace: team
  name: demo-manager
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: manager
  annotations:
    pika.io/cluster-id: 0123456789abcdef0123456789abcdef
    pika.io/members: "3"
    pika.io/restarts-since: never
spec:
  serviceName: demo-manager
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 3
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: manager
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pika
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: pika-operator
        pika.io/cluster: demo
        app.kubernetes.io/component: manager
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        pika.io/input-hash: a9ba46023f5ac1536ee953698191cb825ac413c1d67cd90f252cc75e51429fc8
    spec:
      serviceAccountName: demo-manager
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    pika.io/cluster: demo
                    app.kubernetes.io/component: manager
            - weight: 50
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    pika.io/cluster: demo
                    app.kubernetes.io/component: manager
      containers:
        - name: manager
          image: localhost/pika:0.9.0
          envFrom:
            - configMapRef:
                name: demo-manager
          args:
            - manager
            - --host
            - ""
            - --port
            - "9230"
            - --metrics-port
            - "9231"
            - --announce-url
            - https://$(POD_NAME).demo-manager.team.svc.cluster.local:9230
            - --etcd
            - https://demo-etcd-0.demo-etcd.team.svc.cluster.local:2379,https://demo-etcd-1.demo-etcd.team.svc.cluster.local:2379,https://demo-etcd-2.demo-etcd.team.svc.cluster.local:2379
            - --prefix
            - /pika/team/demo
            - --secret-file
            - /etc/pika/secret/secret
            - --inner-tls-dir
            - /etc/pika/tls
            - --etcd-managed
            - "true"
            - --etcd-ca-file
            - /etc/pika/tls/ca.crt
            - --etcd-cert-file
            - /etc/pika/tls/tls.crt
            - --etcd-key-file
            - /etc/pika/tls/tls.key
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: http
              containerPort: 9230
            - name: metrics
              containerPort: 9231
          readinessProbe:
            httpGet:
              path: /readyz
              port: 9231
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          terminationMessagePolicy: FallbackToLogsOnError
          livenessProbe:
            httpGet:
              path: /healthz
              port: 9231
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: secret
              mountPath: /etc/pika/secret
              readOnly: true
            - name: tls
              mountPath: /etc/pika/tls
              readOnly: true
      volumes:
        - name: tmp
          emptyDir: {}
        - name: secret
          secret:
            secretName: demo-secret
            defaultMode: 288
        - name: tls
          secret:
            secretName: demo-tls-manager
            defaultMode: 288
---
kind: StatefulSet
metadata:
  namespace: team
  name: demo-nodes
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
  annotations:
    pika.io/cluster-id: 0123456789abcdef0123456789abcdef
    pika.io/members: "3"
    pika.io/restarts-since: never
spec:
  serviceName: demo-nodes
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 3
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pika
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: pika-operator
        pika.io/cluster: demo
        app.kubernetes.io/component: node
        pika.io/pool: default
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        pika.io/input-hash: a39284820c83e73a99a9de4cfa8dcf3893cafceb0e095deea7630dee56ada093
    spec:
      serviceAccountName: demo-nodes
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    pika.io/cluster: demo
                    app.kubernetes.io/component: node
            - weight: 50
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    pika.io/cluster: demo
                    app.kubernetes.io/component: node
      containers:
        - name: node
          image: localhost/pika:0.9.0
          args:
            - node
            - --name
            - $(POD_NAME)
            - --announce-host
            - $(POD_NAME).demo-nodes.team.svc.cluster.local
            - --host
            - ""
            - --port
            - "6379"
            - --peer-port
            - "9222"
            - --http-port
            - "9223"
            - --data-dir
            - /data
            - --secret-file
            - /etc/pika/secret/secret
            - --inner-tls-dir
            - /etc/pika/tls
            - --managers
            - https://demo-manager-0.demo-manager.team.svc.cluster.local:9230,https://demo-manager-1.demo-manager.team.svc.cluster.local:9230,https://demo-manager-2.demo-manager.team.svc.cluster.local:9230
            - --tcp-keepalive
            - "60"
            - --protected-mode
            - "false"
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: PIKA_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          ports:
            - name: redis
              containerPort: 6379
            - name: peer
              containerPort: 9222
            - name: http
              containerPort: 9223
          readinessProbe:
            httpGet:
              path: /readyz
              port: 9223
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          terminationMessagePolicy: FallbackToLogsOnError
          livenessProbe:
            httpGet:
              path: /healthz
              port: 9223
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              sleep:
                seconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: data
              mountPath: /data
            - name: secret
              mountPath: /etc/pika/secret
              readOnly: true
            - name: tls
              mountPath: /etc/pika/tls
              readOnly: true
      volumes:
        - name: tmp
          emptyDir: {}
        - name: secret
          secret:
            secretName: demo-secret
            defaultMode: 288
        - name: tls
          secret:
            secretName: demo-tls-node
            defaultMode: 288
  volumeClaimTemplates:
    - metadata:
        name: data
        annotations:
          pika.io/cluster-id: 0123456789abcdef0123456789abcdef
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 10Gi
