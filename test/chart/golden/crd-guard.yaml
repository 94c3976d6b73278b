---
# Source: pika-operator/templates/crd-guard.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: definitions.pika.io
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
spec:
  failurePolicy: Ignore
  # The defaults are spelled out, or every `kubectl apply` would report a change.
  matchConstraints:
    resourceRules:
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames:
          - pikabackups.pika.io
          - pikaclusters.pika.io
          - pikatables.pika.io
        operations: [UPDATE]
        scope: "*"
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
  variables:
    - name: was
      expression: "has(oldObject.metadata.labels) ? oldObject.metadata.labels[?'app.kubernetes.io/version'].orValue('') : ''"
    - name: becomes
      expression: "has(object.metadata.labels) ? object.metadata.labels[?'app.kubernetes.io/version'].orValue('') : ''"
    # An object without the label is not checked.
    - name: areVersions
      expression: "[variables.was, variables.becomes].all(v, v.matches('^[0-9]{1,9}[.][0-9]{1,9}[.][0-9]{1,9}(-|$)'))"
    - name: old
      expression: "variables.areVersions ? variables.was.split('-')[0].split('.').map(n, int(n)) : [0, 0, 0]"
    - name: new
      expression: "variables.areVersions ? variables.becomes.split('-')[0].split('.').map(n, int(n)) : [0, 0, 0]"
  validations:
    - expression: >-
        variables.new[0] > variables.old[0] || (variables.new[0] == variables.old[0] &&
        (variables.new[1] > variables.old[1] || (variables.new[1] == variables.old[1] &&
        variables.new[2] >= variables.old[2])))
      messageExpression: >-
        'version ' + variables.was + ' of this definition is not replaced by ' + variables.becomes +
        ', which could drop fields that are in use; see docs/operations/upgrade.md, Downgrade the operator'
---
# Source: pika-operator/templates/crd-guard.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: definitions.pika.io
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
spec:
  policyName: definitions.pika.io
  validationActions: [Deny]
---
# Source: pika-operator/templates/downgrade-guard.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: downgrades.pika.io
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
spec:
  failurePolicy: Ignore
  # The defaults are spelled out, or every `kubectl apply` would report a change.
  matchConstraints:
    resourceRules:
      - apiGroups: ["", apps, policy, networking.k8s.io, rbac.authorization.k8s.io, flowcontrol.apiserver.k8s.io, monitoring.coreos.com]
        apiVersions: ["*"]
        resources:
          - deployments
          - services
          - serviceaccounts
          - configmaps
          - poddisruptionbudgets
          - networkpolicies
          - roles
          - rolebindings
          - clusterroles
          - clusterrolebindings
          - flowschemas
          - prioritylevelconfigurations
          - servicemonitors
          - podmonitors
          - prometheusrules
        operations: [UPDATE]
        scope: "*"
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: pika-operator
        app.kubernetes.io/instance: "pika-operator"
  matchConditions:
    # A release of the same name in another namespace has the same labels.
    - name: this-release
      expression: >-
        object.metadata.?annotations[?'meta.helm.sh/release-namespace'].orValue('pika-system') == 'pika-system'
  variables:
    - name: was
      expression: "has(oldObject.metadata.labels) ? oldObject.metadata.labels[?'app.kubernetes.io/version'].orValue('') : ''"
    - name: becomes
      expression: "has(object.metadata.labels) ? object.metadata.labels[?'app.kubernetes.io/version'].orValue('') : ''"
    # An object without the label is not checked.
    - name: areVersions
      expression: "[variables.was, variables.becomes].all(v, v.matches('^[0-9]{1,9}[.][0-9]{1,9}[.][0-9]{1,9}(-|$)'))"
    - name: old
      expression: "variables.areVersions ? variables.was.split('-')[0].split('.').map(n, int(n)) : [0, 0, 0]"
    - name: new
      expression: "variables.areVersions ? variables.becomes.split('-')[0].split('.').map(n, int(n)) : [0, 0, 0]"
  validations:
    - expression: >-
        variables.new[0] > variables.old[0] || (variables.new[0] == variables.old[0] &&
        (variables.new[1] > variables.old[1] || (variables.new[1] == variables.old[1] &&
        variables.new[2] >= variables.old[2])))
      messageExpression: >-
        'the Pika operator stays at ' + variables.was + ': to downgrade it to ' + variables.becomes +
        ' on purpose, run kubectl delete validatingadmissionpolicybinding downgrades.pika.io, then helm upgrade with the older chart' +
        ' (docs/operations/upgrade.md, Downgrade the operator)'
---
# Source: pika-operator/templates/downgrade-guard.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: downgrades.pika.io
  labels:
    app.kubernetes.io/name: pika-operator
    app.kubernetes.io/instance: "pika-operator"
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: pika
    helm.sh/chart: pika-operator-0.9.0
spec:
  policyName: downgrades.pika.io
  validationActions: [Deny]
