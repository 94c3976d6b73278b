/**
 * Tests a standby on a real API server with real managers. Nothing runs in the pods, so the test sends the manager the reports
 * that a replicator would send. `make test-long PART=kube-standby` runs the real replicator.
 */

import { describe, expect, onTestFinished, test } from "vitest";
import type { StandbyReport } from "../../../node/meta/api/standby-api.ts";
import { hasHelm } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable, SMALL } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf } from "../ground/operator-ground.ts";

const REPLICA_OF = { url: "s3://bucket/east", credentialsSecretRef: { name: "s3" } };
const CREDENTIALS = {
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name: "s3" },
  stringData: { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" },
};
const SOURCE = { clusterId: "e".repeat(32), folder: "orders", slots: 4, hashSeed: "1".repeat(16) };
const POLL = { timeout: 60_000 };

describe.runIf(hasControlPlane() && hasHelm())("a standby", { timeout: 180_000 }, () => {
  const ground = useLastingGround();

  test("can be promoted even after the Secret for its source's archive is lost", async () => {
    const place = await ground.place({ isPatient: true });
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await place.api.patch(`/api/v1/namespaces/${place.namespace}`, { metadata: { labels } });
    await place.operator({ credentials: (await OperatorAccount.create(place)).credentials });
    const table = pikaTable("orders", { access: "Open", replicaOf: REPLICA_OF });
    await place.apply([pikaCluster("demo", SMALL), table]);
    const until = (type: string, status: string, reason: string) =>
      place.until("pikatables", "orders", { type, status, reason });
    const read = async (apiVersion: string, plural: string) => JSON.stringify(await place.list(apiVersion, plural));

    await until("Replicating", "False", "SecretNotFound");
    await place.apply([CREDENTIALS]);
    await expect.poll(() => read("v1", "pods"), POLL).toContain('"replicate","--table","orders"');
    expect(await read("networking.k8s.io/v1", "networkpolicies")).toContain('"replicator"');

    const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
    const manager = place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
    onTestFinished(() => manager.close());
    const reachedMs = Date.now();
    const report = (more: Partial<StandbyReport> = {}) =>
      manager.reportStandby("orders", { run: "0".repeat(16), claim: 1, source: SOURCE, ...more } as StandbyReport);
    await report();
    await report({ isFilled: true, reachedMs });
    const following = await place.ready("pikatables", "orders");
    expect(conditionOf(following, "Replicating")).toMatchObject({ status: "True", reason: "Following" });
    const reachedTime = new Date(reachedMs).toISOString();
    expect(following.status).toMatchObject({ slots: { total: 4 }, standby: { phase: "Following", reachedTime } });

    await place.api.delete(place.path("v1", "secrets", "s3"));
    await place.edit("pikatables", "orders", { spec: { replicaOf: { promote: {} }, quota: { maxBytes: "1Gi" } } });
    await waitFor(async () => (await report({ isFilled: true, reachedMs })).spec.promote, { what: "the promotion" });
    await expect.poll(() => read("apps/v1", "deployments"), POLL).not.toContain("AWS_ACCESS_KEY_ID");
    await expect(place.edit("pikatables", "orders", { spec: { replicaOf: null } })).rejects.toThrow("only after");
    const shortfall = { reason: "StoreUnreachable", message: "the archive did not answer" };
    await report({ isFilled: true, reachedMs, promoted: { reachedMs, shortfall } });
    await until("Promoted", "True", "PromotedWithShortfall");
    await expect.poll(() => place.list("apps/v1", "deployments"), POLL).toEqual([]);

    // Simulate a GitOps tool, which reapplies the original manifest and later applies one without `replicaOf`.
    await place.apply([table]);
    await place.edit("pikatables", "orders", { spec: { replicaOf: null } });
    expect((await place.ready("pikatables", "orders")).status?.standby).toMatchObject({
      phase: "Promoted",
      reachedTime,
    });
    const { spec } = await manager.table("orders");
    expect([spec.slots, spec.quota, spec.replicaOf]).toEqual([4, { maxBytes: 2 ** 30 }, undefined]);
  });
});
