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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
        # The tunnel of Istio's ambient mode.
        - {protocol: TCP, port: 15008}
      from:
        - namespaceSelector: {}
        # The source of probes in Istio's ambient mode.
        - ipBlock: {cidr: 169.254.7.127/32}
        # `helm test`.
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: "pika-operator"
              app.kubernetes.io/component: test
  egress:
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    # OpenShift's DNS pods listen on 5353, and a policy sees the port of the pod, not that of the Service.
    - ports:
        - {protocol: UDP, port: 5353}
        - {protocol: TCP, port: 5353}
      to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: openshift-dns}
    # The API server has no pods that a policy could select.
    - ports:
        - {protocol: TCP, port: 6443}
    - ports:
        - {protocol: TCP, port: 9230}
        - {protocol: TCP, port: 15008}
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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikaclusters/status, pikaclusters/scale, pikatables, pikatables/status, pikabackups, pikabackups/status]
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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables, pikabackups]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [pika.io]
    resources: [pikaclusters/scale]
    verbs: [update, patch]
---
# Source: pika-operator/templates/aggregated-roles.yaml
# For people who use `kubectl pika`, in a RoleBinding of the cluster's namespace. It is bound to nobody, and not aggregated.
# It opens no Secret and runs nothing in a pod: docs/operations/kubectl-plugin.md#rights shows how to add that by name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator:plugin
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables, pikabackups]
    verbs: [get, list]
  - apiGroups: [pika.io]
    resources: [pikabackups]
    verbs: [create]
  - apiGroups: [""]
    resources: [pods, pods/log, events, services, persistentvolumeclaims]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: [get, list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
---
# Source: pika-operator/templates/aggregated-roles.yaml
# Lets a Service Binding controller (servicebinding.io) read status.binding of PikaTables.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator:service-binding
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
    servicebinding.io/controller: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikatables]
    verbs: [get, list, watch]

---
# Source: pika-operator/templates/rbac-nodes.yaml
# The operator reads the zone label of the Kubernetes nodes that Pika nodes run on.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator:nodes
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables, pikabackups]
    verbs: [get, list, watch]
  - apiGroups: [pika.io]
    resources: [pikaclusters/status, pikatables/status, pikabackups/status]
    verbs: [patch]
  # For the finalizer of tables with deletionPolicy Delete.
  - apiGroups: [pika.io]
    resources: [pikatables]
    verbs: [patch]
  # Needed to set blockOwnerDeletion on child objects, if the API server enforces owner reference permissions.
  - apiGroups: [pika.io]
    resources: [pikaclusters/finalizers]
    verbs: [update]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  # The archiver of spec.backup, the replicators of spec.replicaOf, and the Jobs of spec.restore.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, configmaps, serviceaccounts]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch, delete]
  # For spec.tls.certManager.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, create, patch, delete]
  # For spec.monitoring.
  - apiGroups: [monitoring.coreos.com]
    resources: [servicemonitors, prometheusrules]
    verbs: [get, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  # Create is used only for dry runs, to learn whether a claim's replacement would be refused.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  # To learn whether the replacement of a pod or claim fits once the old one is gone.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  # The default requests of pods are fitted to them.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list, watch]
  # Create is used only for dry runs, to learn whether a quota or policy would refuse a pod's replacement. The permission
  # to create StatefulSets already allows creating any pod. Patch puts spec.inheritedMetadata on running pods.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # For deliverTo: the labels of a team's namespace tell whether spec.networkPolicy.clients admits it.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # Events use the core API, because events.k8s.io rejects the timestamps that older tools sort by.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
# Source: pika-operator/templates/rbac-nodes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pika-system:pika-operator:nodes
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pika-system:pika-operator:nodes
subjects:
  - kind: ServiceAccount
    name: "pika-operator"
    namespace: "pika-system"

---
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pika-system:pika-operator
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# For leader election among the operator's replicas.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: pika-operator-lease
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: ["pika-operator"]
    verbs: [get, update]
  # resourceNames cannot restrict create.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
# Source: pika-operator/templates/viewer-roles.yaml
# For people who watch one cluster with `kubectl pika`: docs/operations/teams.md#read-only-access. It is bound to nobody.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "demo-viewer"
  namespace: "shop"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: ["demo-read-only-token"]
    verbs: [get]
  # Only to the managers, of which there are at most seven. A node's port would open the tables without a password.
  - apiGroups: [""]
    resources: [pods/portforward]
    resourceNames:
      - "demo-manager-0"
      - "demo-manager-1"
      - "demo-manager-2"
      - "demo-manager-3"
      - "demo-manager-4"
      - "demo-manager-5"
      - "demo-manager-6"
    verbs: [get, create]
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables, pikabackups]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods, pods/log]
    verbs: [get, list]
  # The rest is for `kubectl pika report`.
  - apiGroups: [""]
    resources: [events, services, persistentvolumeclaims]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: [list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]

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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# For metrics and `helm test`. Clients of a cluster do not use this Service.
apiVersion: v1
kind: Service
metadata:
  name: pika-operator
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
    app.kubernetes.io/component: operator
spec:
  selector:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/component: operator
  ports:
    - {name: http, port: 9240, targetPort: http, protocol: TCP, appProtocol: http}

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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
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
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 5
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 5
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
                # Ignore the pods that a rollout is replacing, or both new pods could end up on one machine.
                matchLabelKeys: [pod-template-hash]
      # Long enough to finish running reconciles and release the Lease.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
        supplementalGroups:
        - 5
      containers:
        - name: operator
          image: "registry.example/pika@sha256:0000000000000000000000000000000000000000000000000000000000000000"
          imagePullPolicy: Always
          args:
            - operator
            - --image=registry.example/pika:1.2.3
            - --etcd-image=quay.io/coreos/etcd:v3.6.16
            - --lease-name=pika-operator
            # Empty: all IPv4 and IPv6 addresses.
            - --http-host=
            - --http-port=9240
            - --cluster-domain=cluster.local
            - --log-level=debug
            - --omit-user-ids=true
            - --cluster-service-monitors=true
            - --cluster-prometheus-rules=true
            - --runbook-base-url=https://git.example.com/pika/blob/v0.3.0
            - "--lease-namespace=locks"
          env:
            - name: NODE_OPTIONS
              value: --max-old-space-size-percentage=60
            - name: TZ
              value: UTC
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
              cpu: 100m
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}

---
# Source: pika-operator/templates/flow-control.yaml
# The operator's requests get their own queues.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: "pika-system-pika-operator"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# Lease requests bypass those queues, because an operator that cannot renew its Lease in time stops working.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: "pika-system-pika-operator-lease"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# Scrapes this component in all watched clusters.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-archiver
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: pika-operator
      app.kubernetes.io/component: archiver
  podTargetLabels: [pika.io/cluster]
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: "30s"
---
# Source: pika-operator/templates/pod-monitor.yaml
# Scrapes this component in all watched clusters.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-etcd
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# Scrapes this component in all watched clusters.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-manager
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# Scrapes this component in all watched clusters.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-node
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# Source: pika-operator/templates/pod-monitor.yaml
# Scrapes this component in all watched clusters.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: pika-operator-replicator
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: pika-operator
      app.kubernetes.io/component: replicator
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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
spec:
  groups:
    - name: pika-operator
      rules:
        - alert: PikaOperatorAbsent
          expr: absent(leader_election_master_status{namespace="pika-system",service="pika-operator"} == 1)
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: No Pika operator is active.
            description: >-
              Clusters keep serving, but their status is stale and changes are not applied. Only the operator renews internal TLS
              certificates, and the first can expire after 30 days.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaoperatorabsent
        - alert: PikaOperatorReconcilesFail
          expr: sum by (controller) (increase(controller_runtime_reconcile_errors_total{namespace="pika-system",service="pika-operator"}[15m])) > 3
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Reconciles of {{ $labels.controller }} keep failing.
            description: The operator's log names the cluster and the error.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaoperatorreconcilesfail
        - alert: PikaOperatorForbidden
          expr: >-
            sum by (verb, resource) (increase(pika_operator_api_requests_total{namespace="pika-system",service="pika-operator",code="403"}[15m])) > 0
          # Longer than the deletion of a namespace, during which creates in it are forbidden.
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: The operator lacks permission to {{ $labels.verb }} {{ $labels.resource }}.
            description: Compare its roles with the chart's.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaoperatorforbidden
        - alert: PikaOperatorCacheStale
          expr: sum by (resource) (increase(pika_operator_cache_failures_total{namespace="pika-system",service="pika-operator",code!="403"}[15m])) > 15
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Lists and watches of {{ $labels.resource }} keep failing.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaoperatorcachestale
        - alert: PikaCertificatesEnd
          # Certificates are renewed when 30 days are left. An operator that became a standby keeps its last value.
          expr: max by (cluster_namespace, cluster) (pika_operator_certificate_expiry_timestamp_seconds{namespace="pika-system",service="pika-operator"}) - time() < 14 * 86400
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: Internal TLS certificates of {{ $labels.cluster_namespace }}/{{ $labels.cluster }} expire in less than two weeks.
            description: The condition CertificatesValid of the PikaCluster says why they are not renewed.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikacertificatesend
    # Written by `make docs` from operator/resources/monitoring/alerts.ts.
    - name: pika
      rules:
        - alert: PikaSlotsWithoutLeader
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_leader_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have no leader and are unavailable."
            description: Their leader is down, or their table has not been placed yet. The conditions Ready and Available of the PikaCluster say which, and whether you must act.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaslotswithoutleader
        - alert: PikaFailoverBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_failovers_blocked_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: A node of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has failed, and automatic failover is blocked.
            description: The condition Available of the PikaCluster says what to do.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikafailoverblocked
        - alert: PikaWritesRefused
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_refusing_writes_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: Slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have fewer followers in sync than minInSyncReplicas.
            description: Bring the missing node back, or lower minInSyncReplicas of the PikaTable.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikawritesrefused
        - alert: PikaMajorityLost
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_majority_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: Slots of a consistent table in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have lost the majority of their replicas and are unavailable.
            description: Bring the missing nodes back. Only if their data is gone for good, run pika failover with --accept-data-loss.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikamajoritylost
        - alert: PikaSlotsLost
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_lost_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are lost, because all nodes that had their data are retired."
            description: They stay unavailable until pika accept-loss recreates them empty. The condition DataAtRisk of the PikaCluster has details.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaslotslost
        - alert: PikaPeerUnreachable
          expr: max by (namespace, pika_io_cluster) (pika_manager_peer_links_broken_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: Nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} cannot reach a leader, and commands that they must forward there fail.
            description: The condition Ready of the PikaCluster names the nodes. Check DNS, NetworkPolicies and port 9222.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikapeerunreachable
        - alert: PikaNoManagerLeads
          expr: (max by (namespace, pika_io_cluster) (pika_manager_is_leading) == 0 or group by (namespace, pika_io_cluster) (up{pika_io_cluster!=""}) unless max by (namespace, pika_io_cluster) (pika_manager_is_leading)) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: No manager of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is the leader, or none can be scraped.
            description: Nodes keep serving, but there is no placement and no failover of asynchronous tables, and the alerts for slots and missing nodes cannot fire. The managers' /readyz gives the reason. Check etcd first.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikanomanagerleads
        - alert: PikaNodesMissing
          expr: max by (namespace, pika_io_cluster) (pika_manager_nodes_alive_count) < max by (namespace, pika_io_cluster) (pika_manager_nodes_desired_count) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "{{ $value }} nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are alive, fewer than desired."
            description: Look for crashed, pending or isolated pods.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikanodesmissing
        - alert: PikaSlotsOnOneCopy
          expr: max by (namespace, pika_io_cluster, member) (pika_manager_slots_on_one_copy_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "{{ $value }} slots of synchronous tables in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} run on one copy."
            description: If their leader fails, they stop, and if its disk is lost, so are their latest writes. Bring back the node in the label member, or drain it.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaslotsononecopy
        - alert: PikaSlotsUnderReplicated
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_under_replicated_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have fewer replicas in sync than desired."
            description: Followers are down or catching up.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaslotsunderreplicated
        - alert: PikaNoFollowerReady
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_successor_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: No follower is ready to take over {{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }}.
            description: If their leader fails, these slots stop. pika status names the followers that are behind.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikanofollowerready
        - alert: PikaDiskFillingUp
          expr: min by (namespace, pika_io_cluster) (pika_manager_node_disk_full_in_seconds > 0) < 259200 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: At the present rate, a disk of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is full in {{ $value | humanizeDuration }}.
            description: "`pika status` names the nodes. Raise spec.nodes.storage.size or maxSize of the PikaCluster, add nodes or delete data."
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikadiskfillingup
        - alert: PikaFailoversRepeat
          expr: sum by (namespace, pika_io_cluster) (max without (job, service) (increase(pika_manager_failovers_total[1h]))) > 3 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: warning
          annotations:
            summary: Nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} keep failing.
            description: The condition FailedOver of the PikaCluster names them.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikafailoversrepeat
        - alert: PikaElectionsRepeat
          expr: count_over_time((sum by (namespace, pika_io_cluster) (max without (job, service) (increase(pika_node_consensus_elections_total[5m]))) > 0)[1h:5m]) > 6 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: warning
          annotations:
            summary: Consistent tables of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} keep electing leaders.
            description: Each election pauses its slots. Look for nodes that restart or stall, and for packet loss between the nodes.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaelectionsrepeat
        - alert: PikaMovesBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_move_obstacles_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Replicas of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} cannot be moved.
            description: The condition Balanced of the PikaCluster names the blocker and the remedy.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikamovesblocked
        - alert: PikaProcessCertificateEnds
          expr: min by (namespace, pika_io_cluster) (pika_inner_tls_certificate_expiry_seconds) < 14 * 86400 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1h
          labels:
            severity: critical
          annotations:
            summary: The internal TLS certificates in use in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} expire in less than two weeks.
            description: The cluster's processes will then refuse each other. If an operator is active, the condition Ready of the PikaCluster says why it does not renew them.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaprocesscertificateends
        - alert: PikaBackupFailing
          expr: max by (namespace, pika_io_cluster) (pika_manager_backup_is_failing) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: The backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} fails or is behind.
            description: The condition BackupHealthy of the PikaCluster names the cause and the remedy.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikabackupfailing
        - alert: PikaBackupStale
          expr: time() - max by (namespace, pika_io_cluster) (pika_manager_backup_restorable_until_timestamp_seconds) > 900 and max by (namespace, pika_io_cluster) (pika_manager_backup_is_enabled) > max by (namespace, pika_io_cluster) (pika_manager_backup_is_healthy) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 45m
          labels:
            severity: critical
          annotations:
            summary: The last hour of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} cannot be restored.
            description: The field status.backup of the PikaCluster shows what can be restored, and its condition BackupHealthy says why it ends there.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikabackupstale
        - alert: PikaBackupGap
          expr: time() - (max by (namespace, pika_io_cluster) (pika_manager_backup_last_gap_timestamp_seconds) > 0) < 3600 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: warning
          annotations:
            summary: A span of time is missing from the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }}.
            description: Moments before and after it can be restored. pika status names the table and the span.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikabackupgap
        - alert: PikaBackupDamaged
          expr: time() - (max by (namespace, pika_io_cluster) (pika_manager_backup_last_damage_timestamp_seconds) > 0) < 3600 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: critical
          annotations:
            summary: Objects of the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} were deleted or damaged.
            description: The archiver makes new base copies. pika status names an object, and what can no longer be restored.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikabackupdamaged
        - alert: PikaBackupCheckFailed
          expr: max by (namespace, pika_io_cluster) (pika_manager_backup_is_check_failed) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: warning
          annotations:
            summary: The last check of the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} found damage.
            description: pika status shows what can still be restored. The alert ends when a check passes.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikabackupcheckfailed
        - alert: PikaBackupCheckOverdue
          expr: time() > (max by (namespace, pika_io_cluster) (pika_manager_backup_check_deadline_timestamp_seconds) > 0) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: No check of the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has finished for two periods.
            description: Read the archiver's log. If the archive is too large for its period, raise spec.backup.verifyPeriodHours.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikabackupcheckoverdue
        - alert: PikaRestoreFailed
          expr: max by (namespace, pika_io_cluster) (pika_manager_restores_failed_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: The restore of a table in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has stopped, and the table is closed to clients.
            description: The status of the PikaTable and pika status name the cause.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikarestorefailed
        - alert: PikaStandbyFailing
          expr: max by (namespace, pika_io_cluster, table) (pika_manager_standby_failing) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: The standby table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} does not follow its source.
            description: The condition Replicating of the PikaTable and pika status name the cause and the remedy.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikastandbyfailing
        - alert: PikaStandbyLagging
          expr: max by (namespace, pika_io_cluster, table) (pika_manager_standby_lag_seconds) - max by (namespace, pika_io_cluster, table) (pika_manager_standby_delay_seconds) > 300 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: The standby table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is {{ $value | humanizeDuration }} behind its source, beyond its delay.
            description: If the source were lost now, later writes could be lost with it. Check the source's backup and the replicator.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikastandbylagging
        - alert: PikaTableErrors
          expr: sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_errors_total{reason="unavailable"}[2m]))) > 0.02 unless sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_errors_total{reason="unavailable"}[2m]))) <= 0.05 * sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_commands_total[2m]))) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "{{ $value | humanize }} commands per second fail because table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is unavailable."
            description: Clients get CLUSTERDOWN, NOREPLICAS or a similar error. The PikaTable's conditions name the cause.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikatableerrors
        - alert: PikaTableSlow
          expr: histogram_quantile(0.99, sum by (namespace, pika_io_cluster, table, le) (max without (job, service) (rate(pika_table_command_duration_seconds_bucket[2m])))) > 0.1 and sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_command_duration_seconds_count[2m]))) > 1 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: The 99th percentile of the latency of table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is {{ $value | humanizeDuration }}.
            description: pika status --table shows its slow commands, and its hottest and largest keys.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikatableslow
        - alert: PikaReplicationLagging
          expr: max by (namespace, pika_io_cluster, table) (pika_table_replication_lag_seconds) > 30 unless on (namespace, pika_io_cluster) max by (namespace, pika_io_cluster) (pika_manager_nodes_alive_count) < max by (namespace, pika_io_cluster) (pika_manager_nodes_desired_count) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: A follower of table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is {{ $value | humanizeDuration }} behind its leader.
            description: A failover could lose those writes. Check the follower's disk and CPU, and the network.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikareplicationlagging
        - alert: PikaTableNearlyFull
          expr: max by (namespace, pika_io_cluster, table) (pika_table_used_bytes / pika_table_quota_bytes) > 0.9 unless max by (namespace, pika_io_cluster, table) (pika_table_evicting + pika_table_full) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has used more than 90 % of its quota.
            description: Delete keys or raise spec.quota.maxBytes. At the limit, writes that grow the table get OOM.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikatablenearlyfull
        - alert: PikaTableFull
          expr: (max by (namespace, pika_io_cluster, table) (pika_table_full) > 0 or max by (namespace, pika_io_cluster, table) (increase(pika_table_refused_writes_total[2m])) > 0) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: Table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is at its quota and refuses writes with OOM.
            description: Reads and deletions still work. Delete keys or raise spec.quota.maxBytes.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikatablefull
        - alert: PikaTableThrottled
          expr: max by (namespace, pika_io_cluster, table) (rate(pika_table_throttled_seconds_total[5m])) > 0.5 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Commands of table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are delayed by its quota for more than half of the time.
            description: Clients get no errors, but wait longer. Reduce their load or raise spec.quota.maxOpsPerSecond.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikatablethrottled
        - alert: PikaNodeNotReady
          expr: pika_node_ready == 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} does not serve clients.
            description: Its /readyz says what it waits for.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikanodenotready
        - alert: PikaNodeWithoutLease
          expr: pika_node_lease_held == 0 and pika_node_replicas_leading > 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} has no lease and cannot serve the slots that it leads.
            description: The node can reach neither a manager nor half of the other nodes.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikanodewithoutlease
        - alert: PikaNoLeaderElected
          expr: pika_node_consensus_groups_leaderless > 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} knows no leader for slots of a consistent table.
            description: The node is cut off, or the majority of the replicas is down.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikanoleaderelected
        - alert: PikaWritesLost
          expr: ((increase(pika_node_lost_entries_total[15m]) > 0 or (pika_node_lost_entries_total > 0 unless pika_node_lost_entries_total offset 15m)) unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""})) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: critical
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} had writes that were lost in a failover.
            description: The writes are saved in the node's directory lost-writes. `pika lost-writes` shows them.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikawriteslost
        - alert: PikaDiskSpaceLow
          expr: pika_node_disk_space_low == 1 unless pika_node_disk_full == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Disk space is low on node {{ $labels.namespace }}/{{ $labels.pod }}.
            description: Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data before writes are refused.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikadiskspacelow
        - alert: PikaDiskFull
          expr: pika_node_disk_full == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: The disk of node {{ $labels.namespace }}/{{ $labels.pod }} is full.
            description: The node hands its slots to followers with room, and refuses writes to the rest. Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikadiskfull
        - alert: PikaDiskWriteFailed
          expr: pika_node_disk_write_failing == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: critical
          annotations:
            summary: The disk of node {{ $labels.namespace }}/{{ $labels.pod }} fails writes.
            description: The node's log has the error code. Check the volume and the kernel log of the machine.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikadiskwritefailed
        - alert: PikaDataDamaged
          expr: pika_node_data_damaged == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          labels:
            severity: critical
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} has damaged data.
            description: Commands that need the damaged part fail until the node is replaced. The node's log names the file.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikadatadamaged
        - alert: PikaClockWrong
          expr: pika_node_clock_wrong == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: The clock of node {{ $labels.namespace }}/{{ $labels.pod }} is more than 5 s from the median of the machines.
            description: Check NTP on its machine. With fewer than three machines, keys can expire early.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaclockwrong
        - alert: PikaSlotTimeAhead
          expr: pika_node_slots_time_ahead > 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} leads slots whose time is ahead of the clock.
            description: A leader's clock was ahead, and keys may have expired early. `pika status` names the slots.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaslottimeahead
        - alert: PikaCommitsSlow
          expr: pika_node_consensus_commit_lag_seconds > 0.5 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Writes to consistent tables on node {{ $labels.namespace }}/{{ $labels.pod }} wait more than half a second for a majority.
            description: Check the disks of this node and its followers, and the network between them.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikacommitsslow
        - alert: PikaReplayBacklog
          expr: pika_node_replay_backlog_seconds > 10 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} applies its leaders' writes {{ $value | humanizeDuration }} after it receives them.
            description: It must apply them before it can take over a slot. Check its disk, memory and CPU.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikareplaybacklog
        - alert: PikaWritesSlowed
          expr: pika_node_write_delay_seconds > 0.01 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} is throttling writes because its disk cannot keep up.
            description: Use a faster volume, add nodes, or limit the table that writes most.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikawritesslowed
        - alert: PikaEngineStalls
          expr: rate(pika_node_engine_write_stall_seconds_total[5m]) > 0.1 unless min_over_time(pika_node_write_delay_seconds[10m]) > 0.01 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: The storage engine of node {{ $labels.namespace }}/{{ $labels.pod }} stalls writes {{ $value | humanizePercentage }} of the time.
            description: Compactions cannot keep up. Use a faster volume, add nodes, or limit the table that writes most.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaenginestalls
        - alert: PikaEventLoopDelayed
          expr: ((histogram_quantile(0.99, rate(pika_node_event_loop_delay_seconds_bucket[5m])) > 0.1 or rate(pika_node_event_loop_delay_seconds_sum[5m]) > 0.25) unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""})) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: The event loop of node {{ $labels.namespace }}/{{ $labels.pod }} is often blocked, which delays all of its tables.
            description: Look for slow commands, CPU throttling and a busy machine.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaeventloopdelayed
        - alert: PikaNodeMemoryHigh
          expr: pika_node_memory_used_bytes / (pika_node_memory_limit_bytes > 0) > 0.95 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit.
            description: At the limit, the kernel kills the node. Raise the limit, or lower spec.nodes.config.cacheBytes.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikanodememoryhigh
        - alert: PikaIndexMemoryLow
          expr: pika_node_index_recommended_memory_bytes and pika_node_index_bytes > 0.7 * pika_node_index_limit_bytes unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Node {{ $labels.namespace }}/{{ $labels.pod }} needs a memory limit of {{ $value | humanize1024 }} for its growing indexes.
            description: Uncached reads slow down once the indexes do not fit. Raise the limit in spec.nodes.podTemplate.resources, or add nodes.
            runbook_url: https://git.example.com/pika/blob/v0.3.0/docs/operations/troubleshoot.md#pikaindexmemorylow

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
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
# `helm test`: the operator answers through its Service, its caches are filled, and one replica is active.
apiVersion: v1
kind: Pod
metadata:
  name: pika-operator-test
  namespace: "pika-system"
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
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
    seccompProfile:
      type: RuntimeDefault
    supplementalGroups:
    - 5
  containers:
    - name: test
      image: "registry.example/pika@sha256:0000000000000000000000000000000000000000000000000000000000000000"
      imagePullPolicy: Always
      command: [/usr/local/bin/node, -e]
      args:
        - |
          const address = "http://pika-operator.pika-system.svc.cluster.local:9240";
          // One connection per request, because the Service selects all replicas and only one is active.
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
                  console.log("the operator is ready and active");
                  return;
                }
                reason = "no replica holds the Lease";
              } catch (error) {
                reason = error.message;
              }
              await pause();
            }
            console.error("the operator at " + address + ": " + reason);
            process.exitCode = 1;
          })();
      # AKS Automatic refuses a container without both probes. These never restart it.
      readinessProbe:
        exec: {command: [/usr/local/bin/node, --version]}
        periodSeconds: 30
        timeoutSeconds: 30
      livenessProbe:
        exec: {command: [/usr/local/bin/node, --version]}
        periodSeconds: 30
        timeoutSeconds: 30
        failureThreshold: 1000000
      # Requests equal limits, which satisfies any ratio of a LimitRange.
      resources:
        requests: {cpu: 250m, memory: 128Mi}
        limits: {cpu: 250m, memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true

