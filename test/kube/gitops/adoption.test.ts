/** Tests the operator on a real API server with a cluster that has lost all its objects, but not the data on its volumes. */

import { describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { conditionOf, type Manifest } from "../ground/operator-ground.ts";

const API = "pika.io/v1alpha1";
const CLUSTER_ID = "pika.io/cluster-id";

interface StatefulSet extends KubeObject {
  readonly spec: { readonly volumeClaimTemplates?: readonly KubeObject[] };
}

function manifests(more: object): Manifest[] {
  const spec = { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } }, ...more };
  const table = { clusterRef: { name: "demo" }, slots: 2, replicas: 1 };
  return [
    { apiVersion: API, kind: "PikaCluster", metadata: { name: "demo" }, spec },
    { apiVersion: API, kind: "PikaTable", metadata: { name: "orders" }, spec: table },
  ];
}

describe.runIf(hasControlPlane())("the adoption of retained volumes", () => {
  const ground = useGround();

  test("the offered annotation brings back the cluster with its id, version, TLS mode and passwords", async () => {
    const place = await ground.place({ isPatient: true });
    place.kubelet.retainsVolumes = true;
    place.kubelet.nodeVersion = "0.8.0";
    await place.operator();
    const readTables = async () => {
      const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
      const client = place.kubelet.connect("demo", atob(data.secret));
      const tables = await client.tables().finally(() => client.close());
      return tables.map(({ id, spec }) => [id, spec.passwordHashes]);
    };
    const claims = () => place.list("v1", "persistentvolumeclaims");
    await place.apply(manifests({ tls: { mode: "Required" } }));
    await place.ready("pikatables", "orders");
    const id = (await place.ready("pikaclusters", "demo")).status?.clusterID;
    const tables = await readTables();
    expect(tables).toEqual([[expect.any(Number), [expect.any(String)]]]);

    // The namespace itself stays, because it has the operator's Lease.
    for (const plural of ["pikatables", "pikaclusters"]) await place.api.delete(place.path(API, plural));
    await waitFor(async () => (await place.list("v1", "pods")).length === 0, { timeoutMs: 60_000, what: "no pods" });
    for (const plural of ["persistentvolumeclaims", "secrets"]) await place.api.delete(place.path("v1", plural));
    await waitFor(async () => (await claims()).length === 0, { timeoutMs: 60_000, what: "no claims" });

    await place.apply(manifests({}));
    const waiting = await place.until("pikaclusters", "demo", {
      type: "Reconciling",
      status: "True",
      reason: "AdoptionMismatch",
    });
    const command = `kubectl annotate pikacluster demo -n ${place.namespace} --overwrite pika.io/adopt=${id}`;
    expect(conditionOf(waiting, "Ready")?.message).toContain(`\`${command}\``);
    const [claim, ...others] = await claims();
    expect([claim?.metadata.name, others]).toEqual(["data-demo-etcd-0", []]);

    await place.edit("pikaclusters", "demo", { metadata: { annotations: { "pika.io/adopt": id } } });
    const { status } = await place.ready("pikaclusters", "demo");
    expect(status).toMatchObject({ clusterID: id, version: "0.8.0", tls: { clients: { mode: "Required" } } });
    await place.until("pikatables", "orders", { type: "PasswordUnknown", status: "True" });
    expect(await readTables()).toEqual(tables);
    expect((await claims())[0]?.metadata.uid).toBe(claim?.metadata.uid);
    const sets = await place.list<StatefulSet>("apps/v1", "statefulsets");
    const marked = [...(await claims()), ...sets, ...sets.flatMap(({ spec }) => spec.volumeClaimTemplates ?? [])];
    expect(marked.map(({ metadata }) => metadata.annotations?.[CLUSTER_ID])).toEqual(Array(7).fill(id));
  }, 300_000);
});
