/** Tests imports, exports and the routing of a restore for Range tables, in which hash tags have no effect. */

import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { firstKeysOf } from "../../../node/meta/tables/split-keys.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { RoutedServer } from "../../../operator/redis/routed-server.ts";
import { Server } from "../../../operator/redis/server.ts";
import { identify } from "../../../operator/redis/survey.ts";
import {
  importBetween,
  type Rewrite,
  readAll,
  startProxy,
  startRedis,
  startTable,
} from "../../support/backup/import-bench.ts";
import { fillSmall, numbered, readEverything } from "../../support/backup/rdb-data.ts";
import { exportFile, importFile } from "../../support/backup/rdb-files.ts";
import { Harness } from "../../support/nodes/server-harness.ts";
import { seedOr } from "../../support/random-budget.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const SEED = seedOr(1);
/**
 * These split keys make two narrow ranges. One holds only the key `g`.
 * The other holds only `n`, `n\0` and the keys that begin with `n\0\0`.
 */
const splitKeys = ["g", "g\0", "key 2", "n", "n\0\x01"];
const EDGE_KEYS = ["", "f\xff", "g", "g\0", "n", "n\0", "n\0\x01", "{n}\xff"];

/** Starts a Redis without DUMP, in which each key is a list that is long enough to be copied in pieces. */
async function startLists(keys: readonly string[]) {
  const source = await startRedis("--rename-command", "DUMP", "");
  await source.send(keys.map((key) => ["RPUSH", key, ...numbered(1100)]));
  return source;
}

/** Breaks the connection at the second piece of a list. */
function cutOnce(): Rewrite {
  let count = 0;
  return (command) => (command[0] === "RPUSH" && ++count === 2 ? "cut" : command);
}

test("an import copies large values at range boundaries, and builds them in place only if no work key fits in the range", async () => {
  const [source, target] = await Promise.all([startLists(EDGE_KEYS), startTable({ splitKeys })]);
  const grownInPlace = new Set<string | undefined>();
  const url = await startProxy(target, (command) => {
    if (command[0] === "RPUSH" && EDGE_KEYS.includes(command[1] as string)) grownInPlace.add(command[1]);
    return command;
  });
  const { result, text } = await importBetween(source.url, url);
  expect([result, [...grownInPlace]]).toEqual([true, ["g"]]);
  expect(text).toMatch(/^target: .*, 0 keys in 6 ranges$/m);
  expect(await readAll(target)).toEqual(await readAll(source));
});

test.each(["g", "n"])(
  "the next import into a Range table completes a half-copied value, and no import copies its work key (key %s)",
  async (key) => {
    const [source, target, back] = await Promise.all([startLists([key]), startTable({ splitKeys }), startRedis()]);
    const url = await startProxy(target, cutOnce());
    expect((await importBetween(source.url, url, { patienceSeconds: 0 })).result).toMatch(/^gave up/);
    expect(await target.ask("KEYS", "*pika-import:*")).toHaveLength(1);
    expect((await importBetween(target.url, back.url)).result).toBe(true);
    expect(await back.ask("KEYS", "*")).toEqual(key === "g" ? ["g"] : []);
    // Shrink the list, so that the next import tries RESTORE first.
    // That RESTORE finds the half-copied value if it was built under the real key.
    await source.ask("LTRIM", key, "0", "1");
    expect((await importBetween(source.url, target.url)).result).toBe(true);
    expect(await target.ask("LRANGE", key, "0", "-1")).toEqual(["0", "1"]);
    if (key === "g") expect(await target.ask("KEYS", "*")).toEqual(["g"]);
  },
);

test("an import copies large values into a Range table even if its user may not run PKCLUSTER", async () => {
  const [source, target] = await Promise.all([startLists(["a", "z"]), startTable({ splitKeys })]);
  const refused = ["EVAL", "return redis.error_reply('NOPERM no')", "0"];
  const url = await startProxy(target, (command) => (command[0] === "PKCLUSTER" ? refused : command));
  expect((await importBetween(source.url, url)).result).toBe(true);
  expect(await readAll(target)).toEqual(await readAll(source));
});

test(`an RDB export of a Range table can be imported into a table with different ranges (seed ${SEED})`, async () => {
  const [table, other] = await Promise.all([startTable({ splitKeys }), startTable({ splitKeys: ["key 1", "s"] })]);
  await fillSmall(table, SEED);
  const path = join(makeFolder(), "dump.rdb");
  expect((await exportFile(table.url, path)).text).toContain("wrote 40 keys and 1 function library");
  expect((await importFile(path, other.url)).result).toBe(true);
  expect(await readEverything(other)).toEqual(await readEverything(table));
});

test("in a Range table, a restore sends each key to its range's leader, and an import discovers all nodes", async () => {
  const cluster = new Harness({ nodeCount: 3, tables: [{ name: "default", slots: 4 }] });
  // Nodes 0, 1, 2 and 0 lead the four slots. The slot numbers are deliberately not in key order.
  const [first = "", g = "", n = "", t = ""] = firstKeysOf(["g", "n", "t"]);
  cluster.changeTable("default", { firstKeys: [t, first, n, g], orderedKeys: true });
  await cluster.start();
  onTestFinished(() => cluster.stop());
  const { topology, nodes } = cluster;
  const ports = nodes.map(({ port }) => port);
  const announced = [...topology.value.nodes.values()].map((node, i) => ({ ...node, announcePort: ports[i] ?? 0 }));
  topology.replace({ nodes: new Map(announced.map((node) => [node.id, node])) });
  const address = readAddress("target", { url: `redis://127.0.0.1:${ports[0]}` });
  const [target, server] = [new RoutedServer(address, new SystemClock()), new Server(address, new SystemClock())];
  for (const end of [target, server]) onTestFinished(() => end.close(new Error("the test is over")));

  await target.survey(target.openLane());
  const leaders = ["", "f{n}", "g", "n", "s\xff", "t"].map((key) => target.leaderOf(Buffer.from(key, "latin1")));
  expect(leaders.map(({ port }) => ports.indexOf(port))).toEqual([1, 1, 0, 2, 2, 0]);
  expect(target.noWaitUntilMs).toBe(0);
  await identify(server);
  expect(server.otherNodes.map(({ port }) => ports.indexOf(port)).sort()).toEqual([0, 1, 2]);
});
