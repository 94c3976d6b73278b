{{- /* The part of an admission policy that refuses an update to a lower app.kubernetes.io/version. The caller adds the message. */ -}}
{{- define "pika-operator.refuseOlder" -}}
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
{{- end }}
