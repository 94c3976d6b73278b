/** Runs one short case of `make test-long PART=migration`, so that CI notices if that long test breaks between nightly runs. */

import { expect, onTestFinished, test } from "vitest";
import { Application } from "../migration/application.ts";
import { FollowingImport } from "../migration/following-import.ts";
import { expectEqual, finishAndCompare, prepare } from "../migration/migration-steps.ts";
import { startSingleSource } from "../migration/sources.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { makeFolder } from "../support/temporary-folder.ts";

test("pika import --follow migrates a Redis under writes into a table, even if the import is killed and restarted", {
  timeout: 300_000,
}, async () => {
  const cluster = await LocalClusterProcess.create("c", 1);
  onTestFinished(() => cluster.remove());
  const spec = { nodes: { replicas: 1 }, manager: { replicas: 1 } };
  const manifest = cluster.writeManifest(cluster.manifestOf(spec, { orders: { slots: 2, replicas: 1 } }));
  const [redis, up] = await Promise.all([startSingleSource("redis-server"), cluster.up(manifest)]);
  expect(up).toMatchObject({ code: 0 });
  const table = await prepare(cluster, "orders", redis.place.databases);
  const application = new Application(redis.place, { pauseMs: 20 });
  onTestFinished(() => application.stop());
  await application.fill();
  application.start();
  const following = new FollowingImport([redis.url, cluster.urlOf("orders")], { folder: makeFolder() });
  onTestFinished(() => following.kill());
  await following.inSync();
  await following.restart();
  await following.inSync();
  await application.work();
  await application.stop();
  expectEqual(await finishAndCompare(following, redis.place, table));
});
