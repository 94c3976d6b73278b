/** Checks that the previous release opens the data directories that this version has created, or converted from LevelDB. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { PREVIOUS_RELEASE } from "../../node/base/transitions.ts";
import { identityOf } from "../../node/engine/data-directory.ts";
import { expectServed, fillSlots } from "../support/processes/cluster-load.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { comparable, OpenedRelease } from "./opened-release.ts";
import { hasCommit, ProgramCopy } from "./program-copy.ts";
import { NODES, readCluster } from "./release-set.ts";
import { NEWEST_RELEASE, RELEASES } from "./releases.ts";

async function startAll(cluster: ProcessCluster, how: { readonly program?: string } = {}): Promise<void> {
  await cluster.startManager(how);
  for (const name of NODES) await cluster.startNode({ name, ...how });
}

describe.runIf(hasCommit(NEWEST_RELEASE, "a rollback of data directories"))(
  `${PREVIOUS_RELEASE.version} opens the directories`,
  { timeout: 300_000 },
  () => {
    let released: ProgramCopy;
    beforeAll(async () => {
      released = new ProgramCopy(NEWEST_RELEASE);
      await released.bundle();
    });
    afterAll(() => released?.remove());

    test("of a cluster that this version has created at the held level", async () => {
      const cluster = new ProcessCluster();
      onTestFinished(() => cluster.remove());
      await startAll(cluster);
      await cluster.create({ slots: 4, replicas: 2 }, { featureLevel: PREVIOUS_RELEASE.featureLevel });
      await fillSlots(cluster, "created");
      await cluster.end("SIGKILL");
      await startAll(cluster, { program: released.program });
      await cluster.whenReady(NODES.length);
      await expectServed(cluster, "node-0", "created");
    });

    test("that this version has converted from LevelDB", async () => {
      const opened = new OpenedRelease(RELEASES[0] as string, "cluster-stopped");
      onTestFinished(() => opened.remove());
      const { cluster, contents, level } = opened;
      const listEngines = () => new Set(NODES.map((name) => identityOf(cluster.dataOf(name))?.engine));
      expect(listEngines()).toEqual(new Set(["LevelDB"]));
      await startAll(cluster);
      await cluster.whenReady(NODES.length);
      await cluster.end("SIGTERM");
      expect(listEngines()).toEqual(new Set(["RocksDB"]));
      await startAll(cluster, { program: released.program });
      await cluster.whenReady(NODES.length);
      expect(comparable(await readCluster(cluster, level))).toEqual(comparable(contents));
    });
  },
);
