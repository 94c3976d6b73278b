import { expect, test } from "vitest";
import { readFailure } from "../../../operator/plugin/kubectl-failure.ts";

test.each([
  [
    'Error from server (Forbidden): pods "a-0" is forbidden: User "ada" cannot get resource "pods/log" in API group "" in the namespace "shop"',
    "Forbidden",
    'missing right: get pods/log "a-0" in namespace shop, for user ada;',
  ],
  [
    'Error from server (Forbidden): pods is forbidden: User "ada" cannot list resource "pods" in API group "" at the cluster scope',
    "Forbidden",
    "missing right: list pods in all namespaces, for user ada;",
  ],
  ['Error from server (NotFound): secrets "s" not found\n', "NotFound", 'kubectl get: secrets "s" not found'],
  [
    "E1227 09:30:00.1 1 memcache.go:1] retry\nThe connection was refused\n",
    "KubectlFailed",
    "kubectl get: The connection was refused",
  ],
  ["", "KubectlFailed", "kubectl get: it failed without a message"],
])("readFailure classifies the kubectl error: %s", (stderr, code, text) => {
  expect(readFailure("get", stderr)).toMatchObject({ code, message: expect.stringContaining(text) });
});
