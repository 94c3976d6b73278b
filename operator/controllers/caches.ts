/**
 * The caches that the controllers read: one set per watched namespace, or a single set for all namespaces.
 * Child objects are selected by the cluster label, and users' Secrets are read by name.
 */

import { type KubeObject, keyOf, namespaceOf, objectKey, type Resource } from "../kube/core/api-object.ts";
import type { ObjectStore, StoreChange } from "../kube/object-store.ts";
import { SECRETS, type SecretReader } from "../kube/secret-reader.ts";
import { CLUSTER_LABEL, GENERATED_FOR, secretNames } from "../resources/child-names.ts";
import {
  CLAIMS,
  CONFIG_MAPS,
  DEPLOYMENTS,
  DISRUPTION_BUDGETS,
  JOBS,
  LIMIT_RANGES,
  NETWORK_POLICIES,
  PIKA_BACKUPS,
  PIKA_CLUSTERS,
  PIKA_TABLES,
  PODS,
  SERVICE_ACCOUNTS,
  SERVICES,
  STATEFUL_SETS,
} from "../resources/kinds.ts";
import { itemsOf, type LimitItem, type LimitRange } from "../resources/limit-ranges.ts";
import type { OperatorRuntime } from "../runtime/operator-runtime.ts";
import type { LiveBackup } from "./backup/core/named-backups.ts";
import { type Claim, type LiveCluster, type Pod, trimPod } from "./core/cluster-observation.ts";
import type { LiveTable } from "./table/core/table-observation.ts";

/**
 * The kinds of objects that the operator creates and caches in full.
 * For Secrets that includes the values, but only those of the operator's own Secrets.
 */
const CHILD_KINDS: readonly Resource[] = [
  SECRETS,
  CONFIG_MAPS,
  SERVICE_ACCOUNTS,
  SERVICES,
  NETWORK_POLICIES,
  DISRUPTION_BUDGETS,
  STATEFUL_SETS,
  DEPLOYMENTS,
  JOBS,
];

/** The index of children, pods and claims by the `namespace/name` of their PikaCluster. */
export const BY_CLUSTER = "cluster";
/** The index of PikaClusters and PikaTables by the Secrets that they reference. */
export const BY_SECRET = "secret";

export interface NamespaceCaches {
  readonly clusters: ObjectStore<LiveCluster>;
  readonly tables: ObjectStore<LiveTable>;
  readonly backups: ObjectStore<LiveBackup>;
  readonly pods: ObjectStore<Pod>;
  readonly claims: ObjectStore<Claim>;
  readonly limitRanges: ObjectStore<LimitRange>;
  readonly secrets: SecretReader;
  /** The caches of child objects, keyed by the resource's plural name. */
  readonly children: ReadonlyMap<string, ObjectStore<KubeObject>>;
}

/** Returns the cache of a kind of child. @throws if the kind is not in `CHILD_KINDS`. */
export function storeOf({ children }: NamespaceCaches, { plural }: Resource): ObjectStore<KubeObject> {
  const store = children.get(plural);
  if (!store) throw new Error(`there is no cache of ${plural}`);
  return store;
}

const BY_NAMESPACE = "namespace";

/** Returns the entries of a namespace's LimitRanges. There are none if the operator may not list them. */
export function limitsOf({ limitRanges }: NamespaceCaches, namespace: string): LimitItem[] {
  return itemsOf(limitRanges.byIndex(BY_NAMESPACE, namespace));
}

function clusterKeys(object: KubeObject): readonly string[] {
  const cluster = object.metadata.labels?.[CLUSTER_LABEL];
  return cluster === undefined ? [] : [objectKey(object.metadata.namespace, cluster)];
}

interface NamedRef {
  readonly name?: string;
}

/**
 * Returns `namespace/name` of each object that `object` references. Works even if its spec is invalid.
 * @param paths the dotted paths of the references, such as `spec.tls.secretRef`.
 * If a path passes through a list, every entry is searched.
 */
function namesIn(object: KubeObject, paths: readonly string[]): readonly string[] {
  return paths.flatMap((path) => {
    const step = (values: readonly unknown[], field: string) =>
      values.flatMap((value) => (value as Record<string, unknown> | undefined)?.[field] ?? []);
    const refs = path.split(".").reduce(step, [object]) as readonly NamedRef[];
    return refs.flatMap(({ name }) => (name === undefined ? [] : [objectKey(object.metadata.namespace, name)]));
  });
}

function secretsOfCluster(cluster: KubeObject): readonly string[] {
  const { namespace, name = "" } = cluster.metadata;
  return [...namesIn(cluster, CLUSTER_SECRETS), objectKey(namespace, secretNames.issued(name))];
}

const CLUSTER_SECRETS = [
  "spec.auth.adminSecretRef",
  "spec.etcd.external.tlsSecretRef",
  "spec.etcd.external.authSecretRef",
  "spec.tls.secretRef",
  "spec.tls.clientCertificates.caSecretRef",
  "spec.backup.credentialsSecretRef",
  "spec.backup.caSecretRef",
];
const TABLE_SECRETS = [
  "spec.passwordSecretRef",
  "spec.users.passwordSecretRef",
  "status.generatedSecret",
  "status.binding",
  "status.userBindings",
  "spec.restore.clientCertificateSecretRef",
  "spec.restore.credentialsSecretRef",
  "spec.restore.caSecretRef",
  "spec.replicaOf.credentialsSecretRef",
  "spec.replicaOf.caSecretRef",
];
const TABLE_CLUSTER = ["spec.clusterRef"];

function makeCaches(runtime: OperatorRuntime, namespace: string | undefined): NamespaceCaches {
  const where = namespace === undefined ? {} : { namespace };
  const labelSelector = CLUSTER_LABEL;
  const byCluster = { indexes: { [BY_CLUSTER]: clusterKeys } };
  const child = (resource: Resource) =>
    [resource.plural, runtime.cache({ ...where, resource, labelSelector }, byCluster)] as const;
  return {
    clusters: runtime.cache<LiveCluster>(
      { ...where, resource: PIKA_CLUSTERS, isEssential: true },
      { indexes: { [BY_SECRET]: secretsOfCluster } },
    ),
    tables: runtime.cache<LiveTable>(
      { ...where, resource: PIKA_TABLES },
      {
        indexes: {
          [BY_SECRET]: (object) => namesIn(object, TABLE_SECRETS),
          [BY_CLUSTER]: (object) => namesIn(object, TABLE_CLUSTER),
        },
      },
    ),
    backups: runtime.cache<LiveBackup>(
      { ...where, resource: PIKA_BACKUPS, isOptional: true },
      { indexes: { [BY_CLUSTER]: (object) => namesIn(object, TABLE_CLUSTER) } },
    ),
    pods: runtime.cache<Pod>({ ...where, resource: PODS, labelSelector }, { ...byCluster, trim: trimPod }),
    claims: runtime.cache<Claim>({ ...where, resource: CLAIMS, labelSelector }, byCluster),
    limitRanges: runtime.cache<LimitRange>(
      { ...where, resource: LIMIT_RANGES },
      { indexes: { [BY_NAMESPACE]: ({ metadata }) => [metadata.namespace ?? ""] } },
    ),
    secrets: runtime.secrets(where),
    children: new Map(CHILD_KINDS.map(child)),
  };
}

/** Enqueues a reconcile of the object with this key. `isEdit` is true if a user made the change. */
type Wake = (key: string, isEdit: boolean) => void;

export type ReconciledKind = "clusters" | "tables" | "backups";

export class Caches {
  readonly #byNamespace: ReadonlyMap<string, NamespaceCaches>;

  /** @param namespaces the namespaces to watch. An empty list means all. */
  constructor(runtime: OperatorRuntime, namespaces: readonly string[]) {
    const watched: (string | undefined)[] = namespaces.length === 0 ? [undefined] : [...new Set(namespaces)];
    this.#byNamespace = new Map(watched.map((name) => [name ?? "", makeCaches(runtime, name)]));
  }

  /** The caches that have the objects of a namespace. */
  of(namespace: string): NamespaceCaches {
    const caches = this.#byNamespace.get(namespace) ?? this.#byNamespace.get("");
    if (!caches) throw new Error(`the namespace ${namespace} is not watched`);
    return caches;
  }

  /** Returns the reader of a namespace's Secrets. Returns undefined if the operator does not watch them, or may not. */
  watchedSecrets(namespace: string): SecretReader | undefined {
    const { secrets } = this.#byNamespace.get(namespace) ?? this.#byNamespace.get("") ?? {};
    return secrets?.metadata.forbidden === undefined ? secrets : undefined;
  }

  keys(kind: ReconciledKind): string[] {
    return [...this.#byNamespace.values()].flatMap((caches) => [...caches[kind].keys()]);
  }

  has(kind: ReconciledKind, key: string): boolean {
    return this.of(namespaceOf(key))[kind].byKey(key) !== undefined;
  }

  /** Calls `changed` with the key of each PikaCluster in the namespace of a LimitRange that has changed. */
  onLimitsChange(changed: (cluster: string) => void): void {
    for (const { limitRanges, clusters } of this.#byNamespace.values()) {
      limitRanges.onChange((change) => {
        for (const key of clusters.keys()) if (namespaceOf(key) === namespaceOf(change.key)) changed(key);
      });
    }
  }

  /** Enqueues the PikaBackups that a change affects. When a PikaBackup is created or deleted, also enqueues its PikaCluster. */
  onBackupChange(wakeBackup: Wake, wakeCluster: Wake): void {
    for (const { backups, clusters } of this.#byNamespace.values()) {
      backups.onChange((change) => {
        wakeBackup(change.key, backups.hasSynced && isEdit(change));
        if (isEdit(change)) for (const cluster of namesIn(change.object, TABLE_CLUSTER)) wakeCluster(cluster, false);
      });
      clusters.onChange((change) => {
        if (isEdit(change))
          for (const backup of backups.byIndex(BY_CLUSTER, change.key)) wakeBackup(keyOf(backup), false);
      });
    }
  }

  /** Calls `changed` with a PikaCluster's key whenever one of its pods changes. */
  onPodChange(changed: (cluster: string) => void): void {
    for (const { pods } of this.#byNamespace.values()) {
      pods.onChange(({ object }) => clusterKeys(object).forEach(changed));
    }
  }

  /** Calls `changed` with a PikaCluster's key whenever one of its PikaTables is deleted. */
  onTableGone(changed: (cluster: string) => void): void {
    for (const { tables } of this.#byNamespace.values()) {
      tables.onChange(({ kind, object }) => {
        if (kind === "deleted") namesIn(object, TABLE_CLUSTER).forEach(changed);
      });
    }
  }

  /** Calls `gone` with each PikaCluster that was deleted. */
  onClusterGone(gone: (cluster: LiveCluster) => void): void {
    for (const { clusters } of this.#byNamespace.values()) {
      clusters.onChange(({ kind, object }) => {
        if (kind === "deleted") gone(object);
      });
    }
  }

  /**
   * Registers cache listeners that enqueue the PikaClusters and PikaTables affected by each change.
   * The callbacks' second argument says whether the object was edited. It is false for the objects of a cache's initial list.
   */
  onChange(wakeCluster: Wake, wakeTable: Wake): void {
    for (const caches of this.#byNamespace.values()) {
      const { clusters, tables } = caches;
      const wakeTablesOf = (cluster: string) => {
        for (const table of tables.byIndex(BY_CLUSTER, cluster)) wakeTable(keyOf(table), false);
      };
      clusters.onChange((change) => {
        wakeCluster(change.key, clusters.hasSynced && isEdit(change));
        wakeTablesOf(change.key);
      });
      tables.onChange((change) => {
        wakeTable(change.key, tables.hasSynced && isEdit(change));
        for (const cluster of namesIn(change.object, TABLE_CLUSTER)) {
          // When a PikaTable is added or deleted, enqueue the cluster's other PikaTables too.
          // One of them may declare the same table, and be waiting for this PikaTable to be deleted.
          if (change.kind !== "updated") wakeTablesOf(cluster);
          if (isEdit(change)) wakeCluster(cluster, false);
        }
      });
      const wakeOwner = ({ object }: StoreChange<KubeObject>) => {
        for (const cluster of clusterKeys(object)) wakeCluster(cluster, false);
      };
      caches.pods.onChange(wakeOwner);
      caches.claims.onChange(wakeOwner);
      for (const store of caches.children.values()) store.onChange(wakeOwner);
      // Generated passwords are read from the cache of children, which can lag behind the watch of all Secrets.
      storeOf(caches, SECRETS).onChange(({ key, object }) => {
        if (object.metadata.annotations?.[GENERATED_FOR] === undefined) return;
        for (const table of tables.byIndex(BY_SECRET, key)) wakeTable(keyOf(table), false);
      });
      // The tables' connection Secrets repeat the CA for clients.
      storeOf(caches, SECRETS).onChange(({ object }) => {
        const { name, labels } = object.metadata;
        if (name === secretNames.clients(labels?.[CLUSTER_LABEL] ?? "")) clusterKeys(object).forEach(wakeTablesOf);
      });
      const { metadata } = caches.secrets;
      metadata.onChange(({ key }) => {
        for (const cluster of clusters.byIndex(BY_SECRET, key)) wakeCluster(keyOf(cluster), metadata.hasSynced);
        for (const table of tables.byIndex(BY_SECRET, key)) wakeTable(keyOf(table), metadata.hasSynced);
      });
    }
  }
}

function isEdit({ kind, object, before }: StoreChange<KubeObject>): boolean {
  return kind !== "updated" || object.metadata.generation !== before?.metadata.generation;
}
