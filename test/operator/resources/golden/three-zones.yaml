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
  annotations:
    a: b
spec:
  type: LoadBalancer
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
  externalTrafficPolicy: Local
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
        pika.io/input-hash: eb32ff10ebc59dd306809608946e60ec917bc1bea9d908a2ffa344735f296273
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
            - https://e:2379
            - --prefix
            - /pika/team/demo
            - --secret-file
            - /etc/pika/secret/secret
            - --inner-tls-dir
            - /etc/pika/tls
            - --etcd-ca-file
            - /etc/pika/etcd-tls/ca.crt
            - --etcd-cert-file
            - /etc/pika/etcd-tls/tls.crt
            - --etcd-key-file
            - /etc/pika/etcd-tls/tls.key
            - --etcd-password-file
            - /etc/pika/etcd-auth/password
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: PIKA_ETCD_USER
              valueFrom:
                secretKeyRef:
                  name: login
                  key: username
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
            - name: etcd-tls
              mountPath: /etc/pika/etcd-tls
              readOnly: true
            - name: etcd-auth
              mountPath: /etc/pika/etcd-auth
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
        - name: etcd-tls
          secret:
            secretName: tls
            defaultMode: 288
        - name: etcd-auth
          secret:
            secretName: login
            defaultMode: 288
---
kind: StatefulSet
metadata:
  namespace: team
  name: demo-nodes-ca978
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
    pika.io/zone: a
  annotations:
    pika.io/cluster-id: 0123456789abcdef0123456789abcdef
    pika.io/members: "2"
    pika.io/restarts-since: never
spec:
  serviceName: demo-nodes
  replicas: 2
  podManagementPolicy: Parallel
  updateStrategy:
    type: OnDelete
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: node
      pika.io/zone: a
  template:
    metadata:
      labels:
        team: x
        app.kubernetes.io/name: pika
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: pika-operator
        pika.io/cluster: demo
        app.kubernetes.io/component: node
        pika.io/pool: default
        pika.io/zone: a
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        pika.io/input-hash: 308038fe057e76bb1fac7ca06bcf0c7d92d0a368a79f35be57536229efed0b0c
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
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values:
                      - a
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
            - --zone
            - a
            - --tcp-keepalive
            - "60"
            - --protected-mode
            - "false"
            - --cache-bytes
            - 64Mi
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: PIKA_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: A
              value: b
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
          resources:
            requests:
              cpu: "1"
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
        storageClassName: fast
        resources:
          requests:
            storage: 1Gi
---
kind: StatefulSet
metadata:
  namespace: team
  name: demo-nodes-3e23e
  labels:
    app.kubernetes.io/name: pika
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: pika-operator
    pika.io/cluster: demo
    app.kubernetes.io/component: node
    pika.io/pool: default
    pika.io/zone: b
  annotations:
    pika.io/cluster-id: 0123456789abcdef0123456789abcdef
    pika.io/members: "1"
    pika.io/restarts-since: never
spec:
  serviceName: demo-nodes
  replicas: 1
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 1
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      pika.io/cluster: demo
      app.kubernetes.io/component: node
      pika.io/zone: b
  template:
    metadata:
      labels:
        team: x
        app.kubernetes.io/name: pika
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: pika-operator
        pika.io/cluster: demo
        app.kubernetes.io/component: node
        pika.io/pool: default
        pika.io/zone: b
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
        pika.io/input-hash: 308038fe057e76bb1fac7ca06bcf0c7d92d0a368a79f35be57536229efed0b0c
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
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values:
                      - b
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
            - --zone
            - b
            - --tcp-keepalive
            - "60"
            - --protected-mode
            - "false"
            - --cache-bytes
            - 64Mi
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: PIKA_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: A
              value: b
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
          resources:
            requests:
              cpu: "1"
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
        storageClassName: fast
        resources:
          requests:
            storage: 512Mi
