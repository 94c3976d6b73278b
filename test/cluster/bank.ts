/** The manifests of a small bank, for the tests of backups and standbys. */

import { pikaCluster, pikaResource } from "../kube/ground/manifests.ts";

export const PASSWORD = "of the bank";
export const LOGIN = { username: "ledger", password: PASSWORD };
/**
 * A NetworkPolicy setting that admits only the namespace `clients`.
 * The archiver, restores and replicators must therefore get in through the rules that the operator adds for them.
 */
const ONLY_CLIENTS = {
  clients: [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "clients" } } }],
};

export const secret = (name: string, stringData: object) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name },
  stringData,
});
export const backup = (name: string) => pikaResource("PikaBackup", name, { clusterRef: { name: "main" } });
export const table = (name: string, spec: object) =>
  pikaResource("PikaTable", name, {
    clusterRef: { name: "main" },
    passwordSecretRef: { name: "password", key: "password" },
    ...spec,
  });

export function cluster(spec: object): object {
  const nodes = { replicas: 2, storage: { size: "1Gi" }, config: { cacheBytes: "32Mi" } };
  const small = { nodes, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
  return pikaCluster("main", { ...small, networkPolicy: ONLY_CLIENTS, ...spec });
}
