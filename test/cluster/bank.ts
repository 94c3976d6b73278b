/** The manifests of a small bank, for the tests of backups and standbys. */

export const PASSWORD = "of the bank";
export const LOGIN = { username: "ledger", password: PASSWORD };
/**
 * A NetworkPolicy setting that admits only the namespace `clients`.
 * The archiver, restores and replicators must therefore get in through the rules that the operator adds for them.
 */
const ONLY_CLIENTS = {
  clients: [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "clients" } } }],
};

const custom = (kind: string, name: string, spec: object) => ({
  apiVersion: "pika.io/v1alpha1",
  kind,
  metadata: { name },
  spec,
});
export const secret = (name: string, stringData: object) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name },
  stringData,
});
export const backup = (name: string) => custom("PikaBackup", name, { clusterRef: { name: "main" } });
export const table = (name: string, spec: object) =>
  custom("PikaTable", name, {
    clusterRef: { name: "main" },
    passwordSecretRef: { name: "password", key: "password" },
    ...spec,
  });

export function cluster(spec: object): object {
  const nodes = { replicas: 2, storage: { size: "1Gi" }, config: { cacheBytes: "32Mi" } };
  const small = { nodes, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
  return custom("PikaCluster", "main", { ...small, networkPolicy: ONLY_CLIENTS, ...spec });
}
