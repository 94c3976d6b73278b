/** The data source of the CLUSTER commands: the topology, and the keys of the slots that this node leads. */

import { Argv } from "../../base/argv.ts";
import type { Calls } from "../../calls/calls.ts";
import { commandCall } from "../../calls/slot-call.ts";
import type { TableView } from "../../calls/tables.ts";
import { commandNamed } from "../../commands/registry.ts";
import { REDIS_SLOT_COUNT, redisSlotOf } from "../../meta/slot.ts";
import { headerNumber, isErrorReply, lineEnd } from "../../resp/reply-scan.ts";
import { refusal } from "../../scripts/limits.ts";
import type { ClusterView } from "../commands/session.ts";
import { findMaster, isDown } from "../sentinel/masters.ts";

const KEYS = commandNamed("keys");
const SCAN = commandNamed("scan");
const PAGE_KEYS = "1000";

/**
 * Creates the cluster view for one connection. `tableOf` returns the connection's current table.
 * @param listKeys Returns the reply of `KEYS *` for the whole table.
 * A script passes it to list the keys inside its own transaction.
 */
export function createClusterView(
  calls: Calls,
  tableOf: () => TableView,
  listKeys?: () => Promise<Buffer>,
): ClusterView {
  const { routes } = calls;
  return {
    self: routes.self,
    current: () => routes.topology,
    countRecords: (slot) => {
      const { id } = tableOf();
      return routes.isLocal(id, slot) ? calls.countRecords(id, slot) : undefined;
    },
    describeFollowing: () => calls.followerReads.describe(tableOf()),
    isDown: (node) => isDown(calls, node),
    findEntryNode: () => findMaster(calls, tableOf())?.node,
    keysInRedisSlot: (redisSlot, limit) => {
      const table = tableOf();
      const isWanted = (key: Buffer) => redisSlotOf(key, 0, key.length) === redisSlot;
      const select = (reply: Buffer) => readKeys(requireSuccess(reply), 0).filter(isWanted).slice(0, limit);
      if (table.ranges !== undefined) return listKeys?.().then(select) ?? scanFor(calls, table, { isWanted, limit });
      const slot = Math.floor((redisSlot * table.slots) / REDIS_SLOT_COUNT);
      if (routes.table?.find(table.id, slot).kind !== "local") return Promise.resolve([]);
      const listed = listKeys?.() ?? calls.ask(commandCall({ table, slot, protocol: 2 }, KEYS, Argv.of("KEYS", "*")));
      return listed.then(select);
    },
  };
}

/**
 * Returns up to `limit` keys that satisfy `isWanted`, by running SCAN over the whole table.
 * Range tables need this, because the keys of one Redis hash slot can be in any range.
 */
async function scanFor(
  calls: Calls,
  table: TableView,
  { isWanted, limit }: { readonly isWanted: (key: Buffer) => boolean; readonly limit: number },
): Promise<Buffer[]> {
  // SCAN may repeat keys.
  const found = new Map<string, Buffer>();
  let cursor = "0";
  do {
    const argv = Argv.of("SCAN", cursor, "COUNT", PAGE_KEYS);
    const reply = requireSuccess(await calls.ask(calls.split.callOf({ table, protocol: 2, command: SCAN, argv })));
    const cursorStart = lineEnd(reply, lineEnd(reply, 0));
    const keysStart = lineEnd(reply, cursorStart);
    cursor = reply.toString("latin1", cursorStart, keysStart - 2);
    for (const key of readKeys(reply, keysStart).filter(isWanted)) found.set(key.toString("latin1"), key);
  } while (cursor !== "0" && found.size < limit);
  return [...found.values()].slice(0, limit);
}

/**
 * Returns `reply` unless it is an error reply.
 * @throws a refusal with the text of that error, which is passed on to the client.
 */
function requireSuccess(reply: Buffer): Buffer {
  if (isErrorReply(reply)) throw refusal(reply.toString("latin1", 1, reply.length - 2));
  return reply;
}

/** The bulk strings of the array that begins at `arrayStart` of a reply. */
function readKeys(reply: Buffer, arrayStart: number): Buffer[] {
  const keys: Buffer[] = [];
  let at = lineEnd(reply, arrayStart);
  for (let left = headerNumber(reply, arrayStart); left > 0; left--) {
    const size = headerNumber(reply, at);
    const start = lineEnd(reply, at);
    keys.push(Buffer.from(reply.subarray(start, start + size)));
    at = start + size + 2;
  }
  return keys;
}
