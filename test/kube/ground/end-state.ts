/**
 * Takes a snapshot of a namespace's objects and its manager's state, so that the results of two test runs can be compared.
 * The snapshot omits values that differ between equivalent runs:
 * UIDs, versions, times, random values and fields that Kubernetes assigns.
 */

import { sha256 } from "../../../node/base/auth/mac.ts";
import { isGeneratedSecretName } from "../../../operator/api/v1alpha1/table/password-ref.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import type { Values } from "./object-shapes.ts";
import type { OperatorPlace } from "./operator-ground.ts";

type Fields = Readonly<Record<string, unknown>>;
export type EndState = Readonly<Record<string, unknown>>;

/** The values that must never change once the operator has created them. */
export interface Kept {
  readonly clusterId: string | undefined;
  /** The UID and data of each Secret, by name. */
  readonly secrets: Fields;
  /** The UID of each PVC, by name. */
  readonly volumes: Fields;
}

/** The kinds that the operator lists in a namespace. */
export const KINDS: readonly (readonly [apiVersion: string, plural: string])[] = [
  ["pika.io/v1alpha1", "pikaclusters"],
  ["pika.io/v1alpha1", "pikatables"],
  ["apps/v1", "statefulsets"],
  ["policy/v1", "poddisruptionbudgets"],
  ["networking.k8s.io/v1", "networkpolicies"],
  ["v1", "services"],
  ["v1", "serviceaccounts"],
  ["v1", "configmaps"],
  ["v1", "secrets"],
  ["v1", "persistentvolumeclaims"],
  ["v1", "pods"],
];

/** The fields that snapshots omit, because Kubernetes assigns them or because they depend on the history of writes. */
const DROPPED: ReadonlySet<string> = new Set([
  "uid",
  "resourceVersion",
  "creationTimestamp",
  "managedFields",
  "generateName",
  "selfLink",
  "lastTransitionTime",
  "clusterIP",
  "clusterIPs",
  "nodePort",
  "healthCheckNodePort",
  "volumeName",
  "nodeName",
  "epoch",
  "pika.io/intent-hash",
  "controller-revision-hash",
  "pika.io/created-revision",
  "deletionGracePeriodSeconds",
]);
/** The resources whose status the operator writes. Snapshots include their status. */
const CUSTOM: ReadonlySet<string> = new Set(["pikaclusters", "pikatables"]);
const TIME = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/g;

export class StateReader {
  readonly #place: OperatorPlace;
  /** Maps each random string of this run, such as a UID, to the placeholder that replaces it in snapshots. */
  readonly #names = new Map<string, string>();

  constructor(place: OperatorPlace) {
    this.#place = place;
    this.#names.set(place.namespace, "<namespace>");
  }

  async read(): Promise<EndState> {
    const lists = await Promise.all(KINDS.map(([apiVersion, plural]) => this.#place.list(apiVersion, plural)));
    for (const [index, [, plural]] of KINDS.entries()) {
      for (const { metadata } of lists[index] ?? [])
        this.#names.set(metadata.uid, `<uid of ${plural}/${metadata.name}>`);
    }
    const clusterId = clusterIdOf(lists[0]?.[0]);
    if (clusterId !== undefined) this.#names.set(clusterId, "<cluster id>");
    for (const object of lists[KINDS.findIndex(([, plural]) => plural === "statefulsets")] ?? []) {
      const hash = inputHashOf(object);
      if (hash !== undefined) this.#names.set(hash, `<inputs of ${object.metadata.name}>`);
    }
    for (const secret of lists[KINDS.findIndex(([, plural]) => plural === "secrets")] ?? []) {
      const { name } = secret.metadata;
      if (name !== "demo-admin" && !isGeneratedSecretName(name)) continue;
      const password = Buffer.from((secret as Values).data?.password ?? "", "base64").toString();
      this.#names.set(sha256(password), `<hash of the password in ${name}>`);
    }
    const state: Record<string, unknown> = {};
    for (const [index, [, plural]] of KINDS.entries()) {
      for (const object of lists[index] ?? []) {
        if (object.metadata.name === "kube-root-ca.crt" || object.metadata.name === "default") {
          if (!CUSTOM.has(plural)) continue;
        }
        const isOrphan = plural === "pikatables" && lists[0]?.length === 0;
        const own = withoutForeign(plural, isOrphan ? withoutSlots(object) : object);
        state[`${plural}/${object.metadata.name}`] = this.#normalise(own);
      }
    }
    state.manager = this.#normalise(await this.#askManager());
    return state;
  }

  async kept(): Promise<Kept> {
    const [clusters, secrets, volumes] = await Promise.all([
      this.#place.list("pika.io/v1alpha1", "pikaclusters"),
      this.#place.list<KubeObject & { readonly data?: unknown }>("v1", "secrets"),
      this.#place.list("v1", "persistentvolumeclaims"),
    ]);
    // A Secret without data is skipped. The operator creates such a Secret first, and adds the random data in a second write.
    const ours = secrets.filter(({ metadata, data }) => metadata.labels?.["pika.io/cluster"] !== undefined && data);
    return {
      clusterId: clusterIdOf(clusters[0]),
      secrets: Object.fromEntries(ours.map(({ metadata, data }) => [metadata.name, [metadata.uid, data]])),
      volumes: Object.fromEntries(volumes.map(({ metadata }) => [metadata.name, metadata.uid])),
    };
  }

  /** Returns the desired state that the manager of the cluster `demo` has received, and the resulting tables and nodes. */
  async #askManager(): Promise<unknown> {
    const secrets = await this.#place.list<Values>("v1", "secrets");
    const secret = secrets.find(({ metadata }) => metadata.name === "demo-secret")?.data?.secret;
    if (secret === undefined || this.#place.kubelet.manager("demo") === undefined) return "none";
    const client = this.#place.kubelet.connect("demo", Buffer.from(secret, "base64").toString());
    try {
      const [cluster, tables, nodes] = await Promise.all([client.cluster(), client.tables(), client.nodes()]);
      return {
        cluster: { ...cluster, revision: undefined },
        tables: tables.map(({ name, owner, generation, spec, isReady }) => ({
          name,
          owner,
          generation,
          spec,
          isReady,
        })),
        nodes: nodes.map(({ name, zone, state, replicas }) => ({ name, zone, state, replicas })).toSorted(byText),
      };
    } catch (error) {
      return `no answer: ${error instanceof Error ? error.message : error}`;
    } finally {
      client.close();
    }
  }

  #normalise(value: unknown): unknown {
    if (Array.isArray(value)) return value.map((item) => this.#normalise(item));
    if (typeof value === "string") return this.#rename(value);
    if (typeof value !== "object" || value === null) return value;
    const fields = Object.entries(value).filter(([name, inner]) => !DROPPED.has(name) && inner !== undefined);
    return Object.fromEntries(fields.map(([name, inner]) => [name, this.#normalise(inner)]));
  }

  #rename(text: string): string {
    let renamed = text.replace(TIME, "<time>");
    for (const [name, stands] of this.#names) renamed = renamed.replaceAll(name, stands);
    return renamed;
  }
}

/**
 * Returns the input hash of a StatefulSet's pod template.
 * The hash differs between runs, because it covers randomly generated CAs.
 */
function inputHashOf(set: KubeObject): string | undefined {
  const { spec } = set as { readonly spec?: { readonly template?: { readonly metadata?: KubeObject["metadata"] } } };
  return spec?.template?.metadata?.annotations?.["pika.io/input-hash"];
}

function byText(a: unknown, b: unknown): number {
  return JSON.stringify(a) < JSON.stringify(b) ? -1 : 1;
}

function clusterIdOf(cluster: KubeObject | undefined): string | undefined {
  return (cluster as { readonly status?: { readonly clusterID?: string } } | undefined)?.status?.clusterID;
}

/**
 * Removes the slot counts from the status of a PikaTable whose cluster was deleted.
 * The table keeps the last counts that were reported, and those depend on whether the nodes or the manager stopped first.
 */
function withoutSlots(table: KubeObject & { readonly status?: unknown }): KubeObject & { readonly status: Fields } {
  return { ...table, status: { ...(table.status as Fields), slots: undefined } };
}

/** Strips an object of the fields that Kubernetes' own controllers write, and of the random values of Secrets. */
function withoutForeign(plural: string, object: KubeObject): unknown {
  const { metadata, status, data, ...rest } = object as KubeObject & {
    readonly status?: Fields;
    readonly data?: Fields;
  };
  if (CUSTOM.has(plural)) return { metadata, ...rest, status };
  const { annotations = {} } = metadata;
  const ours = Object.entries(annotations).filter(([name]) => !/kubernetes\.io\//.test(name));
  return {
    ...rest,
    metadata: { ...metadata, annotations: Object.fromEntries(ours), generation: undefined },
    ...(data === undefined ? {} : { data: plural === "secrets" ? Object.keys(data).toSorted() : data }),
    ...statusOf(plural, status),
  };
}

function statusOf(plural: string, status: Fields = {}): object {
  if (plural === "statefulsets") return { status: { replicas: status.replicas, readyReplicas: status.readyReplicas } };
  if (plural === "persistentvolumeclaims") return { status: { phase: status.phase, capacity: status.capacity } };
  if (plural !== "pods") return {};
  const conditions = (status.conditions ?? []) as readonly { readonly type: string; readonly status: string }[];
  return { status: { isReady: conditions.some(({ type, status: is }) => type === "Ready" && is === "True") } };
}

/** Lists the innermost fields in which two states differ, each as `path: wanted → found`. */
export function differences(wanted: unknown, found: unknown, path = ""): string[] {
  if (JSON.stringify(wanted) === JSON.stringify(found)) return [];
  const isObject = (value: unknown): value is Fields => typeof value === "object" && value !== null;
  if (!isObject(wanted) || !isObject(found)) {
    return [`${path}: ${JSON.stringify(wanted)?.slice(0, 300)} → ${JSON.stringify(found)?.slice(0, 300)}`];
  }
  const names = new Set([...Object.keys(wanted), ...Object.keys(found)]);
  return [...names].flatMap((name) => differences(wanted[name], found[name], `${path}.${name}`));
}
