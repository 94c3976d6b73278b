/**
 * Starts the current version on a release's stored standby. The standby must keep its data, catch up with the release's archive,
 * and accept writes after its promotion.
 */

import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { change, unorderedKeys } from "./opened-release.ts";
import { unpackSet } from "./release-set.ts";
import { levelOf, releasePath } from "./releases.ts";
import { linkSource, STANDBY_CLUSTER, standbyManifest } from "./sample-standby.ts";
import { readTable } from "./table-contents.ts";

async function check(release: string): Promise<void> {
  const cluster = await LocalClusterProcess.create(STANDBY_CLUSTER, 1);
  onTestFinished(() => cluster.remove());
  const left = unpackSet(releasePath(release, "standby.tar.br"), cluster.dataDir);
  const source = join(cluster.dataDir, "source");
  const { tables } = unpackSet(releasePath(release, "archive.tar.br"), source);
  const latest = tables["orders latest"] ?? [];
  expect(unorderedKeys(left.tables.default)).toEqual(unorderedKeys(tables["orders first"]));
  onTestFinished(await linkSource(source));
  expect(await cluster.up(cluster.write("standby.yaml", standbyManifest()))).toMatchObject({ code: 0 });

  const redis = cluster.client(0);
  const level = levelOf(release);
  const read = async () => unorderedKeys(await readTable(redis, level));
  await expect.poll(read, { timeout: 60_000, interval: 500 }).toEqual(unorderedKeys(latest));
  await expect(redis.set("k", "early")).rejects.toThrow(/^READONLY .*standby/);
  expect((await cluster.pika("promote", "default")).stdout).toContain("promoted and takes writes");
  await change(redis, latest, level);
}

export function describeReleasedStandby(release: string): void {
  const title = `a standby created by release ${release} catches up with its source's archive, and accepts writes after its promotion`;
  test(title, () => check(release), 180_000);
}
