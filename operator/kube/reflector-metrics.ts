/** Metrics of the reflectors' requests and caches, by resource. */

import type { Metrics } from "../../node/base/metrics.ts";

/** Identifies a cache. A resource can have several caches, one for each watched namespace. */
export interface CacheName {
  readonly resource: string;
  /** Absent if the cache covers all namespaces. */
  readonly namespace?: string;
}

export class ReflectorMetrics {
  readonly #lists;
  readonly #watches;
  readonly #events;
  readonly #failures;
  readonly #objects;
  readonly #forbidden;

  constructor(metrics: Metrics) {
    const labels = ["resource"];
    this.#lists = metrics.counter({ name: "pika_operator_cache_lists_total", help: "full lists requested", labels });
    this.#watches = metrics.counter({ name: "pika_operator_cache_watches_total", help: "watches opened", labels });
    this.#events = metrics.counter({ name: "pika_operator_cache_events_total", help: "watch events received", labels });
    this.#failures = metrics.counter({
      name: "pika_operator_cache_failures_total",
      help: "failed lists and watches; code is none for a timeout or a lost connection",
      labels: [...labels, "code"],
    });
    const each = [...labels, "watched_namespace"];
    this.#objects = metrics.gauge({
      name: "pika_operator_cache_objects",
      help: "objects in the cache; watched_namespace is empty for all namespaces",
      labels: each,
    });
    this.#forbidden = metrics.gauge({
      name: "pika_operator_cache_is_forbidden",
      help: "1 while the operator lacks permission to list and watch the resource",
      labels: each,
    });
  }

  listed(resource: string): void {
    this.#lists.inc({ resource });
  }

  watched(resource: string): void {
    this.#watches.inc({ resource });
  }

  received(resource: string): void {
    this.#events.inc({ resource });
  }

  failed(resource: string, code: string): void {
    this.#failures.inc({ resource, code });
  }

  holds(cache: CacheName, count: number): void {
    this.#objects.set(labelsOf(cache), count);
  }

  isForbidden(cache: CacheName, isForbidden: boolean): void {
    this.#forbidden.set(labelsOf(cache), isForbidden ? 1 : 0);
  }
}

/**
 * Returns a cache's metric labels. The namespace goes into `watched_namespace`, because Prometheus already uses `namespace` for
 * the namespace of the operator's pod.
 */
function labelsOf({ resource, namespace = "" }: CacheName) {
  return { resource, watched_namespace: namespace };
}
