/** Prefetches the keys of pipelined commands while an earlier command waits for the disk. */

import type { FollowerReads } from "../../calls/follower-reads.ts";
import { READ_AHEAD_KEYS, type ReadAhead } from "../../calls/scheduling/read-ahead.ts";
import type { CommandRegistry } from "../../commands/registry.ts";
import { Decoder } from "../../resp/decoder.ts";
import type { Session } from "../commands/session.ts";
import type { ClientSession } from "../state/session.ts";

/** How much input is scanned ahead, and thus decoded twice. It also bounds the bytes that a pipeline of SETs prefetches. */
const PEEK_BYTES = 64 * 1024;

const PROBED_COMMANDS = 3;

export interface PeekDeps {
  readonly registry: CommandRegistry<Session>;
  readonly readAhead: ReadAhead;
  readonly followerReads: Pick<FollowerReads, "isFresh">;
}

/**
 * Starts to prefetch the keys of the next commands. Returns how many commands can run before it needs to be called again.
 * Protocol errors are left to the connection's own decoder.
 */
export function peekPipeline(
  source: Decoder,
  session: ClientSession,
  { registry, readAhead, followerReads }: PeekDeps,
): number {
  const { table, database, isAuthenticated, user } = session.access;
  if (!isAuthenticated) return READ_AHEAD_KEYS;
  const isFresh = user?.readsLocally ? (slot: number) => followerReads.isFresh(table, slot) : undefined;
  const decoder = new Decoder(session.limits);
  decoder.feed(source.undecoded(PEEK_BYTES));
  let count = 0;
  for (
    let leftCount = READ_AHEAD_KEYS;
    leftCount > 0 && count < READ_AHEAD_KEYS && decoder.next() === "command";
    count++
  ) {
    const { argv } = decoder;
    const command = registry.resolve(argv);
    argv.database = database;
    if (typeof command !== "string" && command.scope === "data")
      leftCount -= readAhead.start(
        table,
        { command, argv, isFollowerRead: command.isWrite ? undefined : isFresh },
        leftCount,
      );
    // Stop early if the first commands needed no prefetch. The keys are then cached or the disk is fast, so looking further ahead
    // would cost more than it saves.
    if (count === PROBED_COMMANDS && leftCount === READ_AHEAD_KEYS) return READ_AHEAD_KEYS;
  }
  return count;
}
