/** Counts the keys in the target of a restore, and finds out whether it is empty. */

import {
  type Ask,
  isApproximate,
  parseTableCounts,
  readTableCounts,
  scanForDatabases,
  type TableCounts,
} from "../../operator/redis/approximate-counts.ts";
import { interrupted } from "../../operator/redis/link.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { type Lane, repliesOf } from "../../operator/redis/routed-server.ts";
import { unlessRefused } from "../../operator/redis/server.ts";
import { parseInfoFields } from "../../operator/redis/survey.ts";
import { JOURNAL_KEY } from "./journal.ts";

/**
 * Counts the target's keys in all databases.
 * The counts of an exact table are 0 if the node that answers cannot reach every slot's leader.
 */
export async function countKeys(lane: Lane): Promise<TableCounts> {
  const ask: Ask = (command) => lane.call(lane.target.entry, command);
  if (isApproximate(parseInfoFields(String(await unlessRefused(ask(["INFO", "server"]))))))
    return await readTableCounts(ask);
  return parseTableCounts(String(await ask(["INFO", "keyspace"])), true);
}

/**
 * Returns whether the target has a key other than the journal. If its counts are inexact, SCAN decides.
 * @param hasJournal whether the journal is known to exist.
 * @throws OperatingError `Interrupted` if the counts lack that journal, or if only exact counts could decide.
 */
export async function hasOtherKeys(lane: Lane, hasJournal: boolean): Promise<boolean> {
  const counts = await countKeys(lane);
  if (counts.isExact && hasJournal && counts.all === 0) throw interrupted("the target cannot count its keys");
  if (counts.isExact) return counts.all > Number(hasJournal);
  const askIn = async (database: number): Promise<Ask> => {
    return async (command) => repliesOf(await lane.send(lane.target.entry, [command], database))[0] as Reply;
  };
  const isIgnored = (database: number, key: Buffer) => hasJournal && database === 0 && JOURNAL_KEY.equals(key);
  const { found, unchecked } = await scanForDatabases(counts, askIn, isIgnored);
  if (found.length > 0 || unchecked.length === 0) return found.length > 0;
  throw interrupted(
    "not checked: whether the target is empty; its counts are not exact, and it refuses SELECT or SCAN",
  );
}
