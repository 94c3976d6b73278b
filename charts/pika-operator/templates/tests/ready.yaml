# `helm test`: the operator answers through its Service, its caches are filled, and one replica is active.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "pika-operator.fullname" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "pika-operator.labels" . | nindent 4 }}
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  activeDeadlineSeconds: 120
  terminationGracePeriodSeconds: 1
  securityContext: {{- include "pika-operator.podSecurity" . | nindent 4 }}
  containers:
    - name: test
      image: {{ include "pika-operator.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [/usr/local/bin/node, -e]
      args:
        - |
          const address = "http://{{ include "pika-operator.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:9240";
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
      securityContext: {{- include "pika-operator.containerSecurity" . | nindent 8 }}
