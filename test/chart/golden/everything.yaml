---
# Source: pika-operator/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pika-operator
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: pika-operator
      app.kubernetes.io/instance: "pika-operator"
      app.kubernetes.io/component: operator
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {protocol: TCP, port: 9240}
      from:
        - namespaceSelector: {}
        # `helm test`.
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: "pika-operator"
              app.kubernetes.io/component: test
  egress:
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    # The API server has no pods that a policy could select.
    - ports:
        - {protocol: TCP, port: 6443}
    - ports:
        - {protocol: TCP, port: 9230}
      to:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app.kubernetes.io/managed-by: pika-operator
              app.kubernetes.io/component: manager
---
# Source: pika-operator/templates/pod-disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pika-operator
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: pika-operator
      app.kubernetes.io/instance: "pika-operator"
      app.kubernetes.io/component: operator
---
# Source: pika-operator/templates/service-account.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "pika-operator"
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
  annotations:
    cloud.example/role: pika
automountServiceAccountToken: false
---
# Source: pika-operator/templates/aggregated-roles.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator:view
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikaclusters/status, pikaclusters/scale, pikatables, pikatables/status]
    verbs: [get, list, watch]
---
# Source: pika-operator/templates/aggregated-roles.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator:edit
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [pika.io]
    resources: [pikaclusters/scale]
    verbs: [update, patch]
---
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables]
    verbs: [get, list, watch]
  - apiGroups: [pika.io]
    resources: [pikaclusters/status, pikatables/status]
    verbs: [patch]
  # The finalizer of tables whose data go with them.
  - apiGroups: [pika.io]
    resources: [pikatables]
    verbs: [patch]
  # Children name their PikaCluster as an owner that waits for them, where Kubernetes checks who may say so.
  - apiGroups: [pika.io]
    resources: [pikaclusters/finalizers]
    verbs: [update]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, configmaps, serviceaccounts]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, patch, delete]
  # To create is used for dry runs alone: whether a quota or a policy would refuse a pod before the one that it follows goes.
  # Who may create StatefulSets can have any pod made anyway.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # Written as the core API has them; events.k8s.io takes none with the times that older tools order them by.
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pika-system:pika-operator
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pika-system:pika-operator
subjects:
  - kind: ServiceAccount
    name: "pika-operator"
    namespace: "pika-system"
---
# Source: pika-operator/templates/rbac.yaml
# Which of several operators acts.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: pika-operator-lease
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: ["pika-operator"]
    verbs: [get, update]
  # To create cannot be bound to a name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: pika-operator-lease
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: pika-operator-lease
subjects:
  - kind: ServiceAccount
    name: "pika-operator"
    namespace: "pika-system"
---
# Source: pika-operator/templates/service.yaml
# Metrics and readiness; nobody needs it to use a cluster.
apiVersion: v1
kind: Service
metadata:
  name: pika-operator
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
    app.kubernetes.io/component: operator
spec:
  selector:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/component: operator
  ports:
    - {name: http, port: 9240, targetPort: http, protocol: TCP}
---
# Source: pika-operator/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pika-operator
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
    app.kubernetes.io/component: operator
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: pika-operator
      app.kubernetes.io/instance: "pika-operator"
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        team: storage
        app.kubernetes.io/name: pika-operator
        app.kubernetes.io/instance: "pika-operator"
        app.kubernetes.io/component: operator
      annotations:
        note: x
    spec:
      serviceAccountName: "pika-operator"
      automountServiceAccountToken: true
      imagePullSecrets:
        - name: registry
      priorityClassName: "system-cluster-critical"
      nodeSelector:
        disk: ssd
      tolerations:
        - key: dedicated
          operator: Exists
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: pika-operator
                    app.kubernetes.io/instance: "pika-operator"
                    app.kubernetes.io/component: operator
      # Longer than it takes to end what is under way and to let the Lease go.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: "registry.example/pika@sha256:0000000000000000000000000000000000000000000000000000000000000000"
          imagePullPolicy: Always
          args:
            - operator
            - --image=registry.example/pika:1.2.3
            - --etcd-image=quay.io/coreos/etcd:v3.6.16
            - --lease-name=pika-operator
            - --http-host=0.0.0.0
            - --http-port=9240
            - --cluster-domain=cluster.local
            - --log-level=debug
          # Of the memory limit, so that garbage is collected before it counts; the rest is for code and buffers.
          env:
            - {name: NODE_OPTIONS, value: --max-old-space-size-percentage=60}
          ports:
            - {name: http, containerPort: 9240, protocol: TCP}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
---
# Source: pika-operator/templates/flow-control.yaml
# What it asks waits behind nobody else's requests, nor they behind its own.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: "pika-system-pika-operator"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  matchingPrecedence: 950
  priorityLevelConfiguration: {name: "pika-system-pika-operator"}
  rules:
    - subjects:
        - {kind: ServiceAccount, serviceAccount: {"name":"pika-operator","namespace":"pika-system"}}
      resourceRules:
        - {apiGroups: ["*"], resources: ["*"], verbs: ["*"], namespaces: ["*"], clusterScope: true}
---
# Source: pika-operator/templates/flow-control.yaml
# Its Lease waits behind nothing, not even that: who cannot renew it in time stops to act.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: "pika-system-pika-operator-lease"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  matchingPrecedence: 180
  priorityLevelConfiguration: {name: leader-election}
  rules:
    - subjects:
        - {kind: ServiceAccount, serviceAccount: {"name":"pika-operator","namespace":"pika-system"}}
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          verbs: [get, create, update]
          namespaces: ["pika-system"]
---
# Source: pika-operator/templates/pod-monitor.yaml
# Of all clusters that are watched.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-etcd
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: pika-operator
      app.kubernetes.io/component: etcd
  podTargetLabels: [pika.io/cluster]
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: "30s"
---
# Source: pika-operator/templates/pod-monitor.yaml
# Of all clusters that are watched.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-manager
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: pika-operator
      app.kubernetes.io/component: manager
  podTargetLabels: [pika.io/cluster]
  podMetricsEndpoints:
    - port: metrics
      path: /metrics
      interval: "30s"
---
# Source: pika-operator/templates/pod-monitor.yaml
# Of all clusters that are watched.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-node
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: pika-operator
      app.kubernetes.io/component: node
  podTargetLabels: [pika.io/cluster]
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: "30s"
---
# Source: pika-operator/templates/flow-control.yaml
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: "pika-system-pika-operator"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 20
    limitResponse:
      type: Queue
      queuing: {queues: 16, handSize: 4, queueLengthLimit: 50}
---
# Source: pika-operator/templates/prometheus-rule.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: pika-operator
  namespace: "pika-system"
  labels:
    release: prometheus
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  groups:
    - name: pika-operator
      rules:
        - alert: PikaOperatorAbsent
          expr: absent(leader_election_master_status{namespace="pika-system",service="pika-operator"} == 1)
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: No Pika operator acts.
            description: >-
              Clusters go on serving; nothing is created, changed or healed meanwhile. It renews the certificates between their
              processes, too: the first ends 30 days later at the earliest.
        - alert: PikaOperatorReconcilesFail
          expr: sum by (controller) (increase(controller_runtime_reconcile_errors_total{namespace="pika-system",service="pika-operator"}[15m])) > 3
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Reconciles of {{ $labels.controller }} fail again and again.
            description: The operator's log names the cluster and why.
        - alert: PikaOperatorForbidden
          expr: >-
            sum by (verb, resource) (increase(pika_operator_api_requests_total{namespace="pika-system",service="pika-operator",code="403"}[15m])) > 0
          # Longer than a namespace takes to end, in which nothing new may be created.
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: The operator may not {{ $labels.verb }} {{ $labels.resource }}.
            description: Compare its roles with the chart's.
        - alert: PikaOperatorCacheStale
          expr: sum by (resource) (increase(pika_operator_cache_failures_total{namespace="pika-system",service="pika-operator",code!="403"}[15m])) > 15
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Lists and watches of {{ $labels.resource }} fail again and again.
        - alert: PikaCertificatesEnd
          # They are renewed when 30 days are left. An operator that leads no more keeps what it saw last.
          expr: max by (cluster_namespace, cluster) (pika_operator_certificate_expiry_timestamp_seconds{namespace="pika-system",service="pika-operator"}) - time() < 14 * 86400
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: Inner certificates of {{ $labels.cluster_namespace }}/{{ $labels.cluster }} end in less than two weeks.
            description: The condition CertificatesValid of the PikaCluster says what keeps them from being renewed.
    # Of nodes and managers, where Prometheus scrapes them. A manager that does not lead counts nothing: its counts are 0.
    - name: pika
      rules:
        - alert: PikaSlotsWithoutLeader
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_leader_count) > 0
          # Longer than a planned restart of a node takes as a rule.
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are not served: nobody leads them."
            description: A node that leads them is away, or their table has no place yet. The conditions Ready and Available of the PikaCluster say which, and whether a person must decide.
        - alert: PikaFailoverBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_failovers_blocked_count) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: A node of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has failed, and no follower takes over by itself.
            description: The condition Available of the PikaCluster says what a person must do.
        - alert: PikaWritesRefused
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_refusing_writes_count) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: Slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have fewer followers in sync than minInSyncReplicas.
            description: Bring the missing node back, or lower minInSyncReplicas of the PikaTable.
        - alert: PikaNodeWithoutLease
          expr: pika_node_lease_held == 0 and pika_node_replicas_leading > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} may not serve the slots that it leads.
            description: It reaches neither a manager nor half of the other nodes.
        - alert: PikaFailoversRepeat
          expr: sum by (namespace, pika_io_cluster) (increase(pika_manager_failovers_total[1h])) > 3
          labels: {severity: warning}
          annotations:
            summary: Nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} fail again and again.
            description: The condition FailedOver of the PikaCluster names them.
        - alert: PikaMovesBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_move_obstacles_count) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Replicas of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} cannot move to where they should be.
            description: The condition Balanced of the PikaCluster says what is in the way, and what to do.
        - alert: PikaSlotsLost
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_lost_count) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are lost: all nodes that had their data are retired."
            description: Nobody leads them until pika accept-loss lets them start again empty. The condition DataAtRisk of the PikaCluster has more.
        - alert: PikaNoManagerLeads
          # Also of a cluster whose pods are known, while none of its managers can be read.
          expr: >-
            max by (namespace, pika_io_cluster) (pika_manager_is_leading) == 0
            or group by (namespace, pika_io_cluster) (up{pika_io_cluster!=""})
            unless max by (namespace, pika_io_cluster) (pika_manager_is_leading)
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: No manager of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} leads, or none can be read.
            description: >-
              Nodes serve on with the leaders that they have; nothing is placed or healed, and the alerts about slots and missing
              nodes are silent meanwhile. The managers' /readyz says why; look at etcd first.
        - alert: PikaNodesMissing
          expr: >-
            max by (namespace, pika_io_cluster) (pika_manager_nodes_alive_count)
            < max by (namespace, pika_io_cluster) (pika_manager_nodes_desired_count)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are alive, fewer than it should have."
        - alert: PikaSlotsUnderReplicated
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_under_replicated_count) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have fewer replicas in sync than they should."
        - alert: PikaNodeNotReady
          # Of nodes that can be read; PikaNodesMissing has the others.
          expr: pika_node_ready == 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} does not serve clients.
        - alert: PikaWritesLost
          # A node may set writes aside before it is read for the first time: then there is no increase.
          expr: >-
            increase(pika_node_lost_entries_total[15m]) > 0
            or (pika_node_lost_entries_total > 0 unless pika_node_lost_entries_total offset 15m)
          labels: {severity: critical}
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} set writes aside that a new leader never had.
            description: Its directory lost-writes has them; `pika lost-writes` shows them.
        - alert: PikaProcessCertificateEnds
          # What a process itself has: also where no operator acts, or it does not understand the cluster's spec.
          expr: min by (namespace, pika_io_cluster) (pika_inner_tls_certificate_expiry_seconds) < 14 * 86400
          for: 1h
          labels: {severity: critical}
          annotations:
            summary: Processes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} refuse each other in less than two weeks.
            description: Their certificates end, and no operator renews them. The condition Ready of the PikaCluster says why, where one acts.
        - alert: PikaWritesSlowed
          expr: pika_node_write_delay_seconds > 0.01
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} slows writes down because its disk falls behind.
---
# Source: pika-operator/templates/service-monitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: pika-operator
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: pika-operator
      app.kubernetes.io/instance: "pika-operator"
      app.kubernetes.io/component: operator
  endpoints:
    - port: http
      path: /metrics
      interval: "30s"
---
# Source: pika-operator/templates/tests/ready.yaml
# `helm test`: the operator answers through its Service, has read all that it watches, and one of its pods acts.
apiVersion: v1
kind: Pod
metadata:
  name: pika-operator-test
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.2.0
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  imagePullSecrets:
    - name: registry
  nodeSelector:
    disk: ssd
  tolerations:
    - key: dedicated
      operator: Exists
  activeDeadlineSeconds: 120
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: test
      image: "registry.example/pika@sha256:0000000000000000000000000000000000000000000000000000000000000000"
      imagePullPolicy: Always
      command: [/usr/local/bin/node, -e]
      args:
        - |
          const address = "http://pika-operator.pika-system.svc.cluster.local:9240";
          // A connection for each request: behind the Service are all pods, and only one acts.
          const ask = (path) => new Promise((resolve, reject) => {
            const request = require("node:http").get(address + path, {agent: false, timeout: 5000}, async (answer) => {
              try {
                const text = (await answer.toArray()).join("");
                if (answer.statusCode === 200) resolve(text);
                else reject(new Error(path + ": " + answer.statusCode + " " + text));
              } catch (error) {
                reject(error);
              }
            });
            request.once("timeout", () => request.destroy(new Error("no answer")));
            request.once("error", reject);
          });
          const pause = () => new Promise((resume) => setTimeout(resume, 1000));
          (async () => {
            let reason;
            for (let attempt = 0; attempt < 60; attempt++) {
              try {
                await ask("/readyz");
                if (/^leader_election_master_status\{[^}]*\} 1$/m.test(await ask("/metrics"))) {
                  console.log("the operator is ready and acts");
                  return;
                }
                reason = "nobody holds the Lease";
              } catch (error) {
                reason = error.message;
              }
              await pause();
            }
            console.error("the operator at " + address + ": " + reason);
            process.exitCode = 1;
          })();
      resources:
        requests: {cpu: 10m, memory: 64Mi}
        limits: {memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
