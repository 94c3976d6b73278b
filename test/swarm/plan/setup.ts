/**
 * The specs of a cluster and its tables, with functions that edit them, render their manifests and derive their settings. Pure.
 */

import { isDeepStrictEqual } from "node:util";
import { pikaCluster } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import { nameOfTable, pikaTable } from "../../../operator/api/v1alpha1/pika-table.ts";
import { declaredModeOf } from "../../../operator/api/v1alpha1/table/consistency.ts";
import type { Leaders } from "../../../operator/api/v1alpha1/table/leaders.ts";

export const CLUSTER = "swarm";
export const ZONES = ["a", "b", "c"] as const;
/** The Secret that holds all passwords. Each password equals its key in the Secret. */
export const PASSWORDS = { name: "passwords", keys: ["first", "second"] } as const;
/** The user that clients log in as. */
export const USER = "app";
/** The user with `readFrom: Local`, whose reads may be stale. `USER` never has that setting, so its reads are still checked. */
export const LOCAL_USER = "nearby";

export type Spec = Readonly<Record<string, unknown>>;

export interface Setup {
  readonly cluster: Spec;
  /** The spec of each table, by the name of its PikaTable. */
  readonly tables: Readonly<Record<string, Spec>>;
  /** The `leaders` that a table has kept through an edit. It applies instead of the default while the spec names none. */
  readonly keptLeaders?: Readonly<Record<string, Leaders>>;
}

export interface Edit {
  /** The PikaTable to edit. Absent for an edit of the PikaCluster. */
  readonly table?: string;
  readonly path: string;
  /** The new value. If it is absent, the edit removes the field. */
  readonly value?: unknown;
}

export interface ClusterSettings {
  readonly nodeCount: number;
  readonly hasZones: boolean;
  readonly isManual: boolean;
  readonly fsync: string;
  readonly adminPassword: string | undefined;
  /** Whether the cluster has three managers on a three-member etcd, instead of one manager on the embedded store. */
  readonly hasEtcd: boolean;
  readonly tlsMode: string;
  /** The memory limit of each node, if there is one. */
  readonly memoryBytes: number | undefined;
}

export interface TableSettings {
  /** The table's name in the cluster. */
  readonly name: string;
  readonly replicas: number;
  readonly minInSyncReplicas: number;
  readonly isConsistent: boolean;
  /** Whether the table has in-sync sets. A table that asks for them runs asynchronously while the feature level is held. */
  readonly isSynchronous: boolean;
  readonly isTogether: boolean;
  readonly isRedirecting: boolean;
  readonly isStandalone: boolean;
  /** Whether the table has `keyCount: Approximate`, so that its key counts may be too high. */
  readonly isApproximate?: boolean;
  readonly password: string | undefined;
  /** The password of `USER`, if the table has this user. */
  readonly userPassword: string | undefined;
  /** The password of `LOCAL_USER`, if the table has this user. */
  readonly localUserPassword?: string | undefined;
  /** The cluster's `tls.mode`. */
  readonly tlsMode: string;
}

export function nodeName(index: number): string {
  return `${CLUSTER}-nodes-${index}`;
}

export function valueAt(spec: Spec, path: string): unknown {
  return path.split(".").reduce<unknown>((value, name) => (value as Spec | undefined)?.[name], spec);
}

/** Returns a copy of the spec with the field at `path` set to `value`. An undefined value removes the field. */
export function withField(spec: Spec, path: string, value: unknown): Spec {
  const [name = "", ...rest] = path.split(".");
  if (value === undefined && valueAt(spec, path) === undefined) return spec;
  const inner = rest.length === 0 ? value : withField((spec[name] ?? {}) as Spec, rest.join("."), value);
  return Object.fromEntries(Object.entries({ ...spec, [name]: inner }).filter(([, one]) => one !== undefined));
}

/** Returns a copy of the setup with the spec of `table` replaced. If `table` is undefined, it replaces the cluster's spec. */
export function withSpec(setup: Setup, table: string | undefined, spec: Spec): Setup {
  return table === undefined ? { ...setup, cluster: spec } : { ...setup, tables: { ...setup.tables, [table]: spec } };
}

export function specOf(setup: Setup, table: string | undefined): Spec {
  return table === undefined ? setup.cluster : (setup.tables[table] ?? {});
}

/** The settings that exclude each other. An edit that makes one of them removes the other, as a user would. */
const RIVAL_MODES: Spec = { consistency: "Consistent", replication: "Asynchronous" };

export function applyEdit(setup: Setup, edit: Edit | undefined): Setup {
  if (edit === undefined) return setup;
  const { table, path, value } = edit;
  const isRival = (field: string, setting: unknown) => field in RIVAL_MODES && RIVAL_MODES[field] === setting;
  const kept = Object.entries(specOf(setup, table)).filter((entry) => !(isRival(path, value) && isRival(...entry)));
  const spec = withField(Object.fromEntries(kept), path, value);
  // Only `access: Open` removes a password, and the two exclude each other.
  const isPassword = path === "passwordSecretRef" && !isDeepStrictEqual(spec, specOf(setup, table));
  const edited = withSpec(
    setup,
    table,
    isPassword ? withField(spec, "access", value === undefined ? "Open" : undefined) : spec,
  );
  return table === undefined ? edited : keepLeaders(setup, edited, table);
}

/** Records the table's `leaders` from before an edit, unless the edited spec gives that value or names one. */
function keepLeaders(setup: Setup, edited: Setup, table: string): Setup {
  const leaders = leadersOf(setup, table);
  const isGiven = specOf(edited, table).leaders !== undefined || leaders === leadersOf(edited, table);
  return isGiven ? edited : { ...edited, keptLeaders: { ...setup.keptLeaders, [table]: leaders } };
}

function leadersOf(setup: Setup, table: string): Leaders {
  const { leaders, clientRouting, distribution } = specOf(setup, table);
  const byDefault = clientRouting === "Redirect" || distribution === "Range" ? "Spread" : "Together";
  return (leaders as Leaders | undefined) ?? setup.keptLeaders?.[table] ?? byDefault;
}

function resource(kind: string, name: string, spec: Spec): object {
  return { apiVersion: "pika.io/v1alpha1", kind, metadata: { name }, spec };
}

export function secret(name: string, stringData: Readonly<Record<string, string>>): object {
  return { apiVersion: "v1", kind: "Secret", metadata: { name }, stringData };
}

/** Declares a restored table or a standby open if it has no password, because `pika up` would refuse to create it. */
function withRequiredAccess(spec: Spec): Spec {
  const isFilled = spec.restore !== undefined || spec.replicaOf !== undefined;
  return isFilled && spec.passwordSecretRef === undefined ? { ...spec, access: "Open" } : spec;
}

/** Renders the manifests for `pika up` and `pika apply`. @param others extra documents to append. */
export function renderManifests({ cluster, tables }: Setup, others: readonly object[] = []): string {
  const documents = [
    resource("PikaCluster", CLUSTER, cluster),
    ...Object.entries(tables).map(([name, spec]) => resource("PikaTable", name, withRequiredAccess(spec))),
    secret(PASSWORDS.name, Object.fromEntries(PASSWORDS.keys.map((key) => [key, key]))),
    ...others,
  ];
  return `${documents.map((document) => JSON.stringify(document)).join("\n---\n")}\n`;
}

export function clusterSettings({ cluster }: Setup): ClusterSettings {
  return {
    nodeCount: Number(valueAt(cluster, "nodes.replicas") ?? 3),
    hasZones: valueAt(cluster, "nodes.zones") !== undefined,
    isManual: valueAt(cluster, "failover.mode") === "Manual",
    fsync: `${valueAt(cluster, "nodes.config.fsync") ?? "everysec"}`,
    adminPassword: valueAt(cluster, "auth.adminSecretRef.key") as string | undefined,
    hasEtcd: valueAt(cluster, "manager.replicas") === 3,
    tlsMode: `${valueAt(cluster, "tls.mode") ?? "Disabled"}`,
    memoryBytes: valueAt(cluster, "nodes.config.memoryBytes") as number | undefined,
  };
}

export function tableSettings(setup: Setup, table: string): TableSettings {
  const object = pikaTable.parse(resource("PikaTable", table, specOf(setup, table)));
  const { spec } = object;
  const isConsistent = spec.consistency === "Consistent";
  return {
    name: nameOfTable(object),
    replicas: spec.replicas ?? (isConsistent ? 3 : 2),
    minInSyncReplicas: spec.minInSyncReplicas ?? 0,
    isConsistent,
    isSynchronous: declaredModeOf(spec) === "Synchronous",
    isTogether: leadersOf(setup, table) === "Together",
    isRedirecting: spec.clientRouting === "Redirect",
    isStandalone: spec.clientRouting === "Standalone",
    isApproximate: spec.keyCount === "Approximate",
    password: spec.passwordSecretRef?.key,
    userPassword: spec.users?.find(({ name }) => name === USER)?.passwordSecretRef.key,
    localUserPassword: spec.users?.find(({ name }) => name === LOCAL_USER)?.passwordSecretRef.key,
    tlsMode: clusterSettings(setup).tlsMode,
  };
}

export function allTableSettings(setup: Setup): TableSettings[] {
  return Object.keys(setup.tables).map((table) => tableSettings(setup, table));
}

/** Whether the product must accept the setup, and can place all its replicas. */
export function isValid(setup: Setup): boolean {
  if (!pikaCluster.safeParse(resource("PikaCluster", CLUSTER, setup.cluster)).success) return false;
  return Object.keys(setup.tables).every((table) => isValidTable(setup, table));
}

function isValidTable(setup: Setup, table: string): boolean {
  const parsed = pikaTable.safeParse(resource("PikaTable", table, specOf(setup, table)));
  if (!parsed.success) return false;
  const { zones, nodes } = parsed.data.spec.placement ?? {};
  const { replicas, minInSyncReplicas } = tableSettings(setup, table);
  const { nodeCount, hasZones } = clusterSettings(setup);
  const zoneOf = (index: number) => (hasZones ? (ZONES[index % ZONES.length] ?? "") : "");
  const isAllowed = (index: number) =>
    (zones?.includes(zoneOf(index)) ?? true) && (nodes?.includes(nodeName(index)) ?? true);
  const allowed = Array.from({ length: nodeCount }, (_, index) => index).filter(isAllowed);
  // The allowed nodes must span enough zones, or the product reports TooFewZones.
  const hasEnoughZones = new Set(allowed.map(zoneOf)).size >= Math.min(replicas, zones?.length ?? 0);
  return minInSyncReplicas < replicas && replicas <= allowed.length && hasEnoughZones;
}
