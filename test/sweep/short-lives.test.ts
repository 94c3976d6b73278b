/**
 * Runs a series of operators that each crash at their first write. Together they must achieve the same as one healthy operator.
 * Each operator is cut off from the API server either after the response to that write, or right before the write is sent.
 */

import { describe, expect, test } from "vitest";
import type { KubeObject } from "../kube/control-plane/kube-api.ts";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { useGround } from "../kube/ground/ground-hooks.ts";
import { pikaCluster, pikaTable, SMALL } from "../kube/ground/manifests.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../kube/ground/operator-ground.ts";
import { ShortLife } from "../kube/ground/short-life.ts";
import { waitFor } from "../support/wait-for.ts";

/** If the cluster is not ready after this many operators, they are assumed to be stuck in a loop. */
const MAX_LIVES = 150;

const cluster: Manifest = pikaCluster("demo", SMALL);
const table: Manifest = pikaTable("default", { access: "Open", slots: 4, deletionPolicy: "Delete" });

describe.runIf(hasControlPlane())("operators that are killed at each write", () => {
  const ground = useGround();

  const isDone = async (place: OperatorPlace): Promise<boolean> => {
    const objects = await Promise.all([place.custom("pikaclusters", "demo"), place.custom("pikatables", "default")]);
    return objects.every((object) => {
      const isPresent = object.status?.observedGeneration === object.metadata.generation;
      return isPresent && conditionOf(object, "Ready")?.status === "True";
    });
  };
  /** Runs one short-lived operator after another until the cluster and the table are ready. Returns the number of operators. */
  const runLives = async (place: OperatorPlace): Promise<number> => {
    for (let count = 1; count <= MAX_LIVES; count++) {
      // Every fourth operator crashes before its write, so that write is never sent.
      const life = new ShortLife(count % 4 === 0);
      const running = await place.operator({ wrapTransport: life.wrapTransport });
      await waitFor(async () => life.isOver || (await isDone(place)), { timeoutMs: 30_000, what: "a write" });
      await running.stop();
      if (await isDone(place)) return count;
    }
    throw new Error(`not ready after ${MAX_LIVES} operators`);
  };
  const secretsOf = async (place: OperatorPlace): Promise<unknown> => {
    const secrets = await place.list<KubeObject & { readonly data?: unknown }>("v1", "secrets");
    return secrets.map(({ metadata, data }) => [metadata.uid, data]);
  };

  test("still create and update the cluster, and keep its id and Secrets", async () => {
    const place = await ground.place();
    await place.apply([cluster, table]);
    expect(await runLives(place)).toBeGreaterThan(15);
    const { status } = await place.custom("pikaclusters", "demo");
    const secrets = await secretsOf(place);
    const nodes = async (): Promise<string[]> => {
      const pods = await place.list<KubeObject>("v1", "pods");
      return pods.filter(({ metadata }) => metadata.name.startsWith("demo-nodes-")).map(({ metadata }) => metadata.uid);
    };
    const before = await nodes();
    await place.edit("pikaclusters", "demo", { spec: { nodes: { config: { cacheBytes: "65Mi" } } } });
    await runLives(place);
    expect(await nodes()).not.toEqual(before);
    expect(await nodes()).toHaveLength(1);
    expect((await place.custom("pikaclusters", "demo")).status?.clusterID).toBe(status?.clusterID);
    expect(await secretsOf(place)).toEqual(secrets);
    const last = await place.operator();
    await waitFor(() => last.polls() >= 2, { timeoutMs: 30_000 });
    // Ignore events: a newly started operator cannot know that the restarted node's return was already reported.
    expect(last.writes().filter((write) => !write.endsWith("/events"))).toEqual([]);
  }, 240_000);
});
