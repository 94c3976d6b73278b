/**
 * PromQL helpers that select and aggregate series for alerts and panels. Pure.
 * Each series has the labels `namespace`, `pika_io_cluster`, `pod` and `instance`.
 * Prometheus may scrape a pod twice: through the chart's PodMonitor, and through the cluster's ServiceMonitor.
 * The duplicate series differ only in `job` and `service`. Every query must remove such duplicates before it sums.
 */

export interface ClusterName {
  readonly namespace: string;
  readonly name: string;
}

/** The labels that identify a cluster, a pod and a table. */
export const CLUSTER = "namespace, pika_io_cluster";
export const POD = `${CLUSTER}, pod`;
export const TABLE = `${CLUSTER}, table`;

/** Returns the selector of a metric, with further matchers such as `code="403"`. */
export type Select = (metric: string, ...matchers: string[]) => string;

export function selectWith(...scope: string[]): Select {
  return (metric, ...matchers) => {
    const all = [...scope, ...matchers];
    return all.length === 0 ? metric : `${metric}{${all.join(",")}}`;
  };
}

/** Adds up by `labels`, and counts a pod once even if it is scraped twice. */
export function sumBy(labels: string, series: string): string {
  return `sum by (${labels}) (max without (job, service) (${series}))`;
}

export function maxBy(labels: string, series: string): string {
  return `max by (${labels}) (${series})`;
}
