/** Metrics of the operator about single clusters: what Kubernetes' own metrics do not show. */

import type { Metrics } from "../../../node/base/metrics.ts";

export class ClusterMetrics {
  readonly #expiry;

  constructor(metrics: Metrics) {
    this.#expiry = metrics.gauge({
      name: "pika_operator_certificate_expiry_timestamp_seconds",
      help: "earliest expiry of a cluster's internal certificates, in seconds since 1970",
      labels: ["cluster_namespace", "cluster"],
    });
  }

  /** @param notAfterMs ms since 1970. */
  setCertificateExpiry(cluster: { readonly namespace: string; readonly name: string }, notAfterMs: number): void {
    this.#expiry.set({ cluster_namespace: cluster.namespace, cluster: cluster.name }, notAfterMs / 1000);
  }

  forget(cluster: { readonly namespace: string; readonly name: string }): void {
    this.#expiry.remove({ cluster_namespace: cluster.namespace, cluster: cluster.name });
  }
}
