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
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: 9240}
        # The tunnel of Istio's ambient mode.
        - {protocol: TCP, port: 15008}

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
# Source: pika-operator/templates/rbac.yaml
# A deleted namespace may lose its Role first. The operator must still be able to remove its finalizer from PikaTables,
# or the deletion would hang.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pika-system:pika-operator:tables
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
rules:
  - apiGroups: [pika.io]
    resources: [pikatables]
    verbs: [patch]
---
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pika-system:pika-operator:tables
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
  name: pika-system:pika-operator:tables
subjects:
  - kind: ServiceAccount
    name: "pika-operator"
    namespace: "pika-system"
---
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: pika-system:pika-operator
  namespace: "one"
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
  # resourceNames also restricts create, if the object is created by server-side apply.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: ["c-admin","c-secret"]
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
# Source: pika-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: pika-system:pika-operator
  namespace: "one"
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
  name: pika-system:pika-operator
subjects:
  - kind: ServiceAccount
    name: "pika-operator"
    namespace: "pika-system"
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
        app.kubernetes.io/name: pika-operator
        app.kubernetes.io/instance: "pika-operator"
        app.kubernetes.io/component: operator
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      serviceAccountName: "pika-operator"
      automountServiceAccountToken: true
      tolerations:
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
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: "pika:0.9.0"
          imagePullPolicy: IfNotPresent
          args:
            - operator
            - --image=pika:0.9.0
            - --etcd-image=quay.io/coreos/etcd:v3.6.16
            - --watch-namespace=one
            - --lease-name=pika-operator
            # Empty: all IPv4 and IPv6 addresses.
            - --http-host=
            - --http-port=9240
            - --cluster-domain=cluster.local
            - --log-level=info
          env:
            - name: NODE_OPTIONS
              value: --max-old-space-size-percentage=60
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
  activeDeadlineSeconds: 120
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: test
      image: "pika:0.9.0"
      imagePullPolicy: IfNotPresent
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

