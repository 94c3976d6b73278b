/**
 * Times backup, restore, export and import through the command line, once each, including the start of the programs.
 * redis-server's SAVE is the rival of a backup and an export. Its start from that RDB file is the rival of the other two.
 */

import { join } from "node:path";
import { assert } from "../../../node/base/assert.ts";
import { type CommandResult, run, succeed } from "../../support/processes/program.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { BenchCluster } from "../harness/bench-cluster.ts";
import { REDIS, ServerProcess } from "../harness/server-process.ts";
import { untilIdle } from "../harness/stall-probe.ts";
import { mixedData } from "./cases.ts";
import { askAt, type Comparison, type Cost, costOf, threadsCpuMsOf } from "./sides.ts";

/** The table that restores and imports fill. The cluster must have it. */
export const COPY_TABLE = "copy";
const KEY_COUNTS = [1000, 60_000];
const LOGIN = `AUTH ${COPY_TABLE} any`;

type Compared = Omit<Comparison, "family" | "rival">;

export async function* compareCopies(cluster: BenchCluster): AsyncGenerator<Compared> {
  for (const keyCount of KEY_COUNTS) {
    const redis = await ServerProcess.start({
      ...REDIS,
      args: (port, directory) => [...REDIS.args(port, directory), "--appendonly", "no"],
    });
    try {
      yield* await compareAtSize(cluster, redis, keyCount);
    } finally {
      await redis.remove();
    }
  }
}

async function compareAtSize(cluster: BenchCluster, redis: ServerProcess, keyCount: number): Promise<Compared[]> {
  const { port } = (await cluster.roles()).leader;
  const data = ["FLUSHALL", ...mixedData(keyCount), "DBSIZE"];
  const size = await askAt(redis.port, data);
  await askAt(port, data);
  const save = await costOf([redis.pid], () => askAt(redis.port, ["SAVE"]));
  await redis.kill("SIGKILL");
  const load = { wallMs: await redis.startAgain(), cpuMs: threadsCpuMsOf([redis.pid]) };

  const pids = cluster.nodes.map(({ pid }) => pid);
  const time = async (command: () => Promise<CommandResult>): Promise<Cost> => {
    await untilIdle(cluster.nodes);
    return await costOf(pids, async () => await succeed(command()));
  };
  const timeFill = async (command: () => Promise<CommandResult>): Promise<Cost> => {
    const cost = await time(command);
    assert((await askAt(port, [LOGIN, "DBSIZE"])) === size, "a copy has all keys");
    await askAt(port, [LOGIN, "FLUSHALL"]);
    return cost;
  };
  const row = (what: string, theirs: Cost, ours: Cost): Compared => {
    const title = `${what} of ${keyCount.toLocaleString("en")} keys`;
    return { title, theirs: [theirs], leader: [ours], forwarded: [] };
  };

  const [source, target] = [`redis://127.0.0.1:${port}`, `redis://${COPY_TABLE}:any@127.0.0.1:${port}`];
  const path = (name: string) => join(redis.directory, name);
  const pika = (...args: readonly string[]) => run(cluster.program, args);
  const exported = await time(() => pika("export", source, path("export.rdb")));
  const imported = await timeFill(() => pika("import", path("dump.rdb"), target, "--state-file", path("state.json")));
  const archived = await cluster.withBackup(async (local) => {
    const backup = await costOf(pids, async () => {
      await waitFor(async () => (await local.ask()).backup?.tables.length, { timeoutMs: 60_000, what: "the archiver" });
      await succeed(local.pika("backup", "create", `keys-${keyCount}`, "--wait"));
    });
    const archiverMs = threadsCpuMsOf([local.pidOf("archiver") ?? Number.NaN]);
    const restore = await timeFill(() =>
      local.pika("restore", target, "--table", "default", "--backup", `keys-${keyCount}`),
    );
    return [row("backup", save, { ...backup, cpuMs: backup.cpuMs + archiverMs }), row("restore", load, restore)];
  });
  return [row("export", save, exported), row("import", load, imported), ...archived];
}
