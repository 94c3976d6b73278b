# Copies the connection Secret `orders-connection` from the cluster's namespace `databases` to the application's namespace `shop`.
# It needs the External Secrets Operator (https://external-secrets.io), and `connectionSecret: orders-connection` in a PikaTable.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: orders-connection-reader
  namespace: shop
automountServiceAccountToken: false
---
# Keep resourceNames: the namespace also holds the administrator's password and the CA's key.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: orders-connection-reader
  namespace: databases
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [orders-connection]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: orders-connection-reader
  namespace: databases
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: orders-connection-reader
subjects:
  - kind: ServiceAccount
    name: orders-connection-reader
    namespace: shop
---
apiVersion: external-secrets.io/v1
kind: SecretStore
metadata:
  name: orders-connection
  namespace: shop
spec:
  provider:
    kubernetes:
      remoteNamespace: databases
      server:
        # Kubernetes publishes its API server's CA in every namespace.
        caProvider:
          type: ConfigMap
          name: kube-root-ca.crt
          key: ca.crt
      auth:
        serviceAccount:
          name: orders-connection-reader
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata:
  name: orders-connection
  namespace: shop
spec:
  # A new password or CA reaches the copy within this time.
  refreshInterval: 1m
  secretStoreRef:
    kind: SecretStore
    name: orders-connection
  target:
    name: orders-connection
  dataFrom:
    - extract:
        key: orders-connection
