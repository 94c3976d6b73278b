import { expect, onTestFinished, test } from "vitest";
import { OpenedRelease } from "../releases/opened-release.ts";
import { testStoppedCluster } from "../releases/released-clusters.ts";
import { NEWEST_RELEASE, RELEASES } from "../releases/releases.ts";
import { freePort } from "../support/free-port.ts";

// The oldest metadata pass the whole migration, and the newest have every field. releases/all-releases.test.ts has the others.
testStoppedCluster(RELEASES[0] as string);
testStoppedCluster(NEWEST_RELEASE);

test("a node whose stored topology is older than the previous release's waits for a manager", {
  timeout: 60_000,
}, async () => {
  const opened = new OpenedRelease(RELEASES.at(-2) as string, "cluster-stopped");
  onTestFinished(() => opened.remove());
  const managerUrl = `http://127.0.0.1:${await freePort()}`;
  const node = await opened.cluster.startNode({ name: "node-0", managerUrl });
  await node.process.says("the topology is too old to serve");
  const ready = await fetch(`${node.httpUrl}/readyz`);
  expect([ready.status, await ready.text()]).toEqual([503, expect.stringContaining("to raise the feature level")]);
  await expect(opened.cluster.client("node-0").ping()).rejects.toThrow("Connection is closed");
  expect(await node.process.stop()).toBe(0);
});
