/**
 * Checks that nobody writes to the source during a plain import or an export, both of which read each key only once.
 * The check passes only if the source's counters rule out a write (docs/decisions/0068-imports.md#evidence-for-imports).
 */

import { type Check, checkNone, notMade, PASSED } from "../../node/meta/safety/verdict.ts";
import type { Server } from "../../operator/redis/server.ts";
import { countLastingKeys, type ServerFacts } from "../../operator/redis/survey.ts";
import { findWrites, readWriteCounters, type WriteCounters } from "./write-counters.ts";

export interface WatchScope {
  /** Whether all of the source's databases are copied. The counters do not say which database was written. */
  readonly isWhole: boolean;
  /** What the user should do if the source was written, or may have been. */
  readonly remedies: { readonly written: string; readonly unknown: string };
}

export class SourceWatch {
  /** The counters from before the first key was read. Undefined if an earlier run has not saved them. */
  first: WriteCounters | undefined;
  readonly #source: Server;
  readonly #facts: ServerFacts;
  #firstLastingCount: number | undefined;

  constructor(source: Server, facts: ServerFacts) {
    this.#source = source;
    this.#facts = facts;
  }

  /** Starts the watch, or starts it again and forgets the writes so far. */
  async begin(): Promise<void> {
    this.first = await readWriteCounters(this.#source, this.#facts);
  }

  /** Makes `conclude` also compare the number of keys without an expiry, which shows deletions that `begin` forgets. */
  async beginCounting(): Promise<void> {
    this.#firstLastingCount = await countLastingKeys(this.#source, this.#facts);
  }

  /** Call it after the last key was read. */
  async conclude({ isWhole, remedies }: WatchScope): Promise<Check> {
    const written = checkNone([`the changes that clients have made to the source meanwhile; ${remedies.written}`]);
    const unknown = (why: string, remedy: string) =>
      notMade(`whether the source was written meanwhile: ${why}; ${remedy}`);
    if (this.first === undefined) return unknown("the state file is from an older release", remedies.unknown);
    const lastingCount = this.#firstLastingCount;
    if (lastingCount !== undefined && lastingCount !== (await countLastingKeys(this.#source, this.#facts)))
      return written;
    const finding = findWrites(this.first, await readWriteCounters(this.#source, this.#facts));
    if (finding === false) return PASSED;
    if (finding !== true) return unknown(finding.doubt, remedies.unknown);
    // A Kvrocks can have namespaces that this login cannot list.
    if (isWhole && this.#facts.product !== "Kvrocks") return written;
    return unknown("it has taken writes, and does not say in which database or namespace", remedies.written);
  }
}
