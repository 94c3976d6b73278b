/**
 * A partial restore into a table that clients are using. While the restore writes, a node is killed, and a client changes some of
 * the restored keys as they appear.
 */

import type { RespClient, Words } from "../../support/clients/resp-client.ts";
import type { CommandResult } from "../../support/processes/program.ts";
import { whenNodeFails } from "../checks/promises.ts";
import { checkRestoredKeys, type KeyFate } from "../checks/restored-keys.ts";
import { logIn, urlOf } from "../clients/connection-kinds.ts";
import { clientPortOf, numberOf } from "../cluster/ports.ts";
import { type TableSettings, tableSettings, valueAt } from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";
import { kill } from "./process-faults.ts";

const KEY_COUNT = 2000;
/**
 * In each group of this many keys, one already exists with another value when the restore starts. A client deletes a second key,
 * and overwrites a third, as soon as they are restored.
 */
const PERIOD = 50;
const LARGE = { key: "back:large", length: 300, element: "x".repeat(4000) };
const KEYS = Array.from({ length: KEY_COUNT }, (_, index) => `back:${index}`);
const WAIT_MS = 5000;

interface Run {
  readonly restoring: Promise<CommandResult>;
  readonly racing: Promise<void>;
  readonly fates: Map<string, KeyFate>;
}

const runs = new WeakMap<Scene, Run>();

function tableOf({ cluster, step }: Scene): TableSettings {
  return tableSettings(cluster.setup, step.table);
}

/** Runs `work` on a new connection to a node other than the victim. */
async function withConnection<Result>(
  scene: Scene,
  work: (connection: RespClient) => Promise<Result>,
): Promise<Result> {
  const port = clientPortOf(numberOf(scene.others[0] ?? ""));
  const connection = await logIn(port, { table: tableOf(scene), database: 0, kinds: [] });
  return await work(connection).finally(() => connection.close());
}

/** Runs the commands and then WAIT. Returns the first reply, and whether the writes are sure to survive the victim's death. */
async function write(scene: Scene, connection: RespClient, commands: readonly Words[]) {
  const followerCount = Math.min(1, tableOf(scene).replicas - 1);
  const replies = await connection.askAll([...commands, ["WAIT", followerCount, WAIT_MS]]);
  return { reply: replies[0], isSafe: Number(replies.at(-1)) >= followerCount };
}

/** Deletes or overwrites each selected key as soon as the restore has written it. Stops when the restore ends. */
async function race(scene: Scene, fates: Map<string, KeyFate>, isOver: () => boolean): Promise<void> {
  const open = new Map(
    KEYS.flatMap((key, index) => ([1, 2].includes(index % PERIOD) ? [[key, index % PERIOD === 1]] : [])),
  );
  await withConnection(scene, async (connection) => {
    while (!isOver() && open.size > 0) {
      for (const [key, isDeleted] of open) {
        if ((await connection.ask("EXISTS", key).catch(() => 0)) === 0) continue;
        open.delete(key);
        const command = isDeleted ? ["DEL", key] : ["SET", key, "client", "XX"];
        const done = await write(scene, connection, [command]).catch(() => undefined);
        const value = isDeleted ? null : "client";
        fates.set(key, done?.isSafe && done.reply ? [value] : [value, "archived"]);
      }
      await scene.wait(5);
    }
  });
}

export const RESTORE_FAULTS = {
  "partial-restore": {
    isPossible(setup, table) {
      const { name, isRedirecting } = tableSettings(setup, table);
      const archived = valueAt(setup.cluster, "backup.tables") as string[] | undefined;
      return setup.cluster.backup !== undefined && (archived?.includes(name) ?? true) && !isRedirecting;
    },
    promise: whenNodeFails,
    async begin(scene) {
      const { cluster, step, victim, fail } = scene;
      const { name } = tableOf(scene);
      const backup = `keys-${step.seed}`;
      const isLive = (index: number) => index % PERIOD === 0;
      const prepare = (commands: readonly Words[]) =>
        withConnection(scene, async (connection) => {
          if (!(await write(scene, connection, commands)).isSafe) fail("replication", "WAIT finds no follower");
        });
      const elements = Array.from({ length: LARGE.length }, () => LARGE.element);
      await prepare([...KEYS.map((key) => ["SET", key, "archived"]), ["RPUSH", LARGE.key, ...elements]]);
      const created = await cluster.pika("backup", "create", backup, "--table", name, "--wait");
      if (created.code !== 0)
        return fail("archive", `pika backup create exits with ${created.code}: ${created.stderr}`);
      await prepare([
        ...KEYS.map((key, index) => (isLive(index) ? ["SET", key, "live"] : ["DEL", key])),
        ["DEL", LARGE.key],
      ]);
      const fates = new Map<string, KeyFate>(KEYS.map((key, index) => [key, [isLive(index) ? "live" : "archived"]]));
      const url = urlOf(tableOf(scene), clientPortOf(numberOf(victim)));
      let isOver = false;
      const restoring = cluster
        .pika("restore", "--table", name, "--backup", backup, "--match", "back:*", url)
        .finally(() => {
          isOver = true;
        });
      const racing = race(scene, fates, () => isOver).catch((error: unknown) => fail("test", `${error}`));
      runs.set(scene, { restoring, racing, fates });
      await scene.expect("partial restore", () =>
        isOver || fates.values().some((fate) => fate.includes(null)) ? [] : ["no key has appeared"],
      );
      await kill(scene, victim);
    },
    async end(scene) {
      const run = runs.get(scene);
      if (run === undefined) return;
      const [{ code, stdout, stderr }] = await Promise.all([run.restoring, run.racing]);
      scene.note(`pika restore: ${stdout.match(/^(restored|kept) [\d,]+|^.*trying again/gm)?.join("; ")}`);
      if (code !== 0) return scene.fail("partial restore", `pika restore exits with ${code}: ${stdout}${stderr}`);
      await scene.expect("partial restore", () =>
        withConnection(scene, async (connection) => {
          const values = (await connection.askAll(KEYS.map((key) => ["GET", key]))) as (string | null)[];
          const workKeys = (await connection.ask("KEYS", "*pika-import:*")) as string[];
          const problems = checkRestoredKeys({
            fates: run.fates,
            values: new Map(KEYS.map((key, index) => [key, values[index] ?? null])),
            isLargeWhole: (await connection.ask("LLEN", LARGE.key)) === LARGE.length,
            workKeyTtls: (await connection.askAll(workKeys.map((key) => ["TTL", key]))) as number[],
            output: stdout,
          });
          if (problems.length === 0) await connection.ask("DEL", ...KEYS, LARGE.key);
          return problems;
        }),
      );
    },
  },
} as const satisfies Record<string, Fault>;
