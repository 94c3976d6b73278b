/** Reads a whole sequence on a connection of its own. */

import { clientPortOf } from "../cluster/ports.ts";
import type { Sequence } from "../plan/plan.ts";
import type { TableSettings } from "../plan/setup.ts";
import { WrongReply } from "./connection.ts";
import { logIn } from "./connection-kinds.ts";
import { WORKLOADS } from "./workloads.ts";

/** @returns the numbers, or how the replies contradict each other. @throws Error for a failure that may pass. */
export async function readSequence(
  sequence: Sequence,
  table: TableSettings,
  port = clientPortOf(0),
): Promise<number[] | string> {
  const connection = await logIn(port, { table, database: sequence.database, kinds: [] });
  try {
    return await WORKLOADS[sequence.workload].readAll(connection, sequence);
  } catch (error) {
    if (error instanceof WrongReply) return error.message;
    const moved = /^MOVED \d+ .*:(\d+)$/.exec((error as Error).message)?.[1];
    if (moved === undefined || port !== clientPortOf(0)) throw error;
    return await readSequence(sequence, table, Number(moved));
  } finally {
    connection.close();
  }
}
