/**
 * Tests the CRDs' validation rules on a real API server. Each rule must accept valid specs, and refuse invalid ones with its
 * message. Removing a field and adding it again must not bypass a rule about updates.
 */

import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  CLUSTER_ROOT_RULES,
  CLUSTER_SPEC_RULES,
  ETCD_RULES,
  TLS_RULES,
} from "../../operator/api/v1alpha1/cluster/rules.ts";
import { customResourceDefinitions } from "../../operator/api/v1alpha1/custom-resources.ts";
import { STANDBY_SPEC_RULES } from "../../operator/api/v1alpha1/table/replica-of.ts";
import { TABLE_ROOT_RULES, TABLE_SPEC_RULES } from "../../operator/api/v1alpha1/table/rules.ts";
import type { KubeObject, Resource } from "../../operator/kube/core/api-object.ts";
import { waitFor } from "../support/wait-for.ts";
import { type ApiClient, connectApi } from "./control-plane/api-client.ts";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "./control-plane/shared-control-plane.ts";
import { CHANGED, fixed } from "./custom-resources/changes.ts";
import { CREATED } from "./custom-resources/creations.ts";
import {
  BACKUPS,
  CLUSTERS,
  nodes,
  restore,
  type Spec,
  standby,
  TABLES,
  TIME,
  table,
} from "./custom-resources/specs.ts";

type Custom = KubeObject & { readonly spec: Spec; readonly status?: Spec };

const CRDS: Resource = {
  group: "apiextensions.k8s.io",
  version: "v1",
  plural: "customresourcedefinitions",
  kind: "CustomResourceDefinition",
  isNamespaced: false,
};
const NAMESPACES: Resource = { group: "", version: "v1", plural: "namespaces", kind: "Namespace", isNamespaced: false };

describe.runIf(hasControlPlane())("the CustomResourceDefinitions", () => {
  let cluster: SharedCluster;
  let api: ApiClient;
  const namespace = `crds-${randomBytes(4).toString("hex")}`;
  let namespaceUid = "";
  let count = 0;

  beforeAll(async () => {
    cluster = await shareControlPlane();
    api = connectApi(cluster.kubeconfig);
    for (const definition of customResourceDefinitions()) {
      await api.client.apply(CRDS, definition as unknown as KubeObject, { fieldManager: "test", isForced: true });
    }
    const made = await api.client.create(NAMESPACES, object("Namespace", namespace, undefined));
    namespaceUid = made.metadata.uid ?? "";
    for (const resource of [CLUSTERS, TABLES, BACKUPS]) {
      await waitFor(() => api.client.listPage(resource, { namespace, parameters: {} }).catch(() => undefined));
    }
  }, 60_000);
  afterAll(async () => {
    if (namespaceUid !== "") await api.client.delete(NAMESPACES, { name: namespace }, { uid: namespaceUid });
    api?.close();
    cluster?.release();
  });

  function object(kind: string, name: string, spec: Spec | undefined): Custom {
    const isCustom = spec !== undefined;
    return {
      apiVersion: isCustom ? "pika.io/v1alpha1" : "v1",
      kind,
      metadata: isCustom ? { name, namespace } : { name },
      ...(isCustom ? { spec } : {}),
    } as Custom;
  }

  const create = (resource: Resource, spec: Spec, name = `o${count++}`): Promise<Custom> =>
    api.client.create<Custom>(resource, object(resource.kind, name, spec));

  test.each(CREATED)("validate a create: %s", async (_what, resource, spec, refusal) => {
    const created = create(resource, spec);
    if (refusal === "") expect((await created).metadata.uid).toBeTruthy();
    else await expect(created).rejects.toThrow(refusal);
  });

  test.each(CHANGED)("validate an update: %s", async (_what, resource, from, to, refusal) => {
    const { metadata } = await create(resource, from);
    const changed = api.client.update<Custom>(resource, {
      ...object(resource.kind, metadata.name ?? "", to),
      metadata,
    });
    if (refusal === "") expect((await changed).metadata.generation).toBeGreaterThanOrEqual(1);
    else await expect(changed).rejects.toThrow(refusal);
  });

  test.each([
    [CLUSTERS, nodes(), "a".repeat(41), "metadata.name must be at most 40"],
    [CLUSTERS, nodes(), "1abc", "metadata.name must be at most 40"],
    [CLUSTERS, nodes(), "a.b", "metadata.name must be at most 40"],
    [CLUSTERS, nodes(), "a".repeat(40), ""],
    [TABLES, table(), "a".repeat(41), "metadata.name must be at most 40"],
    [TABLES, table(), "1abc", "metadata.name must be at most 40"],
    [TABLES, table(), "a.b", "metadata.name must be at most 40"],
    [TABLES, table(), "a".repeat(40), ""],
    [BACKUPS, table(), "before-2026.12", ""],
    [BACKUPS, table(), "a".repeat(201), "metadata.name must be at most 200"],
    [TABLES, table(), "admin", "may not be called 'admin'"],
    [TABLES, table({ tableName: "" }), "admin", "may not be called 'admin'"],
    [TABLES, table({ tableName: "other" }), "admin", ""],
  ])("validate metadata.name (case %#)", async (resource, spec, name, refusal) => {
    const created = create(resource, spec, name);
    if (refusal === "") expect((await created).metadata.name).toBe(name);
    else await expect(created).rejects.toThrow(refusal);
  });

  test("tableName may be set to the object's own name and removed again, but not changed", async () => {
    const { metadata } = await create(TABLES, table(), "plain");
    const change = (tableName: string | null) =>
      api.client.merge<Custom>(TABLES, { scope: { namespace, name: "plain" }, body: { spec: { tableName } } });
    expect(metadata.name).toBe("plain");
    expect((await change("plain")).spec).toMatchObject({ tableName: "plain" });
    await expect(change("other")).rejects.toThrow(fixed("tableName"));
    expect((await change(null)).spec).toMatchObject({ tableName: "" });
  });

  test("every validation rule is triggered by a test case, and has a message that suggests a remedy", () => {
    // The messages of the rules that separate tests in this file cover.
    const elsewhere = [
      "metadata.name must",
      "a table may not be called",
      "spec.restore cannot be removed",
      "once status.restore.time is set",
      "once the source has been found",
      "the table is promoted already",
    ];
    const refusals = [...CREATED.map((row) => row[3]), ...CHANGED.map((row) => row[4]), ...elsewhere];
    const rules = [
      CLUSTER_SPEC_RULES,
      ETCD_RULES,
      TLS_RULES,
      CLUSTER_ROOT_RULES,
      TABLE_SPEC_RULES,
      STANDBY_SPEC_RULES,
      TABLE_ROOT_RULES,
    ].flat();
    const without = rules.filter(({ message }) => !refusals.some((words) => words !== "" && message.includes(words)));
    expect(without).toEqual([]);
    const helpless = rules.filter(({ message }) => !/: |must be|; /.test(message));
    expect(helpless).toEqual([]);
  });

  test("forbid removing spec.restore or changing its source while the restore runs", async () => {
    const { name = "" } = (await create(TABLES, restore({ table: "orders", time: TIME }))).metadata;
    const report = (status: Spec) =>
      api.client.merge(TABLES, {
        scope: { namespace, name, subresource: "status" },
        body: { status: { restore: status } },
      });
    const change = (spec: Spec | null) =>
      api.client.merge<Custom>(TABLES, { scope: { namespace, name }, body: { spec: { restore: spec } } });
    await report({ phase: "Failing" });
    await change({ time: "2026-12-27T09:29:00Z" });
    await expect(change(null)).rejects.toThrow("spec.restore cannot be removed");
    await report({ phase: "Running", time: "2026-12-27T09:29:00Z" });
    for (const other of [
      { time: TIME },
      { time: null },
      { table: "other" },
      { url: "s3://other" },
      { expiries: "Drop" },
    ]) {
      await expect(change(other)).rejects.toThrow("once status.restore.time is set");
    }
    await change({ scratch: { size: "1Gi" } });
    await report({ phase: "Completed", completionTime: TIME });
    expect((await change(null)).spec).not.toHaveProperty("restore");
  });

  test("forbid changing a standby's source once replication has begun, and changing `replicaOf.promote` after the promotion", async () => {
    const { name = "" } = (await create(TABLES, standby())).metadata;
    const report = (status: Spec) =>
      api.client.merge(TABLES, {
        scope: { namespace, name, subresource: "status" },
        body: { status: { standby: status } },
      });
    const change = (replicaOf: Spec | null) =>
      api.client.merge<Custom>(TABLES, { scope: { namespace, name }, body: { spec: { replicaOf } } });
    await report({ phase: "Waiting" });
    await change({ clusterID: "a".repeat(32) });
    await report({ phase: "Following" });
    await expect(change({ clusterID: null })).rejects.toThrow("once the source has been found");
    await change({ promote: { backup: "switch" } });
    await report({ phase: "Promoted", promotedTime: TIME });
    await expect(change({ promote: { backup: null } })).rejects.toThrow("the table is promoted already");
    expect((await change(null)).spec).not.toHaveProperty("replicaOf");
  });

  test("a default is filled in only if its parent object is present", async () => {
    expect((await create(CLUSTERS, nodes())).spec).toEqual({
      nodes: { replicas: 3 },
      version: "",
      image: "",
      featureLevel: "",
      progressDeadlineSeconds: 600,
      suspend: false,
      deletionPolicy: "Retain",
    });
    const { spec: filled } = await create(CLUSTERS, { nodes: { storage: {} }, tls: {} });
    expect(filled).toMatchObject({ nodes: { storage: { size: "10Gi", onScaleIn: "Retain" } } });
    expect(filled).not.toHaveProperty("tls.mode");
  });

  test("the scale subresource changes the number of nodes", async () => {
    const { metadata } = await create(CLUSTERS, nodes());
    const name = metadata.name ?? "";
    await api.client.merge(CLUSTERS, {
      scope: { namespace, name, subresource: "scale" },
      body: { spec: { replicas: 5 } },
    });
    expect((await api.client.get<Custom>(CLUSTERS, { namespace, name }))?.spec).toMatchObject(nodes({ replicas: 5 }));
  });

  test("a status update is validated against the schema and does not change the spec", async () => {
    const { metadata } = await create(TABLES, table());
    const name = metadata.name ?? "";
    const ready = { type: "Ready", status: "True", reason: "AsDesired", message: "all slots have a leader" };
    const body = {
      status: { replicas: 2, keys: 1_200_000, conditions: [{ ...ready, lastTransitionTime: "2026-01-01T00:00:00Z" }] },
      spec: { replicas: 7 },
    };
    const scope = { namespace, name, subresource: "status" as const };
    const changed = await api.client.merge<Custom>(TABLES, { scope, body });
    expect(changed.status).toEqual({ observedGeneration: 0, ...body.status });
    expect(changed.spec).not.toHaveProperty("replicas");
    const wrong = { status: { conditions: [{ type: "Ready", status: "Maybe", reason: "X", message: "" }] } };
    await expect(api.client.merge(TABLES, { scope, body: wrong })).rejects.toThrow("Unsupported value");
  });
});
