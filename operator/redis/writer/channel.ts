/**
 * Defines `Channel`, through which imports and restores send their commands to the target server.
 * One kind of channel also uses WAIT to confirm that the writes have reached a follower.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Command } from "../command-socket.ts";
import type { Reply } from "../reply-parser.ts";
import { type Lane, REPLY_BYTES, type Result } from "../routed-server.ts";
import type { Server } from "../server.ts";

export interface Channel {
  /**
   * Whether `send` confirms with WAIT that its writes have reached a follower. The WAIT runs between `writes` and `reads`.
   * If false, a failover can lose the writes, so the caller must check for missing keys later.
   */
  readonly isConfirming: boolean;
  /**
   * Sends `writes` and then `reads` to the node that has `key`, and returns a result for each command.
   * A refused command has its error as its result. Any other failure rejects the promise.
   * A command that may have been executed is never sent again.
   */
  send(key: Buffer, writes: readonly Command[], reads?: readonly Command[]): Promise<Result[]>;
}

/**
 * A channel that works with any server, and does not confirm writes.
 * Concurrent writers share its connections, and commands follow MOVED and ASK.
 */
export function sharedChannel(target: Server): Channel {
  return {
    isConfirming: false,
    send(key, writes, reads = []) {
      const node = target.nodeOf(key);
      const sent = [...writes, ...reads].map((command) => target.callAt(node, command, REPLY_BYTES));
      // A fast path without Promise.allSettled, because an import sends only one command for most keys.
      if (sent.length === 1)
        return (sent[0] as Promise<Reply>).then(
          (reply) => [reply],
          (error) => [toRefusal(error)],
        );
      // Wait for all commands before rejecting, so that none is still in flight when the caller retries.
      return Promise.allSettled(sent).then((all) =>
        all.map((one) => ("value" in one ? one.value : toRefusal(one.reason))),
      );
    },
  };
}

/**
 * Returns a channel that confirms writes with WAIT. Use it only inside the callback of `lane.attempt`.
 * @param how.permit a check that this process may still write. It is awaited before each send.
 * @param how.mustSync whether each send also waits for the leader's disk.
 */
export function confirmingChannel(
  lane: Lane,
  database: number,
  { permit, mustSync }: { readonly permit: () => Promise<void>; readonly mustSync: boolean },
): Channel {
  return {
    isConfirming: true,
    async send(key, writes, reads = []) {
      await permit();
      return await lane.replicate(lane.target.leaderOf(key), { writes, reads, mustSync }, database);
    },
  };
}

/** Sends one command. Rejects if it is refused. */
export async function call(channel: Channel, command: readonly [string, Buffer, ...Command]): Promise<Reply> {
  const [result = null] = await channel.send(command[1], [command]);
  if (result instanceof OperatingError) throw result;
  return result;
}

function toRefusal(error: unknown): OperatingError {
  if (error instanceof OperatingError && error.code === "Refused") return error;
  throw error;
}
