---
# Source: pika-operator/templates/service.yaml
# For metrics and `helm test`. Clients of a cluster do not use this Service.
apiVersion: v1
kind: Service
metadata:
  name: pika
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
  name: pika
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
  replicas: 1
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
      serviceAccountName: "given"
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
            - --lease-name=pika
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
  name: pika-test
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
          const address = "http://pika.pika-system.svc.cluster.local:9240";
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

