/**
 * Kills a node with SIGKILL many times at random moments while several connections write, by default and with `--fsync everysec`.
 * No acknowledged write may be lost, applied twice or applied in part.
 * In a table with approximate counts, no overwritten value may reappear, and the counts must become exact.
 */

import { expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { Prng } from "../../node/base/prng.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { Overwriter } from "../support/clients/overwriter.ts";
import { canMount } from "../support/limits/small-disk.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { waitFor } from "../support/wait-for.ts";
import { BulkNode } from "./bulk-node.ts";

const KILLS = budget(6);
/** The longest random delay before a kill. It sometimes lets the database flush, and is short enough to allow many kills. */
const LONGEST_LIFE_MS = 1200;
const SEED = seedOr(20_260_101);

const clock = new SystemClock();

for (const flags of [[], ["--fsync", "everysec"]]) {
  test(`${flags.join(" ") || "by default"}: acknowledged writes survive every kill (seed ${SEED})`, {
    timeout: hangLimitMs(),
  }, async () => {
    const random = new Prng(SEED);
    const cluster = new ProcessCluster();
    onTestFinished(() => cluster.remove());
    const start = () => cluster.startAlone({ flags: [...flags, "--standalone-slots", "8", "--cache-bytes", "4Mi"] });
    const { port } = await start();
    const writers = [0, 1, 2, 3].map((i) => new ListWriter({ name: `c${i}`, port, hasShadows: i > 0 }));
    onTestFinished(() => writers.forEach((writer) => void writer.close()));
    const restartAndCheck = async (signal: "SIGKILL" | "SIGTERM") => {
      await cluster.end(signal);
      await Promise.all(writers.map((writer) => writer.stop()));
      await start();
      for (const writer of writers) expect([await writer.faults(port), [...writer.errorReplies]]).toEqual([[], []]);
    };
    for (let kill = 0; kill < KILLS; kill++) {
      for (const writer of writers) writer.start();
      await Promise.all(writers.map((writer) => writer.advanced(100)));
      await delay(clock, random.nextBelow(LONGEST_LIFE_MS));
      await restartAndCheck("SIGKILL");
    }
    await restartAndCheck("SIGTERM");
    expect(writers.reduce((sum, writer) => sum + writer.acknowledgedCount, 0)).toBeGreaterThan(1000);
  });
}

test.runIf(canMount())(
  `flushes in bulk survive every kill, also on a full disk (seed ${SEED})`,
  { timeout: hangLimitMs() },
  async () => {
    const random = new Prng(SEED);
    const node = new BulkNode(new ProcessCluster());
    const start = () => node.start({ flags: ["--fsync", "everysec"] });
    await start();
    for (let kill = 0; kill < KILLS; kill++) {
      await delay(clock, random.nextBelow(LONGEST_LIFE_MS));
      await node.kill({ fillsDisk: kill % 2 === 1 });
      await start();
    }
    expect(node.checkedCount).toBeGreaterThan(1000);
  },
);

test(`approximate counts: blind overwrites survive every kill (seed ${SEED})`, { timeout: hangLimitMs() }, async () => {
  const random = new Prng(SEED);
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  const flags = ["--key-count", "Approximate", "--standalone-slots", "4", "--cache-bytes", "4Mi"];
  const { port } = await cluster.startAlone({ flags });
  const overwriter = new Overwriter(port);
  for (let kill = 0; kill < budget(2); kill++) {
    const writing = overwriter.run();
    const blindBefore = overwriter.blindCount;
    await waitFor(() => overwriter.blindCount > blindBefore + 100, { what: "blind writes", timeoutMs: 60_000 });
    await delay(clock, random.nextBelow(LONGEST_LIFE_MS));
    await cluster.end("SIGKILL");
    await writing;
    await cluster.startAlone({ flags });
    expect(await overwriter.findFaults(5)).toEqual([]);
  }
  await waitFor(() => overwriter.hasExactCounts());
  expect(await overwriter.findFaults()).toEqual([]);
});
