/**
 * Generates YAML snippets for changes that the user must make in a manifest.
 * It validates the values with the CRDs' schemas. Pure.
 */

import { stringify } from "yaml";
import type { ZodType } from "zod";
import { decodeWith } from "../../../node/base/decode.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatSize } from "../../../node/base/text/sizes.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { countMarkOf } from "../../../node/meta/tables/key-count.ts";
import { API_VERSION, bytesOfQuantity } from "../../../operator/api/v1alpha1/fields.ts";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import { type PikaTable, tableSpec } from "../../../operator/api/v1alpha1/pika-table.ts";
import { TABLE_MODES, TWO_REPLICAS_FAULT } from "../../../operator/api/v1alpha1/table/consistency.ts";
import { CONFIRM_EVICTION, findQuotaHold } from "../../../operator/api/v1alpha1/table/eviction-guard.ts";
import { isRemote } from "../../../operator/diagnosis/commands.ts";
import type { Manifest, ManifestChange } from "../../api/views.ts";
import type { Target } from "./snapshot.ts";

export interface ResourceName {
  readonly name: string;
  readonly namespace?: string | undefined;
}

export type TableChange = Exclude<ManifestChange, { kind: "nodes" }>;

/**
 * The first line of a partial manifest.
 * It warns the user, because applying such a manifest would remove the resource's other fields.
 */
const PART_WARNING = "# Merge this into the existing manifest. Do not apply it by itself.\n";

/** Returns the YAML that scales the cluster to `count` nodes. @throws OperatingError `BadRequest` if the count is invalid. */
export function writeNodeCount(count: number, target: Target): Manifest {
  const spec = { nodes: { replicas: count } };
  check(clusterSpec, spec);
  return writePart({ kind: "PikaCluster", resource: target, spec }, target);
}

/** @throws OperatingError `BadRequest` if the table's spec would not be valid with the change. */
export function writeTableChange(
  change: TableChange,
  { table, resource }: { readonly table: TableReply; readonly resource: ResourceName },
  target: Target,
): Manifest {
  const { quota } = table.spec;
  const present = { clusterRef: { name: target.name } };
  if (change.kind === "mode") return writeMode(change.mode, { table, resource }, target);
  if (change.kind === "replicas") {
    const spec = { replicas: change.replicas };
    check(tableSpec, { ...present, ...spec });
    const fault = findReplicasFault(change.replicas, table);
    if (fault !== undefined) throw new OperatingError("BadRequest", `spec.replicas: ${fault}`);
    return writePart({ kind: "PikaTable", resource, spec }, target);
  }
  const { kind: _kind, table: _table, ...given } = change;
  if (Object.keys(given).length === 0)
    throw new OperatingError("BadRequest", "give at least one of maxBytes, maxOpsPerSecond and evictionPolicy");
  const merged = { maxBytes: quota?.maxBytes?.toString(), evictionPolicy: quota?.evictionPolicy, ...given };
  const checked = check(tableSpec, { ...present, quota: merged }).quota;
  const spec = { quota: given };
  const warning = warnOfEviction(checked, table);
  return { ...writePart({ kind: "PikaTable", resource, spec }, target), ...(warning !== undefined && { warning }) };
}

/** Returns the YAML for the mode named `text`, in any case. The advice names the fields that contradict that mode. */
function writeMode(
  text: string,
  { table, resource }: { readonly table: TableReply; readonly resource: ResourceName },
  target: Target,
): Manifest {
  const mode = TABLE_MODES.find((one) => one.toLowerCase() === text.toLowerCase());
  if (mode === undefined) throw new OperatingError("BadRequest", `the mode must be one of ${TABLE_MODES.join(", ")}`);
  const { consistency, replication, minInSyncReplicas, replicas } = table.spec;
  const spec =
    mode === "Consistent" ? { consistency: mode, ...(replicas === 2 && { replicas: 3 }) } : { replication: mode };
  const removed = [
    ...(mode === "Consistent" && replication === "Asynchronous" ? ["`replication`"] : []),
    ...(mode !== "Consistent" && consistency === "Consistent" ? ["`consistency`"] : []),
    ...(mode === "Asynchronous" && minInSyncReplicas ? ["`minInSyncReplicas`"] : []),
  ];
  const { advice, yaml } = writePart({ kind: "PikaTable", resource, spec }, target);
  return {
    advice: removed.length === 0 ? advice : `${advice} Remove ${removed.join(" and ")} in the same edit.`,
    yaml,
    ...(mode === "Asynchronous" && { warning: "An asynchronous table can lose acknowledged writes in a failure." }),
  };
}

/**
 * Returns a warning if the quota makes the table evict keys. A drastic change also needs the annotation CONFIRM_EVICTION.
 * The warning names it, but the generated YAML omits it on purpose. Otherwise it would be no protection against a mistyped size.
 */
function warnOfEviction(quota: PikaTable["spec"]["quota"], table: TableReply): string | undefined {
  const { evictionPolicy = "noeviction" } = quota ?? {};
  if (quota?.maxBytes === undefined || evictionPolicy === "noeviction") return undefined;
  const maxBytes = bytesOfQuantity(quota.maxBytes);
  const keys = evictionPolicy.startsWith("volatile-") ? "keys that have an expiry" : "keys";
  const effect = `With ${evictionPolicy}, the table deletes ${keys} while it is above ${formatBytes(maxBytes)}. It has ${countMarkOf(table)}${formatBytes(table.bytes)} now.`;
  if (!findQuotaHold({ wanted: { maxBytes, evictionPolicy }, table, nodes: [], confirmation: undefined }))
    return effect;
  return `${effect} This change could delete more than half of it, so it waits until you add the annotation \`${CONFIRM_EVICTION}: "${formatSize(maxBytes)}"\`.`;
}

/** Returns an error text if `replicas` conflicts with another field of the table's spec. */
function findReplicasFault(replicas: number, { spec }: TableReply): string | undefined {
  const { consistency, minInSyncReplicas = 0 } = spec;
  if (consistency === "Consistent" && replicas === 2) return TWO_REPLICAS_FAULT;
  return replicas > minInSyncReplicas ? undefined : `must be above minInSyncReplicas, which is ${minInSyncReplicas}`;
}

export function writeBackup(name: string, tables: readonly string[] | undefined, target: Target): Manifest {
  const spec = { clusterRef: { name: target.name }, tables };
  return {
    advice: "To keep a backup beyond the retention period, add this PikaBackup to your manifests instead.",
    yaml: toYaml({ kind: "PikaBackup", resource: { name, namespace: target.namespace }, spec }),
  };
}

interface Resource {
  readonly kind: string;
  readonly resource: ResourceName;
  readonly spec: object;
}

function writePart(part: Resource, target: Target): Manifest {
  const apply = target.program === "pika" && !isRemote(target) ? "run `pika apply -f FILE`" : "commit or apply it";
  return {
    advice: `Set this in the manifest of ${part.kind} ${part.resource.name}, then ${apply}.`,
    yaml: PART_WARNING + toYaml(part),
  };
}

/**
 * Formats a resource as YAML 1.1, which Kubernetes reads.
 * That version quotes names such as `no` and `on`, which would be booleans.
 */
function toYaml({ kind, resource: { name, namespace }, spec }: Resource): string {
  return stringify({ apiVersion: API_VERSION, kind, metadata: { name, namespace }, spec }, { version: "1.1" });
}

function check<T>(schema: ZodType<T>, spec: object): T {
  const decoded = decodeWith(schema, spec);
  if (!decoded.ok) throw new OperatingError("BadRequest", `spec.${decoded.path}: ${decoded.message}`);
  return decoded.value;
}
