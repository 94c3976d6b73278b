/**
 * Tests the operator with invalid input on a real API server. The operator must report each problem with a reason and a remedy,
 * leave running pods alone, and recover once the input is fixed.
 */

import { beforeAll, describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable } from "../ground/manifests.ts";
import { conditionOf, type OperatorPlace } from "../ground/operator-ground.ts";

const API = "pika.io/v1alpha1";
const LONG_MS = 60_000;

const small = { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
const table = (name: string, spec: object = {}) => pikaTable(name, { slots: 4, ...spec });
const base64 = (text: string | Buffer): string => Buffer.from(text).toString("base64");

/** Unusable password Secrets, each with the reason and message that the operator must report. The password's key is `k`. */
const SECRETS: readonly (readonly [what: string, data: object | undefined, reason: string, words: string])[] = [
  ["no Secret", undefined, "SecretNotFound", "there is no Secret password"],
  ["a Secret without the key", { other: base64("x") }, "SecretNotFound", "has no value for the key k"],
  ["a Secret with an empty value", { k: "" }, "SecretNotFound", "has no value for the key k"],
  ["a Secret with a line break", { k: base64("pass\n") }, "SecretInvalid", "has a line break in it"],
  ["a Secret with invalid UTF-8", { k: base64(Buffer.from([0xff, 0x00])) }, "SecretInvalid", "not UTF-8"],
];

const CHILD_KINDS = [
  ["v1", "secrets"],
  ["v1", "configmaps"],
  ["v1", "services"],
  ["apps/v1", "statefulsets"],
  ["policy/v1", "poddisruptionbudgets"],
] as const;

/** Invalid node options, each with a part of the message that the operator must report. */
const OPTIONS: readonly (readonly [what: string, config: object, words: string])[] = [
  ["an unknown option", { cashBytes: "1Gi" }, "spec.nodes.config.cashBytes"],
  ["a malformed size", { cacheBytes: "lots" }, "spec.nodes.config.cacheBytes"],
  ["a number out of range", { maxClients: -1 }, "spec.nodes.config.maxClients"],
  ["an unknown enum value", { fsync: "sometimes" }, "spec.nodes.config.fsync"],
  ["an option that the operator sets", { port: 1 }, "spec.nodes.config.port is set by what starts"],
];

describe.runIf(hasControlPlane())("bad input", () => {
  const ground = useLastingGround();
  let place: OperatorPlace;
  beforeAll(async () => {
    place = await ground.place();
    await place.operator();
    await place.apply([pikaCluster("demo", small), table("default")]);
    await place.ready("pikaclusters", "demo");
    await place.ready("pikatables", "default");
  }, 120_000);

  const secretPath = () => place.path("v1", "secrets", "password");
  const putSecret = async (data: object): Promise<void> => {
    await place.api.apply(secretPath(), { apiVersion: "v1", kind: "Secret", metadata: { name: "password" }, data });
  };
  /**
   * Waits until the object's current generation has the condition, with `words` in its message.
   * Asserts that the object is not Ready.
   */
  const says = async (
    kind: "pikaclusters" | "pikatables",
    name: string,
    wanted: { readonly type: "Reconciling" | "Stalled"; readonly reason: string; readonly words: string },
  ): Promise<void> => {
    const { type, reason, words } = wanted;
    const isSaid = async (): Promise<boolean> => {
      const object = await place.custom(kind, name);
      const found = conditionOf(object, type);
      const isPresent = object.status?.observedGeneration === object.metadata.generation;
      return isPresent && found?.reason === reason && found.message.includes(words);
    };
    await waitFor(isSaid, { timeoutMs: LONG_MS, what: `${type} ${reason}: ${words}` }).catch(async (error) => {
      throw new Error(`${error}; it has ${JSON.stringify((await place.custom(kind, name)).status?.conditions)}`);
    });
    expect(conditionOf(await place.custom(kind, name), "Ready")?.status).not.toBe("True");
  };
  const pods = async (): Promise<unknown> =>
    (await place.list("v1", "pods"))
      .filter(({ metadata }) => metadata.name.startsWith("demo-"))
      .map(({ metadata }) => [metadata.name, metadata.uid])
      .toSorted();
  const edit = (spec: object) => place.edit("pikaclusters", "demo", { spec });

  test.each(SECRETS)(
    "an unusable table password is reported until it is fixed: %s",
    async (_what, data, reason, words) => {
      if (data) await putSecret(data);
      await place.apply([table("locked", { passwordSecretRef: { name: "password", key: "k" } })]);
      await says("pikatables", "locked", { type: "Reconciling", reason, words });
      await putSecret({ k: base64("good") });
      await place.ready("pikatables", "locked");
      await place.api.delete(place.path(API, "pikatables", "locked"));
      await place.api.delete(secretPath());
    },
    120_000,
  );

  test.each(SECRETS)(
    "an unusable admin password is reported until it is fixed: %s",
    async (_what, data, reason, words) => {
      const before = await pods();
      if (data) await putSecret(data);
      await edit({ auth: { adminSecretRef: { name: "password", key: "k" } } });
      await says("pikaclusters", "demo", { type: "Reconciling", reason, words });
      await putSecret({ k: base64("good") });
      await place.ready("pikaclusters", "demo");
      expect(await pods()).toEqual(before);
      await edit({ auth: null });
      await place.ready("pikaclusters", "demo");
      await place.api.delete(secretPath());
    },
    120_000,
  );

  test.each(OPTIONS)(
    "an invalid node option stalls the cluster until it is fixed, and restarts no pod: %s",
    async (_what, config, words) => {
      const before = await pods();
      await edit({ nodes: { config } });
      await says("pikaclusters", "demo", { type: "Stalled", reason: "InvalidSpec", words });
      expect(await pods()).toEqual(before);
      await edit({ nodes: { config: null } });
      await place.ready("pikaclusters", "demo");
      expect(await pods()).toEqual(before);
    },
    120_000,
  );

  test("a new cluster with an unknown option gets no child objects until the option is fixed", async () => {
    await place.apply([pikaCluster("new", { ...small, nodes: { replicas: 1, config: { cashBytes: 1 } } })]);
    await says("pikaclusters", "new", { type: "Stalled", reason: "InvalidSpec", words: "cashBytes" });
    // A second invalid spec must create no children either, although the cluster already has its id by then.
    await place.edit("pikaclusters", "new", { spec: { nodes: { config: { cashBytes: null, cacheBites: 1 } } } });
    await says("pikaclusters", "new", { type: "Stalled", reason: "InvalidSpec", words: "cacheBites" });
    for (const [apiVersion, plural] of CHILD_KINDS) {
      const children = await place.list(apiVersion, plural);
      expect(children.filter(({ metadata }) => metadata.labels?.["pika.io/cluster"] === "new")).toEqual([]);
    }
    await place.edit("pikaclusters", "new", { spec: { nodes: { config: null } } });
    await place.ready("pikaclusters", "new");
    await place.api.delete(place.path(API, "pikaclusters", "new"));
  }, 120_000);

  test("a pod template that Kubernetes rejects is reported with the field until it is fixed", async () => {
    const before = await pods();
    const podTemplate = (terms: object) => ({ manager: { podTemplate: { affinity: { nodeAffinity: terms } } } });
    await edit(podTemplate({ requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [] } }));
    await says("pikaclusters", "demo", { type: "Stalled", reason: "InvalidSpec", words: "nodeSelectorTerms" });
    expect(await pods()).toEqual(before);
    await edit({ manager: { podTemplate: null } });
    await place.ready("pikaclusters", "demo");
    expect(await pods()).toEqual(before);
  }, 120_000);

  test("an unknown field in a pod template is reported until it is removed", async () => {
    await edit({ manager: { podTemplate: { resources: { limit: { memory: "1Gi" } } } } });
    await says("pikaclusters", "demo", { type: "Stalled", reason: "InvalidSpec", words: "limit" });
    await edit({ manager: { podTemplate: null } });
    await place.ready("pikaclusters", "demo");
  }, 120_000);

  test("tables that are blocked by too few nodes or by a duplicate tableName become Ready once the cause is removed", async () => {
    await place.apply([table("wide", { replicas: 2 }), table("twin", { tableName: "default" })]);
    await says("pikatables", "wide", { type: "Reconciling", reason: "InsufficientCapacity", words: "has 1 node," });
    await says("pikatables", "twin", { type: "Reconciling", reason: "Conflict", words: "default is older" });
    await edit({ progressDeadlineSeconds: 10, nodes: { replicas: 2 } });
    await says("pikatables", "twin", { type: "Stalled", reason: "Conflict", words: "default is older" });
    await edit({ progressDeadlineSeconds: null });
    await place.ready("pikatables", "wide");
    await place.api.delete(place.path(API, "pikatables", "default"));
    await place.ready("pikatables", "twin");
  }, 120_000);

  test("an unready pod makes the cluster Stalled after the progress deadline, until the pod gets ready", async () => {
    place.kubelet.hold("demo-nodes-2");
    await edit({ progressDeadlineSeconds: 10, nodes: { replicas: 3 } });
    const why = { reason: "PodUnschedulable", words: "2 of 3 nodes are ready: demo-nodes-2" };
    await says("pikaclusters", "demo", { type: "Reconciling", ...why });
    await says("pikaclusters", "demo", { type: "Stalled", ...why });
    expect(conditionOf(await place.custom("pikaclusters", "demo"), "Reconciling")).toBeUndefined();
    place.kubelet.release("demo-nodes-2");
    const healed = await place.ready("pikaclusters", "demo");
    expect(conditionOf(healed, "Stalled")).toBeUndefined();
  }, 120_000);

  test("deletionPolicy Retain removes the volumes' owner references even while the spec is refused", async () => {
    const owners = async (): Promise<number[]> => {
      const claims = await place.list("v1", "persistentvolumeclaims");
      const own = claims.filter(({ metadata }) => metadata.labels?.["pika.io/cluster"] === "demo");
      expect(own.length).toBeGreaterThan(0);
      return own.map(({ metadata }) => metadata.ownerReferences?.length ?? 0);
    };
    await edit({ deletionPolicy: "Delete" });
    await waitFor(async () => (await owners()).every((count) => count === 1), { what: "owned volumes" });
    await edit({ featureLevel: "99" });
    await says("pikaclusters", "demo", { type: "Stalled", reason: "NotSupported", words: "spec.featureLevel" });
    await edit({ deletionPolicy: "Retain" });
    await waitFor(async () => (await owners()).every((count) => count === 0), { what: "volumes without an owner" });
    await edit({ featureLevel: "" });
    await place.ready("pikaclusters", "demo");
  }, 120_000);

  test("a second PodDisruptionBudget on the node pods blocks their rolling restart, but not a scale-out", async () => {
    await edit({ progressDeadlineSeconds: 600, nodes: { replicas: 3 } });
    await place.ready("pikaclusters", "demo");
    const path = place.path("policy/v1", "poddisruptionbudgets", "theirs");
    const matchLabels = { "pika.io/cluster": "demo", "app.kubernetes.io/component": "node" };
    await place.api.apply(path, {
      apiVersion: "policy/v1",
      kind: "PodDisruptionBudget",
      metadata: { name: "theirs" },
      spec: { maxUnavailable: 1, selector: { matchLabels } },
    });
    await edit({ nodes: { replicas: 4, config: { cacheBytes: "65Mi" } } });
    const why = { reason: "EvictionBlocked", words: "more than one PodDisruptionBudget" };
    await says("pikaclusters", "demo", { type: "Reconciling", ...why });
    expect((await place.custom("pikaclusters", "demo")).status).toMatchObject({ nodes: { summary: "4/4" } });
    await place.api.delete(path);
    await edit({ nodes: { config: null } });
    await place.ready("pikaclusters", "demo");
  }, 120_000);

  test("pods that a ResourceQuota or Pod Security rejects are reported until the cause is removed", async () => {
    const other = await ground.place();
    await other.operator();
    const path = other.path("v1", "resourcequotas", "none");
    const quota = {
      apiVersion: "v1",
      kind: "ResourceQuota",
      metadata: { name: "none" },
      spec: { hard: { pods: "0" } },
    };
    await other.api.apply(path, quota);
    // Admission enforces a ResourceQuota only after the quota controller has filled in its status.
    const isCounted = async () => (await other.api.get<{ status?: { hard?: object } }>(path)).status?.hard;
    await waitFor(isCounted, { timeoutMs: LONG_MS, what: "the quota" });
    await other.apply([pikaCluster("demo", small)]);
    await other.until("pikaclusters", "demo", { type: "Reconciling", status: "True", reason: "PodsRefused" });
    await other.api.delete(path);
    await other.ready("pikaclusters", "demo");
    await other.api.patch(`/api/v1/namespaces/${other.namespace}`, {
      metadata: { labels: { "pod-security.kubernetes.io/enforce": "restricted" } },
    });
    const sidecars = [{ name: "root", image: "localhost/root", securityContext: { privileged: true } }];
    await other.apply([pikaCluster("rooted", { ...small, manager: { replicas: 1, podTemplate: { sidecars } } })]);
    await other.until("pikaclusters", "rooted", { type: "Reconciling", status: "True", reason: "PodsRefused" });
    await other.edit("pikaclusters", "rooted", { spec: { manager: { podTemplate: null } } });
    await other.ready("pikaclusters", "rooted");
  }, 240_000);

  test("a ResourceQuota that allows no Secrets is reported until it is removed", async () => {
    const other = await ground.place();
    await other.operator();
    const path = other.path("v1", "resourcequotas", "secrets");
    await other.api.apply(path, {
      apiVersion: "v1",
      kind: "ResourceQuota",
      metadata: { name: "secrets" },
      spec: { hard: { "count/secrets": "0" } },
    });
    const isCounted = async () => (await other.api.get<{ status?: { hard?: object } }>(path)).status?.hard;
    await waitFor(isCounted, { timeoutMs: LONG_MS, what: "the quota" });
    await other.apply([pikaCluster("demo", small)]);
    const reported = await other.until("pikaclusters", "demo", {
      type: "Ready",
      status: "Unknown",
      reason: "Forbidden",
    });
    expect(conditionOf(reported, "Ready")?.message).toContain("exceeded quota");
    await other.api.delete(path);
    await other.ready("pikaclusters", "demo");
  }, 240_000);
});
