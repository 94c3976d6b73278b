# Follows a live Redis into the table orders of the cluster main, until you finish the import. See docs/operations/migrate.md.
# Change the image and the two URLs, and use a namespace that may connect to both ends.
# The table's connection Secret has the target's host, password and ca.crt.
#   kubectl create secret generic import-source -n shop --from-file=password=redis-password.txt
#   kubectl create secret generic import-target -n shop --from-file=password=orders-password.txt --from-file=ca.crt
#   kubectl apply -n shop -f examples/import-job.yaml
#   kubectl logs -n shop -f job/import
# When it prints "in sync", stop the writers, and then:
#   kubectl exec -n shop job/import -- pika import finish
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: import-state
spec:
  # It holds the state file, with which a new pod continues, and the Unix socket that finish connects to.
  accessModes: [ReadWriteOnce]
  resources:
    # GKE's Hyperdisk refuses a smaller volume.
    requests: {storage: 4Gi}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: import
spec:
  backoffLimit: 6
  # Two imports must never write at once.
  podReplacementPolicy: Failed
  podFailurePolicy:
    rules:
      # Another pod helps neither a wrong command line (2) nor an import that has finished without some data (3).
      - action: FailJob
        onExitCodes: {operator: In, values: [2, 3]}
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget}]
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        # On OpenShift, remove these three IDs.
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: import
          image: registry.example.com/pika:0.8.0
          # For a source with TLS, write rediss:// and add --source-ca-file. For a target without, do the reverse.
          args:
            - import
            - --follow
            - redis://old-redis:6379
            - rediss://orders@main.production.svc.cluster.local:6379
            - --source-password-file=/secrets/source/password
            - --target-password-file=/secrets/target/password
            - --target-ca-file=/secrets/target/ca.crt
          # The import and finish both look for the state file in the working directory.
          workingDir: /state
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
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /state}
            - {name: source, mountPath: /secrets/source, readOnly: true}
            - {name: target, mountPath: /secrets/target, readOnly: true}
      volumes:
        - name: state
          persistentVolumeClaim: {claimName: import-state}
        - name: source
          secret: {secretName: import-source}
        - name: target
          secret: {secretName: import-target}
