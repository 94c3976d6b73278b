/** Checks that the current version opens the data directories that standalone nodes of each release left behind. */

import { watch } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { change, comparable, OpenedRelease } from "./opened-release.ts";
import { APPROXIMATE_FLAGS, readAlone } from "./release-set.ts";

/**
 * Starts the node, and kills it when its files change for the `change`th time. Returns whether it finished starting before that.
 */
async function servesBefore(change: number, { directory, cluster }: OpenedRelease): Promise<boolean> {
  let changes = 0;
  const watcher = watch(join(directory, "alone"), { recursive: true }, () => {
    if (++changes === change) void cluster.end("SIGKILL");
  });
  try {
    await cluster.startAlone();
    return changes < change;
  } catch (error) {
    if (changes < change) throw error;
    return false;
  } finally {
    watcher.close();
  }
}

export function testReleasedNode(release: string, set: "alone-stopped" | "alone-killed" | "alone-approximate"): void {
  test(`${set} of ${release}: all data are there, take changes, and survive a restart`, async () => {
    const opened = new OpenedRelease(release, set);
    onTestFinished(() => opened.remove());
    const { cluster, contents, level } = opened;
    const read = () => cluster.atAlone((redis) => readAlone(redis, level));
    const flags = set === "alone-approximate" ? APPROXIMATE_FLAGS : [];
    await cluster.startAlone({ flags });
    const info = await cluster.atAlone((redis) => redis.info("persistence"));
    if (set !== "alone-stopped") expect(info).toMatch(/^binlog_recovered_entries:[1-9]/m);
    expect(comparable(await read())).toEqual(comparable(contents));
    await cluster.atAlone((redis) => change(redis, contents.tables.default ?? [], level));
    const changed = await read();
    await cluster.end("SIGTERM");
    await cluster.startAlone({ flags });
    expect(await read()).toEqual(changed);
  });
}

export function testKillsWhileOpening(release: string): void {
  test(`the data of ${release} stay whole if the node is killed again and again while it opens them`, async () => {
    const opened = new OpenedRelease(release, "alone-killed");
    onTestFinished(() => opened.remove());
    let deaths = 0;
    for (let change = 1; !(await servesBefore(change, opened)); change *= 2) {
      await opened.cluster.end("SIGKILL");
      deaths++;
    }
    expect(deaths).toBeGreaterThan(0);
    const { cluster, contents, level } = opened;
    const found = await cluster.atAlone((redis) => readAlone(redis, level));
    expect(comparable(found)).toEqual(comparable(contents));
  });
}
