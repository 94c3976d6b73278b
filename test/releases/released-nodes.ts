/** Checks that the current version opens the data directories that standalone nodes of each release left behind. */

import { existsSync, watch } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { change, comparable, OpenedRelease } from "./opened-release.ts";
import { APPROXIMATE_FLAGS, readAlone } from "./release-set.ts";
import { releasePath } from "./releases.ts";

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

const SETS = ["alone-stopped", "alone-killed", "alone-approximate"];

export function describeReleasedNode(release: string): void {
  describe(`a standalone node of ${release}`, () => {
    let opened: OpenedRelease | undefined;
    afterEach(() => opened?.remove());

    test.each(SETS.filter((set) => existsSync(releasePath(release, `${set}.tar.br`))))(
      "%s: all data are there, take changes, and survive a restart",
      async (set) => {
        opened = new OpenedRelease(release, set);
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
      },
    );

    test("the data stay whole if the node is killed again and again while it opens them", async () => {
      opened = new OpenedRelease(release, "alone-killed");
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
  });
}
