/** The operator's per-cluster metrics, for state that Kubernetes' own metrics do not show. */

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

  /** Exports when the first of the cluster's internal certificates expires. `notAfterMs` is in ms since 1970. */
  setCertificateExpiry(key: string, notAfterMs: number): void {
    this.#expiry.set(labelsOf(key), notAfterMs / 1000);
  }

  forget(key: string): void {
    this.#expiry.remove(labelsOf(key));
  }
}

function labelsOf(key: string): Record<"cluster_namespace" | "cluster", string> {
  const [namespace = "", name = ""] = key.split("/");
  return { cluster_namespace: namespace, cluster: name };
}
