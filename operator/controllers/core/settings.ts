/** The operator's startup settings that affect clusters. */

import type { OptionTable } from "../../../node/base/options.ts";

export interface OperatorSettings {
  readonly programVersion: string;
  /** The image of nodes and managers in clusters that name none. Its version is `programVersion`. */
  readonly image: string;
  readonly etcdImage: string;
  readonly clusterDomain: string;
  /** Whether pod specs omit user and group ids, so that the platform assigns them. */
  readonly omitsUserIds?: boolean | undefined;
  /**
   * Enables these fields of `spec.monitoring` for every cluster. Use it if Prometheus restricts each ServiceMonitor and
   * PrometheusRule to its own namespace, so that each cluster needs its own.
   */
  readonly monitoring?: { readonly serviceMonitor: boolean; readonly prometheusRule: boolean } | undefined;
  /** The start of each alert's `runbook_url`. */
  readonly runbookBaseUrl?: string | undefined;
  /** The node's options: those that `spec.nodes.config` may set, and those reserved for the operator. */
  readonly nodeOptions: OptionTable;
}
