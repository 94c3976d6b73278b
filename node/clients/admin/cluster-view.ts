/**
 * What CLUSTER sees: the topology, and the records of slots that this node leads.
 */

import { Argv } from "../../base/argv.ts";
import type { Calls } from "../../calls/calls.ts";
import { commandCall } from "../../calls/slot-call.ts";
import type { TableView } from "../../calls/tables.ts";
import { commandNamed } from "../../commands/registry.ts";
import { redisSlotOf } from "../../meta/slot.ts";
import { headerNumber, isErrorReply, lineEnd } from "../../resp/reply-scan.ts";
import type { ClusterView } from "../commands/session.ts";

const KEYS = commandNamed("keys");

/**
 * The view of a connection that sees `tableOf()`.
 * @param listKeys gives the reply of `KEYS *` for a slot, or for more than that. A script lists them in its own transaction.
 */
export function createClusterView(
  calls: Calls,
  tableOf: () => TableView,
  listKeys = (slot: number) =>
    calls.ask(commandCall({ table: tableOf(), slot, protocol: 2 }, KEYS, Argv.of("KEYS", "*"))),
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
    keysInRedisSlot: (redisSlot, limit) => {
      const table = tableOf();
      const slot = Math.floor((redisSlot * table.slots) / 16_384);
      if (routes.table?.find(table.id, slot).kind !== "local") return Promise.resolve([]);
      return listKeys(slot).then((reply) => {
        const keys = isErrorReply(reply) ? [] : readKeys(reply);
        return keys.filter((key) => redisSlotOf(key, 0, key.length) === redisSlot).slice(0, limit);
      });
    },
  };
}

/** The bulk strings of an array reply. */
function readKeys(reply: Buffer): Buffer[] {
  const keys: Buffer[] = [];
  let at = lineEnd(reply, 0);
  for (let left = headerNumber(reply, 0); left > 0; left--) {
    const size = headerNumber(reply, at);
    const start = lineEnd(reply, at);
    keys.push(Buffer.from(reply.subarray(start, start + size)));
    at = start + size + 2;
  }
  return keys;
}
