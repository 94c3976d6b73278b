/**
 * Tests the permanent loss of a machine with a node and an etcd member, on a real API server and with
 * the chart's RBAC permissions.
 */

import { afterEach, describe, expect, test } from "vitest";
import { hasHelm } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { GROWING_CLASS } from "../ground/fake-volumes.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, type OperatorPlace, readSpreadQuickstart } from "../ground/operator-ground.ts";

const WAIT = { timeoutMs: 120_000 };
const NODE = "demo-nodes-2";
const PODS = [NODE, "demo-etcd-1"];

type Claim = KubeObject & { readonly spec: { readonly volumeName: string } };

function readClaim(place: OperatorPlace, pod: string): Promise<Claim | undefined> {
  return place.api.get<Claim>(place.path("v1", "persistentvolumeclaims", `data-${pod}`)).catch(() => undefined);
}

describe.runIf(hasControlPlane() && hasHelm())("a lost machine", { timeout: 3 * WAIT.timeoutMs }, () => {
  const ground = useLastingGround();
  const cleanUps: (() => Promise<unknown>)[] = [];
  afterEach(async () => {
    await ground.end();
    for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  }, 60_000);

  /**
   * Ties the pod's volume to one machine, and sets its reclaim policy to Delete.
   * A finalizer keeps the PersistentVolume readable for the test.
   */
  async function pin(place: OperatorPlace, pod: string, hostname: string) {
    const findBound = () => readClaim(place, pod).then((claim) => (claim?.spec.volumeName ? claim : undefined));
    const claim = await waitFor(findBound, { ...WAIT, what: "a bound claim" });
    const path = `/api/v1/persistentvolumes/${claim.spec.volumeName}`;
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [hostname] }];
    const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
    const spec = { nodeAffinity, persistentVolumeReclaimPolicy: "Delete" };
    await place.api.patch(path, { metadata: { finalizers: ["pika.io/test"] }, spec });
    cleanUps.push(() => place.api.patch(path, { metadata: { finalizers: null } }));
    return { pod, path, uid: claim.metadata.uid };
  }

  test("once the machine's Node is deleted, its pods get new volumes and the old volumes are retained", async () => {
    const place = await ground.place({ hasVolumes: true });
    const { api, kubelet, namespace } = place;
    // The Node's name differs from its hostname label, as it does at some cloud providers.
    const metadata = { name: `${namespace}.internal`, labels: { "kubernetes.io/hostname": namespace } };
    await api.post("/api/v1/nodes", { apiVersion: "v1", kind: "Node", metadata, spec: { unschedulable: true } });
    let deletion: Promise<unknown> | undefined;
    const deleteMachine = () => {
      deletion ??= api.delete(`/api/v1/nodes/${metadata.name}`);
      return deletion;
    };
    cleanUps.push(deleteMachine);
    const values = { "rbac.readNodes": true, "rbac.replaceVolumes": true };
    const account = await OperatorAccount.create(place, { values });
    cleanUps.push(() => account.revoke());
    const storage = { storageClassName: GROWING_CLASS };
    const spec = {
      nodes: { replicas: 3, storage },
      etcd: { managed: { storage } },
      failover: { replaceAfterSeconds: 10 },
    };
    await place.apply(readSpreadQuickstart().map((one) => (one.kind === "PikaCluster" ? { ...one, spec } : one)));
    await place.operator({ credentials: account.credentials });
    await place.ready("pikaclusters", "demo");
    const volumes = await Promise.all(PODS.map((pod) => pin(place, pod, namespace)));
    const { data } = await api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
    const manager = kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
    cleanUps.push(async () => manager.close());
    const old = await manager.node(NODE);

    // The fake nodes do not monitor each other, so no failover would happen. Hand over the node's slots beforehand instead.
    const handOver = async () => (await manager.handOver(NODE, { isRelieved: true })).pending === 0;
    await waitFor(handOver, { ...WAIT, what: "the hand-over" });
    for (const pod of PODS) kubelet.hold(pod);
    for (const pod of PODS) await api.delete(place.path("v1", "pods", pod));
    const isEmpty = async () => (await manager.node(old.id)).replicas === 0;
    await waitFor(isEmpty, { ...WAIT, what: "the replicas to be rebuilt" });
    const isSeen = async () =>
      conditionOf(await place.custom("pikaclusters", "demo"), "Degraded")?.message.includes("all its replicas now");
    await waitFor(isSeen, { ...WAIT, what: "the operator to see that" });
    for (const { pod, uid } of volumes) expect((await readClaim(place, pod))?.metadata.uid).toBe(uid);

    await deleteMachine();
    for (const { pod, uid, path } of volumes) {
      const isNew = async () => ((await readClaim(place, pod))?.metadata.uid ?? uid) !== uid;
      await waitFor(isNew, { ...WAIT, what: `a new claim for ${pod}` });
      expect(await api.get(path)).toMatchObject({ spec: { persistentVolumeReclaimPolicy: "Retain" } });
      kubelet.release(pod);
    }
    const isBalanced = async () => {
      const [node, { moves }] = [await manager.node(NODE), await manager.status()];
      return node.id !== old.id && node.replicas > 0 && moves?.isBalanced;
    };
    await waitFor(isBalanced, { ...WAIT, what: "the new node to get its share" });
    await place.ready("pikaclusters", "demo");
    expect([(await manager.node(old.id)).state, (await manager.node(NODE)).state]).toEqual(["retired", "active"]);
    const events = await place.list<KubeObject & { reason: string; note: string }>("events.k8s.io/v1", "events");
    const notesOf = (wanted: string) => events.filter(({ reason }) => reason === wanted).map(({ note }) => note);
    expect(notesOf("ReplacingNode")).toEqual([expect.stringContaining(`${NODE} has been down`)]);
    expect(notesOf("VolumeReplaced").sort()).toEqual([
      expect.stringContaining("2 other etcd members are ready"),
      expect.stringContaining("all its replicas were rebuilt"),
    ]);
  });
});
