/**
 * Tests an operator with the CRDs of a newer version, as after a rollback of the chart. The operator must report unknown fields
 * and values with their paths, leave running pods alone, and recover once they are removed. CRDs are cluster-wide, so this file
 * starts its own control plane.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { customResourceDefinitions } from "../../../operator/api/v1alpha1/custom-resources.ts";
import { waitFor } from "../../support/wait-for.ts";
import { ControlPlane } from "../control-plane/control-plane.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasOwnControlPlane } from "../control-plane/shared-control-plane.ts";
import { pikaCluster, pikaTable, SMALL } from "../ground/manifests.ts";
import {
  conditionOf,
  type Manifest,
  OperatorGround,
  type OperatorPlace,
  type RunningOperator,
} from "../ground/operator-ground.ts";

const API = "pika.io/v1alpha1";
const CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

interface Schema {
  readonly properties?: Record<string, Schema>;
  enum?: string[];
  type?: string;
}
interface Definition {
  readonly metadata: { readonly name: string };
  readonly spec: { readonly versions: readonly { readonly schema: { readonly openAPIV3Schema: Schema } }[] };
}

const small: readonly Manifest[] = [pikaCluster("demo", SMALL), pikaTable("default", { slots: 4 })];

/** Returns a copy of the CRD with the extra field `spec.later`, and the extra value `Auto` for `clientRouting`. */
function makeNewer(definition: Definition): Definition {
  const newer = structuredClone(definition);
  const spec = newer.spec.versions[0]?.schema.openAPIV3Schema.properties?.spec?.properties;
  if (!spec) throw new Error("the definition has no schema of spec");
  spec.later = { type: "string" };
  spec.clientRouting?.enum?.push("Auto");
  return newer;
}

describe.runIf(hasOwnControlPlane("an operator with newer definitions"))("an operator with newer CRDs", () => {
  const plane = new ControlPlane({ hasControllers: true });
  let ground: OperatorGround;
  let place: OperatorPlace;
  let operator: RunningOperator;
  beforeAll(async () => {
    await plane.start();
    ground = await OperatorGround.open({ kubeconfig: plane.kubeconfig, release: () => undefined });
    place = await ground.place();
    operator = await place.operator();
    await place.apply(small);
    await place.ready("pikaclusters", "demo");
    await place.ready("pikatables", "default");
    for (const definition of customResourceDefinitions() as unknown as Definition[]) {
      await ground.api.apply(`${CRDS}/${definition.metadata.name}`, makeNewer(definition));
    }
  }, 150_000);
  afterAll(async () => {
    await ground?.close();
    await plane.stop();
  }, 60_000);

  const stalled = { type: "Stalled", status: "True", reason: "InvalidSpec" } as const;
  const children = async (): Promise<string[]> => {
    const sets = await place.list<KubeObject & { metadata: { generation: number } }>("apps/v1", "statefulsets");
    const pods = await place.list("v1", "pods");
    return [
      ...sets.map(({ metadata }) => `${metadata.name} ${metadata.generation}`),
      ...pods.map(({ metadata }) => metadata.uid),
    ].toSorted();
  };
  /** Sets `spec.later`, and retries until the field is stored. The API server starts using an updated CRD only after a moment. */
  const setLater = async (plural: "pikaclusters" | "pikatables", name: string): Promise<void> => {
    const isKept = async (): Promise<boolean> => {
      await place.edit(plural, name, { spec: { later: "soon" } });
      const { later } = (await place.custom(plural, name)).spec;
      return later === "soon";
    };
    await waitFor(isKept, { timeoutMs: 30_000, what: "the newer definition to be served" });
  };

  test("keeps working if no new field is used", async () => {
    await place.edit("pikaclusters", "demo", { spec: { nodes: { config: { idleSeconds: 60 } } } });
    await place.ready("pikaclusters", "demo");
  }, 100_000);

  test("reports an unknown cluster field, leaves the children unchanged, and resumes once the field is removed", async () => {
    const before = await children();
    await setLater("pikaclusters", "demo");
    // Watches that were opened before the CRD update deliver objects without the new field, until the API server closes them.
    await place.until("pikaclusters", "demo", stalled);
    await place.edit("pikaclusters", "demo", { spec: { nodes: { replicas: 2 } } });
    const reported = await place.until("pikaclusters", "demo", stalled);
    expect(conditionOf(reported, "Stalled")?.message).toMatch(/^spec: .*"later".*upgrade the operator/);
    expect(conditionOf(reported, "Ready")?.status).toBe("False");
    await place.edit("pikatables", "default", { spec: { clientRouting: "Redirect" } });
    await place.ready("pikatables", "default");
    expect(await children()).toEqual(before);
    // A restarted operator must still export the certificates' expiry time, although it does not renew them for this cluster.
    await operator.stop();
    operator = await place.operator();
    const gauge = /^pika_operator_certificate_expiry_timestamp_seconds\{.*cluster="demo"\} \d/m;
    await waitFor(async () => gauge.test(await operator.metrics.text()), { timeoutMs: 30_000, what: "the gauge" });
    await place.edit("pikaclusters", "demo", { spec: { later: null } });
    const healed = await place.ready("pikaclusters", "demo");
    expect(healed.status).toMatchObject({ nodes: { ready: 2 } });
    expect(conditionOf(healed, "Stalled")).toBeUndefined();
  }, 150_000);

  test("reports an unknown field or value of a table, and recovers once it is removed", async () => {
    await setLater("pikatables", "default");
    const reported = await place.until("pikatables", "default", stalled);
    expect(conditionOf(reported, "Stalled")?.message).toMatch(/^spec: .*"later".*upgrade the operator/);
    const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "new" }, stringData: { k: "p" } };
    await place.apply([secret]);
    await place.edit("pikatables", "default", { spec: { passwordSecretRef: { name: "new", key: "k" } } });
    const hashes = () =>
      [...(place.kubelet.topologies().get("demo-nodes-0")?.tables.values() ?? [])][0]?.passwordHashes;
    await waitFor(() => hashes()?.join() === sha256("p"), { timeoutMs: 30_000, what: "the password" });
    await place.edit("pikatables", "default", { spec: { later: null } });
    await place.ready("pikatables", "default");
    const auto = { clusterRef: { name: "demo" }, slots: 4, clientRouting: "Auto" };
    await place.apply([{ apiVersion: API, kind: "PikaTable", metadata: { name: "other" }, spec: auto }]);
    const strange = await place.until("pikatables", "other", stalled);
    expect(conditionOf(strange, "Stalled")?.message).toMatch(/^spec\.clientRouting: .*upgrade the operator/);
    await place.edit("pikatables", "other", { spec: { clientRouting: "Forward" } });
    await place.ready("pikatables", "other");
  }, 150_000);
});
