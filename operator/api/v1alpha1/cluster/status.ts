/**
 * The schema of a PikaCluster's `status`, the state that the operator last observed.
 * Constantly changing values, such as rates, are in the metrics instead.
 */

import { z } from "zod";
import { MAX_TABLES } from "../../../../node/meta/schemas.ts";
import { conditions, dateTime, reported, slotCounts, usageTime } from "../conditions.ts";
import { listMap } from "../fields.ts";
import { TLS_MODES } from "./client-tls.ts";
import { monitoringStatus } from "./monitoring.ts";
import { volumesStatus } from "./volume-changes.ts";

export const MAX_ZONES = 16;
/**
 * The maximum length of a list of nodes in the status. It is twice the largest cluster size, because old and new nodes coexist
 * while zones are replaced.
 */
const MAX_LISTED_NODES = 512;
export const MAX_EXTERNAL_ADDRESSES = MAX_LISTED_NODES;
export const MAX_ACCEPTED_SPEC_LENGTH = 256 * 1024;

const zoneStatus = z.strictObject({
  name: z.string().max(63).describe("Name of the zone."),
  nodes: z.int().min(0).optional().describe("Number of member nodes in the zone."),
  ready: z.int().min(0).optional().describe("Number of ready nodes in the zone."),
});

const nodeCounts = z
  .strictObject({
    desired: z.int().min(0).optional().describe("Desired number of nodes, including added ones."),
    added: z
      .int()
      .min(0)
      .optional()
      .describe("Number of desired nodes above spec.nodes.replicas, kept for maxReplicas."),
    current: z.int().min(0).optional().describe("Number of member nodes, ready or not."),
    ready: z.int().min(0).optional().describe("Number of ready nodes."),
    updated: z.int().min(0).optional().describe("Number of nodes that run the desired revision."),
    summary: z.string().max(32).optional().describe("Ready nodes and desired nodes, such as 3/3."),
    zones: z.array(zoneStatus).max(MAX_ZONES).meta(listMap("name")).optional().describe("Node counts for each zone."),
  })
  .describe("Counts of storage nodes.");

export const clusterStatus = z
  .strictObject({
    observedGeneration: z.int().min(0).optional().describe("Generation of the spec that this status reflects."),
    version: z.string().max(64).optional().describe("Version of Pika that the cluster runs or is being updated to."),
    images: z
      .strictObject({
        pika: z.string().max(512).optional().describe("Image of nodes and managers."),
        etcd: z.string().max(512).optional().describe("Image of the managed etcd."),
      })
      .optional()
      .describe("The images that are used if the spec names none. They change only with the version."),
    featureLevel: z
      .string()
      .max(16)
      .optional()
      .describe("Feature level of the cluster. It never goes down. Level 9 needs version 0.9.0 or later."),
    clusterID: z
      .string()
      .max(64)
      .optional()
      .describe("ID of the cluster. It is also stored on the volumes and in etcd."),
    adopted: z
      .strictObject({
        replacedID: z.string().max(64).describe("ID that the cluster had before the adoption."),
        version: z.string().max(64).optional().describe("Version of the adopted cluster's nodes."),
        tlsMode: z.enum(TLS_MODES).optional().describe("TLS mode of the adopted cluster."),
      })
      .optional()
      .describe("Present from an adoption by the annotation pika.io/adopt until a manager leads."),
    selector: z.string().max(1024).optional().describe("Label selector of the node pods, for autoscalers."),
    managerLeader: z.string().max(253).optional().describe("Name of the manager leader."),
    epoch: z
      .int()
      .min(0)
      .optional()
      .describe("Version of the slot assignment. While replicas move, it is updated together with move.percent."),
    nodes: nodeCounts.optional(),
    tables: z
      .strictObject({
        total: z.int().min(0).optional().describe("Number of tables."),
        ready: z.int().min(0).optional().describe("Number of ready tables."),
      })
      .optional()
      .describe("Counts of tables."),
    openTables: z
      .array(z.string().max(253).describe("Name of the table."))
      .max(MAX_TABLES)
      .optional()
      .describe(
        "The tables without a password. Present only before version 0.8.0, because an upgrade from there waits for them.",
      ),
    slots: slotCounts.optional(),
    move: z
      .strictObject({ percent: z.int().min(0).max(100).optional().describe("Percentage done, in steps of five.") })
      .optional()
      .describe("Progress of replica moves. Absent while no replica moves."),
    storageBytes: z
      .int()
      .min(0)
      .meta({ format: "int64" })
      .optional()
      .describe("Bytes stored, rounded to two significant digits."),
    storageSize: z.string().max(16).optional().describe("storageBytes for people, such as 1.2GiB."),
    usageTime: usageTime.optional(),
    volumes: volumesStatus.optional(),
    externalAddresses: z
      .array(
        z.strictObject({
          node: z.string().max(253).describe("Name of the node's pod and Service."),
          host: z.string().max(253).describe("Host name or IP address."),
          port: z.int().min(0).max(65_535).describe("Port of the load balancer, or the node port."),
        }),
      )
      .max(MAX_EXTERNAL_ADDRESSES)
      .meta(listMap("node"))
      .optional()
      .describe("The addresses that clients outside Kubernetes are told, for spec.service.announce."),
    tls: z
      .strictObject({
        mode: z
          .enum(TLS_MODES)
          .optional()
          .describe(
            "The mode for clients that the operator applies. The cluster keeps it while spec.tls.mode is unset.",
          ),
        notAfter: z.iso
          .datetime()
          .meta({ format: "date-time" })
          .optional()
          .describe("When the first internal TLS certificate expires."),
        clients: z
          .strictObject({
            mode: z.enum(TLS_MODES).optional().describe("The mode that all nodes have applied."),
            notAfter: z.iso
              .datetime()
              .meta({ format: "date-time" })
              .optional()
              .describe("When the certificate expires."),
            host: z.string().max(253).optional().describe("A name of the Service that the certificate covers."),
            requiresCertificate: z.boolean().optional().describe("True once all nodes require client certificates."),
          })
          .optional()
          .describe("Client TLS. Present if the nodes have a certificate for clients."),
        certificateName: z
          .string()
          .max(253)
          .optional()
          .describe("The cert-manager Certificate that the operator maintains for spec.tls.certManager."),
      })
      .optional()
      .describe("The cluster's certificates."),
    backup: z
      .strictObject({
        restorableFrom: dateTime
          .optional()
          .describe("The earliest moment to which all archived tables can be restored."),
        restorableUntil: dateTime
          .optional()
          .describe("The latest such moment. It is updated once a minute, so the archive is usually further."),
        lastBaseCopyTime: dateTime.optional().describe("Every archived slot has a base copy of this time or later."),
        lastCheckTime: dateTime.optional().describe("When the last check by spec.backup.verifyPeriodHours finished."),
        lastCheckResult: z
          .enum(["Passed", "Failed"])
          .optional()
          .describe("Failed if objects were found missing or damaged during that check."),
        lastDamageTime: dateTime
          .optional()
          .describe("When objects of the archive were last found missing or damaged, within the retention."),
      })
      .optional()
      .describe("What the archive can restore. `pika backup list` shows it for each table."),
    monitoring: monitoringStatus.optional(),
    acceptedSpec: z
      .string()
      .max(MAX_ACCEPTED_SPEC_LENGTH)
      .optional()
      .describe("The spec that the operator applies, as JSON. A part whose change is refused keeps its value here."),
    reported: reported.optional(),
    conditions: conditions.optional(),
  })
  .describe("The state that the operator last observed.");
