/**
 * What the execution of a command asks of its flags, looked up once a command: flags are a list of words.
 */

import type { DataCommand } from "../commands/table/command.ts";

export interface CommandTraits {
  readonly isWrite: boolean;
  /** Draws from the entry's seed. */
  readonly isRandom: boolean;
  /** Refused while the disk or a quota is full. */
  readonly isLimited: boolean;
  /** Its lookups count as hits and misses of the keyspace, as in Redis: it reads, or it writes and answers what was there. */
  readonly countsLookups: boolean;
}

const ANSWERING_WRITES: ReadonlySet<string> = new Set(["getdel", "getex", "getset"]);
/** Asks about a key, and does not read it. */
const MEMORY_USAGE = "memory|usage";

export class CommandTraitsTable {
  readonly #known = new Map<DataCommand, CommandTraits>();
  #last: DataCommand | undefined;
  #lastTraits: CommandTraits = { isWrite: false, isRandom: false, isLimited: false, countsLookups: false };

  of(command: DataCommand): CommandTraits {
    if (command === this.#last) return this.#lastTraits;
    let traits = this.#known.get(command);
    if (traits === undefined) {
      const { flags } = command;
      traits = {
        isWrite: flags.includes("write"),
        isRandom: flags.includes("random") || command.program !== undefined,
        isLimited: flags.includes("denyoom"),
        countsLookups: flags.includes("readonly") ? command.name !== MEMORY_USAGE : ANSWERING_WRITES.has(command.name),
      };
      this.#known.set(command, traits);
    }
    this.#last = command;
    this.#lastTraits = traits;
    return traits;
  }
}
