/** The options that XADD and XTRIM share, and the trimming that they ask for. */

import type { Argv } from "../../base/argv.ts";
import type { StreamId } from "../../datatypes/stream/id.ts";
import { StreamReferences } from "../../datatypes/stream/references.ts";
import { NODE_ENTRIES, type Stream } from "../../datatypes/stream/stream.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { INVALID_ID, isSign, readStreamId } from "./stream-arguments.ts";
import { type DeletionPolicy, readPolicy } from "./stream-policy.ts";

const MAXLEN = optionWord("maxlen");
const MINID = optionWord("minid");
const LIMIT = optionWord("limit");
/** The maximum number of entries that approximate trimming (`~`) removes if no LIMIT is given. */
const DEFAULT_LIMIT = 100 * NODE_ENTRIES;

export class Trimming {
  policy: DeletionPolicy | undefined;
  #maxLength: number | undefined;
  #minId: StreamId | undefined;
  #isApproximate = false;
  /** The LIMIT option, where 0 means no limit. */
  #limit: number | undefined;
  readonly #knowsPolicies: boolean;

  /** @param level the log entry's feature level. */
  constructor(level: number) {
    this.#knowsPolicies = hasReplayRule(level, "trimPolicies");
  }

  get isAsked(): boolean {
    return this.#maxLength !== undefined || this.#minId !== undefined;
  }

  /** Parses the option at `index`. Returns the index after it, or an error text. Returns `index` if it is not a trimming option. */
  readOption(argv: Argv, index: number): number | string {
    if (this.#knowsPolicies && this.policy === undefined) {
      this.policy = readPolicy(argv, index);
      if (this.policy !== undefined) return index + 1;
    }
    if (index + 1 === argv.count) return index;
    if (isWord(argv, index, LIMIT)) {
      this.#limit = readClampedInteger(argv, index + 1);
      if (this.#limit === undefined) return ERRORS.notInteger;
      return this.#limit < 0 ? "ERR The LIMIT argument must be >= 0." : index + 2;
    }
    const isByLength = isWord(argv, index, MAXLEN);
    if (!isByLength && !isWord(argv, index, MINID)) return index;
    if (this.isAsked) return "ERR syntax error, MAXLEN and MINID options at the same time are not compatible";
    const mayHaveSign = index + 2 < argv.count;
    this.#isApproximate = mayHaveSign && isSign(argv, index + 1, "~");
    const at = this.#isApproximate || (mayHaveSign && isSign(argv, index + 1, "=")) ? index + 2 : index + 1;
    if (!isByLength) {
      this.#minId = readStreamId(argv, at);
      return this.#minId === undefined ? INVALID_ID : at + 1;
    }
    this.#maxLength = readClampedInteger(argv, at);
    if (this.#maxLength === undefined) return ERRORS.notInteger;
    return this.#maxLength < 0 ? "ERR The MAXLEN argument must be >= 0." : at + 1;
  }

  /** Returns an error text if the combination of options is invalid, and otherwise undefined. */
  check(isRequired: boolean): string | undefined {
    if (!this.isAsked && this.#limit) {
      return "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy";
    }
    if (!this.isAsked && isRequired) return "ERR syntax error, XTRIM must be called with a trimming strategy";
    if (this.#limit === undefined || this.#isApproximate) return undefined;
    return "ERR syntax error, LIMIT cannot be used without the special ~ option";
  }

  /** Trims the stream, and returns the number of removed entries. */
  apply(stream: Stream): number {
    const excess =
      this.#maxLength === undefined
        ? stream.entries.countBelow(this.#minId ?? 0n)
        : Math.max(0, stream.length - this.#maxLength);
    const limit = this.#isApproximate ? (this.#limit ?? DEFAULT_LIMIT) : 0;
    const count = limit === 0 ? excess : Math.min(excess, limit);
    if (count === 0 || (this.policy ?? "keepref") === "keepref") return stream.trim(count, this.#isApproximate);
    // As in Redis, trimming with DELREF or ACKED is exact, even with `~`. The only effect of `~` is that LIMIT applies.
    const references = new StreamReferences(stream);
    if (this.policy === "acked")
      return references.trimFree(count, this.#maxLength === undefined ? excess : stream.length);
    references.dropOldest(count);
    return stream.trim(count, false);
  }
}
