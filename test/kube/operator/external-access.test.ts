/**
 * Tests `spec.service.announce` on a real API server, with the chart's RBAC permissions.
 * The test acts as the load balancer controller.
 */

import { X509Certificate } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { textsOf } from "../../../operator/controllers/tls/certificate-reader.ts";
import { hasHelm } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { pikaCluster, pikaTable } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, OperatorGround, type OperatorPlace, type RunningOperator } from "../ground/operator-ground.ts";

const WAIT_MS = 90_000;

interface Service extends KubeObject {
  readonly spec: { readonly ports: readonly [{ readonly nodePort?: number; readonly targetPort: number }] };
}

describe.runIf(hasControlPlane() && hasHelm())("external addresses", { timeout: 2 * WAIT_MS }, () => {
  let ground: OperatorGround;
  let place: OperatorPlace;
  let account: OperatorAccount;
  let operator: RunningOperator;
  let pods: readonly string[];

  const listPods = async () => (await place.list("v1", "pods")).map(({ metadata }) => metadata.uid);
  const service = (name: string) => place.api.get<Service>(place.path("v1", "services", name));
  const edit = (spec: object) => place.edit("pikaclusters", "demo", { spec });
  const until = (reason: string) => place.until("pikaclusters", "demo", { type: "Ready", status: "False", reason });
  const setStatus = (plural: string, ordinal: number, status: object) =>
    place.api.patch(place.path("v1", plural, `demo-nodes-${ordinal}/status`), { status });
  const assign = (ordinal: number, ip: string) =>
    setStatus("services", ordinal, { loadBalancer: { ingress: [{ ip }] } });
  const untilEqual = async (read: () => unknown, expected: unknown) => {
    const isEqual = async () => isDeepStrictEqual(await read(), expected);
    await waitFor(isEqual, { timeoutMs: WAIT_MS }).catch(async () => expect(await read()).toEqual(expected));
  };
  const untilServices = (names: readonly string[]) =>
    untilEqual(async () => {
      const all = await place.list("v1", "services");
      return all.flatMap(({ metadata }) => metadata.labels?.["pika.io/node"] ?? []);
    }, names);
  /** Waits until the topology on demo-nodes-0 has these external addresses. */
  const untilReported = (expected: readonly string[] | undefined) =>
    untilEqual(() => {
      const external = place.kubelet.topologies().get("demo-nodes-0")?.external;
      return external && Object.values(external.addresses).map(({ host, port }) => `${host}:${port}`);
    }, expected);

  beforeAll(async () => {
    ground = await OperatorGround.open();
    place = await ground.place({ isPatient: true });
    account = await OperatorAccount.create(place, { values: { "rbac.readNodes": false } });
    operator = await place.operator({ credentials: account.credentials });
    const spec = { nodes: { replicas: 2 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
    await place.apply([pikaCluster("demo", spec), pikaTable("open", { access: "Open", slots: 2 })]);
    await place.ready("pikatables", "open");
    await place.ready("pikaclusters", "demo");
    pods = await listPods();
  }, 2 * WAIT_MS);
  afterAll(async () => {
    await ground?.end();
    await account?.revoke();
    await ground?.close();
  }, 60_000);

  test("a hostTemplate is refused if it has an unknown placeholder, or gives all nodes the same host", async () => {
    const announce = (hostTemplate: string) => edit({ service: { announce: { type: "LoadBalancer", hostTemplate } } });
    await expect(announce("{name}.example.com")).rejects.toThrow(/spec\.service\.announce\.hostTemplate.*\{pod\}/);
    await announce("redis.example.com");
    expect(conditionOf(await until("InvalidSpec"), "Stalled")?.message).toMatch(/^spec.service.announce.hostTemplate/);
    await untilServices([]);
  });

  test("each node announces its load balancer's address once the address is assigned, and again when it changes", async () => {
    await edit({ service: { type: "LoadBalancer", announce: { hostTemplate: null } } });
    await until("TlsModeMissing");
    expect((await service("demo")).spec).toMatchObject({ type: "ClusterIP" });
    await untilServices([]);
    await edit({ tls: { mode: "Required" } });
    const pending = await until("LoadBalancerPending");
    expect(conditionOf(pending, "AccessAtRisk")?.message).toContain("(open)");
    expect((await service("demo")).spec.ports[0].targetPort).toBe(6379);
    await assign(0, "203.0.113.10");
    await untilReported(["203.0.113.10:6379"]);
    await assign(1, "203.0.113.11");
    const { status } = await place.ready("pikaclusters", "demo");
    expect(status?.externalAddresses).toEqual([
      { node: "demo-nodes-0", host: "203.0.113.10", port: 6379 },
      { node: "demo-nodes-1", host: "203.0.113.11", port: 6379 },
    ]);
    expect((await service("demo")).spec.ports).toMatchObject([{ port: 6379, targetPort: 9224 }]);
    await assign(1, "203.0.113.21");
    await untilReported(["203.0.113.10:6379", "203.0.113.21:6379"]);
    await untilEqual(async () => {
      const served = textsOf(await place.api.get(place.path("v1", "secrets", "demo-tls-clients")));
      return new X509Certificate(served["tls.crt"] ?? "").checkIP("203.0.113.21");
    }, "203.0.113.21");
  });

  test("a scale-out creates a Service for the new node, and a scale-in deletes that Service", async () => {
    await edit({ nodes: { replicas: 3 } });
    await untilServices(["demo-nodes-0", "demo-nodes-1", "demo-nodes-2"]);
    await assign(2, "203.0.113.12");
    await untilReported(["203.0.113.10:6379", "203.0.113.21:6379", "203.0.113.12:6379"]);
    await place.ready("pikaclusters", "demo");
    await edit({ nodes: { replicas: 2 } });
    await untilServices(["demo-nodes-0", "demo-nodes-1"]);
    await untilReported(["203.0.113.10:6379", "203.0.113.21:6379"]);
  });

  test("with NodePort Services, each node announces its pod's current host IP", async () => {
    const moveTo = (ordinal: number, ip: string) => setStatus("pods", ordinal, { hostIP: ip, hostIPs: [{ ip }] });
    await edit({ service: { announce: { type: "NodePort", externalTrafficPolicy: "Local" } } });
    await until("AddressPending");
    const [first, second] = await Promise.all(
      ["demo-nodes-0", "demo-nodes-1"].map(async (name) => (await service(name)).spec.ports[0].nodePort),
    );
    await Promise.all([moveTo(0, "192.0.2.1"), moveTo(1, "192.0.2.2")]);
    await untilReported([`192.0.2.1:${first}`, `192.0.2.2:${second}`]);
    const countServiceWrites = () => operator.writes().filter((write) => write.includes("/services/")).length;
    const before = countServiceWrites();
    await moveTo(1, "192.0.2.3");
    await untilReported([`192.0.2.1:${first}`, `192.0.2.3:${second}`]);
    await place.ready("pikaclusters", "demo");
    expect(countServiceWrites()).toBe(before);
  });

  test("removing service.announce removes the per-node Services and addresses, and restarts no pod", async () => {
    const { metadata } = await place.custom("pikaclusters", "demo");
    expect((await service("demo-nodes-0")).metadata.ownerReferences).toMatchObject([{ uid: metadata.uid }]);
    await edit({ service: { announce: null } });
    const ready = await place.ready("pikaclusters", "demo");
    await untilServices([]);
    await untilReported(undefined);
    expect((await service("demo")).spec.ports[0].targetPort).toBe(6379);
    expect(JSON.stringify(ready.status)).not.toMatch(/externalAddresses|AddressesAnnounced|AccessAtRisk/);
    expect(await listPods()).toEqual(pods);
  });
});
