/** The summaries that `pika --help` and the CLI reference show for the cluster's processes, such as `pika manager`. */

export const PROCESS_SUMMARIES = {
  manager: "run one manager of a cluster",
  node: "run one node of a cluster, or a standalone node if no managers are given",
  "etcd-member": "init container of a managed etcd pod: configure the member, and replace it if its volume was lost",
  operator: "run the Kubernetes operator, which reconciles PikaClusters and PikaTables",
  "backup run": "run the archiver, which continuously stores base copies and the log of a cluster's tables",
  replicate: "run the replicator, which keeps a standby table at its source's archive",
} as const;
