/** Reads the full contents of sequences, using a new connection for each sequence. */

import { WrongReply } from "../../support/clients/resp-client.ts";
import type { Contents } from "../checks/episode.ts";
import { type SeedVerdict, Stuck } from "../checks/verdict.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { Sequence } from "../plan/plan.ts";
import { type Setup, type TableSettings, tableSettings } from "../plan/setup.ts";
import { logIn } from "./connection-kinds.ts";
import { WORKLOADS } from "./workloads.ts";

/** @throws Stuck if a sequence cannot be read, or if its keys contradict each other. */
export async function readSequences(
  sequences: readonly Sequence[],
  setup: Setup,
  verdict: SeedVerdict,
): Promise<Contents> {
  const contents = new Map<string, readonly number[]>();
  for (const sequence of sequences) {
    await verdict.demand(`read of ${sequence.key}`, async () => {
      const numbers = await readSequence(sequence, tableSettings(setup, sequence.table));
      if (typeof numbers === "string") verdict.fail("wrong reply", `${sequence.key}: ${numbers}`);
      else contents.set(sequence.key, numbers);
      return [];
    });
    if (!contents.has(sequence.key)) throw new Stuck();
  }
  return contents;
}

/**
 * Returns the sequence's numbers, or a message if the replies contradict each other.
 * @throws Error for a failure that may be temporary.
 */
async function readSequence(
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
