/** The schemas of `spec.monitoring` and `status.monitoring`, which describe the Prometheus and Grafana objects of one PikaCluster. */

import { z } from "zod";
import { inheritedMetadata } from "./inherited-metadata.ts";

export const monitoringSpec = z
  .strictObject({
    serviceMonitor: z
      .boolean()
      .default(false)
      .describe("Creates a ServiceMonitor that scrapes the cluster's pods. Needs the Prometheus operator."),
    prometheusRule: z
      .boolean()
      .default(false)
      .describe("Creates a PrometheusRule with the alerts for this cluster. Needs the Prometheus operator."),
    dashboard: z.boolean().default(false).describe("Creates a ConfigMap with a Grafana dashboard for this cluster."),
    labels: inheritedMetadata.shape.labels.describe(
      "Labels for these objects, for a Prometheus or Grafana that selects them by label.",
    ),
  })
  .describe("Objects for the Prometheus operator and Grafana.");

const objectName = z.string().max(253).optional();

export const monitoringStatus = z
  .strictObject({
    serviceMonitorName: objectName.describe("The ServiceMonitor of spec.monitoring.serviceMonitor."),
    prometheusRuleName: objectName.describe("The PrometheusRule of spec.monitoring.prometheusRule."),
  })
  .describe("The objects of the Prometheus operator that the operator maintains.");

export type MonitoringStatus = z.infer<typeof monitoringStatus>;
