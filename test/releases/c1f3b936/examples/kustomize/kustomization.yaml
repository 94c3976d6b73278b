# One of several clusters in a namespace. `namePrefix` renames its objects and the references to them.
#   kubectl apply -k examples/kustomize
# Then set each table's password:
#   for table in default orders; do
#     kubectl patch secret blue-$table-password -p "stringData: {password: '$(openssl rand -hex 24)'}"
#   done
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namePrefix: blue-
resources:
  - shop.yaml
configurations:
  - name-references.yaml
