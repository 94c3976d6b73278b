/**
 * KEYS at one moment, on the leader of a `Together` table. The walk reads slot by slot while other commands run.
 * A KeySnapshot records the matching keys that come or go meanwhile, and those changes are then undone in the walk's reply.
 */

import type { Argv } from "../../base/argv.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { findBulks, KeyList, sortKeysReply } from "../../commands/keys/key-list.ts";
import { isListedBy, textOf } from "../../commands/keys/key-search.ts";
import { KeySnapshot } from "../../engine/transactions/key-snapshot.ts";
import { isErrorReply, lineEnd } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { errorReply } from "../replies/refusals.ts";
import type { TableView } from "../tables.ts";
import type { WalkCalls } from "./walk-calls.ts";

/** The most memory for the keys that change during one walk. A node whose limit for a reply is lower takes that. */
const MAX_CHANGED_BYTES = 64 * 1024 * 1024;
const TOO_MANY_CHANGES = errorReply("ERR too many keys came or went while KEYS ran: use SCAN, or a narrower pattern");
const REFUSED = Buffer.alloc(0);

/** Returns the reply that `read` would give for `slots` now. It is empty if the snapshot is lost, or a slot is not served here. */
export async function readKeysAtOneMoment(
  { local, memory }: CallWorld,
  { table, argv, slots, calls }: { table: TableView; argv: Argv; slots: readonly number[]; calls: WalkCalls },
  read: () => Promise<Buffer>,
): Promise<Buffer> {
  const executors = slots.flatMap((slot) => local.findServing(table.id, slot) ?? []);
  if (executors.length < slots.length) return REFUSED;
  const maxBytes = Math.min(MAX_CHANGED_BYTES, memory.maxReplyBytes);
  const snapshot = new KeySnapshot(argv.database, (key) => isListedBy(argv, key), maxBytes);
  const releases = executors.map((executor) => executor.cover(snapshot));
  const reply = await read().finally(() => {
    for (const release of releases) release();
  });
  if (isErrorReply(reply)) return reply;
  if (snapshot.isLost) return REFUSED;
  if (snapshot.leftBytes < 0) return TOO_MANY_CHANGES;
  return snapshot.changed.size === 0 ? reply : await calls.finish(undoChanges(snapshot));

  function* undoChanges({ changed }: KeySnapshot): Steps<Buffer> {
    const keys = new KeyList(memory);
    for (const key of findBulks(reply, lineEnd(reply, 0))) {
      const name = textOf(key);
      if (!changed.has(name)) keys.push(name);
      if (isPauseDue(name.length)) yield;
    }
    const unchangedCount = keys.count;
    for (const [name, hasExisted] of changed) {
      if (hasExisted) keys.push(name);
      if (isPauseDue(name.length)) yield;
    }
    const bytes = yield* keys.render();
    return table.hasOrderedKeys && keys.count > unchangedCount ? yield* sortKeysReply(memory, bytes) : bytes;
  }
}
