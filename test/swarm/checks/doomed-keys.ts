/** Deletes and overwrites keys right after a named backup is requested. A restore of that backup must have their old values. */

import { randomUUID } from "node:crypto";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import type { Words } from "../../support/clients/resp-client.ts";
import { logIn } from "../clients/connection-kinds.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { BACKUP_NAME, KEY_LETTERS } from "../plan/fields.ts";
import type { TableSettings } from "../plan/setup.ts";
import type { SeedVerdict } from "./verdict.ts";

const KEYS = [...KEY_LETTERS].flatMap((letter) => [`${letter}:doomed-0`, `${letter}:doomed-1`]);
const VALUE = "before";

/** Runs one command for each key, and follows MOVED. */
function callEach(table: TableSettings, commandOf: (key: string) => Words): Promise<Decoded[]> {
  const call = async (command: Words, port: number, mayMove: boolean): Promise<Decoded> => {
    const connection = await logIn(port, { table, database: 0, kinds: [] });
    try {
      return await connection.ask(...command);
    } catch (error) {
      const moved = /^MOVED \d+ .*:(\d+)$/.exec((error as Error).message)?.[1];
      if (moved === undefined || !mayMove) throw error;
      return await call(command, Number(moved), false);
    } finally {
      connection.close();
    }
  };
  return Array.fromAsync(KEYS, (key) => call(commandOf(key), clientPortOf(0), true));
}

/**
 * Writes the keys and requests a named backup. Deletes or overwrites the keys as soon as the manager has recorded the backup's
 * restore point. Resolves when the backup is ready.
 */
export async function backUpAndDestroy(
  cluster: SwarmCluster,
  table: TableSettings,
  verdict: SeedVerdict,
): Promise<void> {
  const write = (commandOf: (key: string) => Words) =>
    verdict.demand("archive", () => callEach(table, commandOf).then(() => []));
  const request = { id: randomUUID(), name: BACKUP_NAME, tables: [table.name] };
  const awaitBackup = (needsReady: boolean) =>
    verdict.demand("archive", async () => {
      const { state, recordedMs, problem } = await cluster.manager.createBackup(request);
      const isReached = state === "ready" || (!needsReady && recordedMs !== undefined);
      return isReached ? [] : [`the backup is ${state}: ${problem?.message}`];
    });
  await write((key) => ["SET", key, VALUE]);
  await awaitBackup(false);
  await write((key) => (key.endsWith("0") ? ["DEL", key] : ["SET", key, "after"]));
  await awaitBackup(true);
}

export async function compareDoomedKeys(restored: TableSettings, verdict: SeedVerdict): Promise<void> {
  await verdict.demand("restore", async () => {
    const values = await callEach(restored, (key) => ["GET", key]);
    const wrong = KEYS.flatMap((key, at) => (values[at] === VALUE ? [] : `${key} was restored as ${values[at]}`));
    verdict.fail("restore", ...wrong);
    return [];
  });
}
