/**
 * The scenarios of the kill sweep. Each phase consists of a user's action and a test for its completion.
 * The cluster is the smallest one that exercises all of the operator's writes: one node, one manager and one etcd member.
 */

import { GROWING_CLASS } from "../kube/ground/fake-volumes.ts";
import { pikaCluster, pikaTable, replacing } from "../kube/ground/manifests.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../kube/ground/operator-ground.ts";

/** Something that a phase may destroy: the cluster id, all Secrets, all volumes, or one volume by its name. */
type Loss = "clusterId" | "secrets" | "volumes" | `data-${string}`;

export interface Phase {
  readonly name: string;
  act(place: OperatorPlace): Promise<void>;
  /** Whether the phase is complete, so that an operator that is not killed would change nothing more. */
  isDone(place: OperatorPlace): Promise<boolean>;
  /** The parts of the existing cluster that this phase is expected to destroy permanently. */
  readonly loses?: readonly Loss[];
}

export interface Scenario {
  readonly name: string;
  readonly phases: readonly Phase[];
  /**
   * Whether the scenario's first phase creates a cluster.
   * If not, the scenario runs after `LIFE`, on the cluster that `LIFE` leaves.
   */
  readonly hasOwnCluster?: boolean;
}

const API = "pika.io/v1alpha1";

function cluster(etcdMembers = 1): Manifest {
  const storage = { storageClassName: GROWING_CLASS };
  return pikaCluster("demo", {
    nodes: { replicas: 1, storage },
    manager: { replicas: 1 },
    etcd: { managed: { replicas: etcdMembers, storage } },
  });
}

function table(name: string, spec: object = {}): Manifest {
  return pikaTable(name, { slots: 4, replicas: 1, deletionPolicy: "Delete", ...spec });
}

async function isReady(place: OperatorPlace, plural: "pikaclusters" | "pikatables", name: string): Promise<boolean> {
  const object = await place.custom(plural, name).catch(() => undefined);
  if (!object || object.status?.observedGeneration !== object.metadata.generation) return false;
  return conditionOf(object, "Ready")?.status === "True";
}

async function areReady(place: OperatorPlace, ...tables: readonly string[]): Promise<boolean> {
  if (!(await isReady(place, "pikaclusters", "demo"))) return false;
  return (await Promise.all(tables.map((name) => isReady(place, "pikatables", name)))).every(Boolean);
}

async function hasNone(place: OperatorPlace, ...kinds: readonly (readonly [string, string])[]): Promise<boolean> {
  for (const [apiVersion, plural] of kinds) if ((await place.list(apiVersion, plural)).length > 0) return false;
  return true;
}

function editing(name: string, spec: object): Phase {
  return {
    name,
    act: (place) => place.edit("pikaclusters", "demo", { spec }),
    isDone: (place) => areReady(place, "default"),
  };
}

async function putPassword(place: OperatorPlace, password: string): Promise<void> {
  const path = place.path("v1", "secrets", "password");
  const data = { password: Buffer.from(password).toString("base64") };
  await place.api.apply(path, { apiVersion: "v1", kind: "Secret", metadata: { name: "password" }, data });
}

const CREATE: Phase = {
  name: "create",
  act: (place) => place.apply([cluster(), table("default", { access: "Open" })]),
  isDone: (place) => areReady(place, "default"),
};

const withAnnotation = { podTemplate: { annotations: { "example.com/round": "two" } } };
const CHILDREN = [
  ["v1", "pods"],
  ["apps/v1", "statefulsets"],
  ["v1", "services"],
] as const;

const TABLES: readonly Phase[] = [
  {
    name: "create a table with a password",
    act: async (place) => {
      await putPassword(place, "first");
      await place.apply([table("orders", { passwordSecretRef: { name: "password", key: "password" } })]);
    },
    isDone: (place) => areReady(place, "default", "orders"),
  },
  {
    name: "change it",
    act: (place) => place.edit("pikatables", "orders", { spec: { clientRouting: "Redirect" } }),
    isDone: (place) => areReady(place, "default", "orders"),
  },
  {
    name: "change its password",
    act: (place) => putPassword(place, "second"),
    isDone: (place) => areReady(place, "default", "orders"),
  },
  {
    name: "delete it with its data",
    act: (place) => place.api.delete(place.path(API, "pikatables", "orders")),
    isDone: async (place) => (await place.list(API, "pikatables")).length === 1 && (await areReady(place, "default")),
  },
  {
    name: "create a table with a generated password",
    act: (place) => place.apply([table("carts")]),
    isDone: (place) => areReady(place, "default", "carts"),
  },
];

/** Returns a phase that deletes the PikaCluster. The PikaTable stays, and waits for a new cluster. */
function deletion(name: string, loses: NonNullable<Phase["loses"]>): Phase {
  return {
    name,
    loses,
    act: (place) => place.api.delete(place.path(API, "pikaclusters", "demo")),
    isDone: async (place) => {
      const found = await place.custom("pikatables", "default");
      const isLetGo = found.metadata.finalizers === undefined;
      const isReported = isLetGo && conditionOf(found, "Ready")?.reason === "ClusterNotFound";
      if (!isReported || !(await hasNone(place, ...CHILDREN, [API, "pikaclusters"]))) return false;
      // The table keeps its connection Secret, and the CA for clients stays with the volumes.
      const secrets = (await place.list("v1", "secrets")).map(({ metadata }) => metadata.name);
      const left = secrets.filter((secret) => secret !== "default-connection");
      if (left.join() !== (loses.includes("volumes") ? "" : "demo.tls-ca")) return false;
      return !loses.includes("volumes") || (await hasNone(place, ["v1", "persistentvolumeclaims"]));
    },
  };
}

/** Suspends the cluster. The phase is done when all pods are gone and the table reports `Suspended`. */
const SUSPEND: Phase = {
  ...editing("suspend", { suspend: true }),
  isDone: async (place) => {
    const table = await place.custom("pikatables", "default");
    const isWaiting = conditionOf(table, "Ready")?.reason === "Suspended";
    return isWaiting && (await hasNone(place, ["v1", "pods"])) && (await isReady(place, "pikaclusters", "demo"));
  },
};

/** Adds a node. The phase also waits for `Balanced`, because a cluster is Ready while its replicas are still moving. */
const SCALE_OUT: Phase = {
  ...editing("scale out", { nodes: { replicas: 2 } }),
  isDone: async (place) =>
    (await areReady(place, "default")) &&
    conditionOf(await place.custom("pikaclusters", "demo"), "Balanced")?.status === "True",
};

const GOING_VOLUME = "data-demo-nodes-1";

/** Removes a node with `onScaleIn: Delete`, because deleting the volume takes more operator writes than retaining it. */
const SCALE_IN: Phase = {
  ...editing("scale in of a node with data", { nodes: { replicas: 1, storage: { onScaleIn: "Delete" } } }),
  loses: [GOING_VOLUME],
  isDone: async (place) => {
    const claims = await place.list("v1", "persistentvolumeclaims");
    return claims.every(({ metadata }) => metadata.name !== GOING_VOLUME) && (await areReady(place, "default"));
  },
};

const again = (name: string): Phase => ({ ...CREATE, name, act: (place) => place.apply([cluster()]) });

/**
 * The phases that create, delete and recreate a cluster. Every run starts with them, since each run needs a cluster of its own.
 */
export const LIFE: Scenario = {
  name: "create and delete",
  phases: [
    CREATE,
    deletion("delete, with Retain", ["secrets"]),
    again("make it again over its volumes"),
    editing("say Delete", { deletionPolicy: "Delete" }),
    deletion("delete, with Delete", ["clusterId", "secrets", "volumes"]),
    again("make a new one of the name"),
  ],
};

/** The scenarios with which a run can continue after `LIFE`, on the last cluster that `LIFE` created. The longest comes first. */
export const SEQUELS: readonly Scenario[] = [
  {
    // These phases have similar numbers of writes, and so need similar numbers of runs. As one scenario, they share those runs.
    name: "suspension, volumes and scale",
    phases: [
      SUSPEND,
      editing("resume", { suspend: false }),
      editing("grow volumes", {
        nodes: { storage: { size: "20Gi" } },
        etcd: { managed: { storage: { size: "4Gi" } } },
      }),
      SCALE_OUT,
      SCALE_IN,
    ],
  },
  {
    name: "update",
    phases: [
      editing("update nodes", { nodes: withAnnotation }),
      editing("update managers", { manager: withAnnotation }),
      editing("update etcd", { etcd: { managed: withAnnotation } }),
    ],
  },
  { name: "tables", phases: TABLES },
];

const NEW_CLASS = `${GROWING_CLASS}-fast`;

/**
 * Replaces volumes. The table has only one replica, so it ends up ready only if each node was drained
 * before its volume was deleted.
 */
export const REPLACEMENT: Scenario = {
  name: "replace volumes",
  hasOwnCluster: true,
  phases: [
    {
      ...CREATE,
      act: (place) => {
        place.kubelet.awaitsVolumes = true;
        return place.apply([cluster(3), table("default")]);
      },
    },
    {
      ...editing("ask for a class that does not exist", { nodes: replacing("nosuch", "20Gi") }),
      isDone: async (place) =>
        /spare node.*"nosuch"/.test(conditionOf(await place.custom("pikaclusters", "demo"), "Ready")?.message ?? ""),
    },
    {
      ...editing("revert", {
        nodes: { storage: { storageClassName: GROWING_CLASS, size: "10Gi", replaceWith: null } },
      }),
      loses: [GOING_VOLUME],
    },
    {
      ...editing("replace all volumes", {
        nodes: replacing(NEW_CLASS, "5Gi"),
        etcd: { managed: replacing(NEW_CLASS, "2Gi") },
      }),
      loses: ["volumes"],
    },
  ],
};
