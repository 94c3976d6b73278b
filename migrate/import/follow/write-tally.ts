/**
 * Rules out other writers of the target of `pika import --follow`, by counting the import's own acknowledged writes.
 * If the target has counted exactly as many, nobody else has written. Any other result is a doubt, and never a proof.
 *
 * Invariant: the target's counters are read only while none of the import's writes is in flight.
 */

import { assert } from "../../../node/base/assert.ts";
import type { CommandObserver } from "../../../operator/redis/address.ts";
import type { Command } from "../../../operator/redis/command-socket.ts";
import { ErrorReply, type Reply } from "../../../operator/redis/reply-parser.ts";
import { countWrites, type WriteCounters } from "../write-counters.ts";

/** The import's write commands that change nothing if they answer 0 or null. A table then logs nothing. */
const CONDITIONAL_WRITES = new Set(
  "SET DEL SADD PERSIST EXPIRE PEXPIRE PEXPIREAT RENAMENX XACK XDEL XTRIM XGROUP XREADGROUP".split(" "),
);
/** All write commands of the import, except FUNCTION. A command that is missing here causes a doubt. */
const WRITES = CONDITIONAL_WRITES.union(
  new Set(
    "RESTORE SETEX APPEND RPUSH HSET HMSET HPEXPIREAT ZADD RENAME XADD XCLAIM XSETID JSON.SET BF.LOADCHUNK".split(" "),
  ),
);

interface Reading {
  readonly counters: WriteCounters;
  /** The import's successful write commands so far. Redis counts these. */
  readonly callCount: number;
  /** Those of them that have changed something. A table counts these. */
  readonly changeCount: number;
}

export class WriteTally implements CommandObserver {
  gate: Promise<unknown> = Promise.resolve();
  #callCount = 0;
  #changeCount = 0;
  #inFlightCount = 0;
  #onIdle: (() => void) | undefined;
  #first: Reading | undefined;

  noteAdmitted(commands: readonly Command[]): void {
    for (const [name] of commands) if (WRITES.has(name as string)) this.#inFlightCount++;
  }

  noteEnded(commands: readonly Command[], replies: readonly (Reply | undefined)[]): void {
    for (const [index, [name]] of commands.entries()) {
      if (!WRITES.has(name as string)) continue;
      this.#inFlightCount--;
      const reply = replies[index];
      if (reply === undefined || reply instanceof ErrorReply) continue;
      this.#callCount++;
      if (!CONDITIONAL_WRITES.has(name as string) || (reply !== 0 && reply !== null)) this.#changeCount++;
    }
    assert(this.#inFlightCount >= 0, "only admitted commands end");
    if (this.#inFlightCount === 0) this.#onIdle?.();
  }

  /**
   * Starts counting, or starts again and forgets the writes so far.
   * @param read reads the target's counters, through connections that this tally does not observe.
   */
  async begin(read: () => Promise<WriteCounters>): Promise<void> {
    this.#first = await this.#readPaused(read);
  }

  /** Returns why other clients may have written to the target since `begin`, or undefined if none has. */
  async findDoubt(read: () => Promise<WriteCounters>): Promise<string | undefined> {
    const first = this.#first;
    assert(first !== undefined, "the tally has begun");
    const now = await this.#readPaused(read);
    const count = countWrites(first.counters, now.counters);
    if (typeof count !== "number") return `other writers of the target cannot be ruled out (${count.doubt})`;
    const ownCount = now.counters.logs ? now.changeCount - first.changeCount : now.callCount - first.callCount;
    return count === ownCount ? undefined : "the target has counted other writes than the import's";
  }

  /** Holds back the import's new commands, waits for its writes in flight, and then reads the counters. */
  #readPaused(read: () => Promise<WriteCounters>): Promise<Reading> {
    // The commands that already wait for the previous gate are admitted before this callback runs.
    const reading = this.gate.then(async () => {
      if (this.#inFlightCount > 0) {
        await new Promise<void>((resolve) => {
          this.#onIdle = resolve;
        });
      }
      return { counters: await read(), callCount: this.#callCount, changeCount: this.#changeCount };
    });
    this.gate = Promise.allSettled([reading]);
    return reading;
  }
}
