/**
 * Copies the expiries of hash fields in an import or an export. They are sent as absolute Unix times, as in a DUMP payload, so
 * the clocks of source and target must agree.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { MAX_COMMAND_EXPIRY_MS } from "../../../node/meta/field-expiry.ts";
import type { Command } from "../command-socket.ts";
import type { Reply } from "../reply-parser.ts";
import { errorReplyOf, itemsOf, type Server } from "../server.ts";
import { isAtLeast, type ServerFacts } from "../survey.ts";
import type { Elements } from "./values.ts";

const PROBE_NAME = Buffer.from("pika-import:probe");
const NO_EXPIRY = -1;
const NO_FIELD = -2;
/** Matches the error of a server that lacks field expiries. */
const UNSUPPORTED = /unknown command/i;
/** How far the target's clock may be ahead of this machine's. */
const CLOCK_MARGIN_MS = 10_000;
/** The longest time that copying a hash is assumed to take. Fields with a later expiry cannot expire during the copy. */
const LONGEST_COPY_MS = 24 * 60 * 60 * 1000;
const MAX_WITNESS_BYTES = 1024;
/** The size limit of an HPEXPIRETIME reply, per field. It leaves room for one integer and the reply parser's overhead. */
const REPLY_BYTES_A_FIELD = 1024;
const WITNESSES_A_CALL = 1000;

/**
 * Returns a hash's field-value pairs with the fields' expiries attached. `expiries` has one entry per pair.
 * A pair is left out if `isGone` returns true for its expiry.
 */
export function withExpiries(
  pairs: readonly Buffer[],
  expiries: readonly number[],
  isGone = (_timeMs: number): boolean => false,
): Elements {
  const kept = pairs.filter((_, index) => !isGone(expiries[index >>> 1] as number));
  const times = expiries.filter((timeMs) => !isGone(timeMs)).map((timeMs) => Math.max(0, timeMs));
  return times.some((timeMs) => timeMs !== 0) ? Object.assign(kept, { expiries: times }) : kept;
}

export function withoutExpired(piece: Elements, nowMs: number): Elements {
  return piece.expiries ? withExpiries(piece, piece.expiries, (timeMs) => timeMs !== 0 && timeMs <= nowMs) : piece;
}

/**
 * Reads the expiries of hash fields from the source.
 * This takes an extra command, HPEXPIRETIME, because HSCAN and HGETALL do not return them.
 */
export class FieldExpiryReader {
  readonly #source: Server;
  /**
   * Whether the source may support expiries on hash fields, and so has to be asked for them.
   * - Redis and Valkey: true from the version that introduced them.
   * - Kvrocks: true until it refuses HPEXPIRETIME.
   * - A Pika cluster: always true.
   */
  #mayHaveAny: boolean;
  readonly #isUncertain: boolean;
  #needsProbe: boolean;

  constructor(source: Server, facts: ServerFacts) {
    const { product } = facts;
    this.#source = source;
    this.#isUncertain = product === "Kvrocks";
    // Kvrocks may lack HPEXPIRETIME, so try the command with a dummy key and field first.
    // Its "unknown command" error echoes the arguments unescaped,
    // so a newline in a real field name would corrupt the reply stream.
    this.#needsProbe = product === "Kvrocks";
    this.#mayHaveAny =
      this.#isUncertain ||
      product === "Pika cluster" ||
      (product === "Valkey" ? isAtLeast(facts, 9) : product === "Redis" && isAtLeast(facts, 7, 4));
  }

  /**
   * Reads the expiry of each hash field in `pairs` from the source, and returns the pairs with their expiries.
   * A field that the source no longer has is left out, because it may have expired since `pairs` was read.
   */
  async addTo(key: Buffer, pairs: readonly Buffer[]): Promise<Elements> {
    if (!this.#mayHaveAny || pairs.length === 0) return pairs;
    const fields = pairs.filter((_, index) => index % 2 === 0);
    try {
      if (this.#needsProbe) await this.#source.call(askExpiries(PROBE_NAME, [PROBE_NAME]));
      this.#needsProbe = false;
      const reply = await this.#source.call(askExpiries(key, fields), REPLY_BYTES_A_FIELD * (fields.length + 1));
      return withExpiries(pairs, itemsOf(reply).map(Number), (timeMs) => timeMs === NO_FIELD);
    } catch (error) {
      if (!this.#isUncertain || !UNSUPPORTED.test(errorReplyOf(error))) throw error;
      // The source does not support field expiries, so stop asking for them.
      this.#mayHaveAny = false;
      return pairs;
    }
  }
}

/**
 * Handles the field expiries of a hash that is written in pieces. It builds the commands that set the expiries, and the checks
 * that verify them afterwards.
 */
export class FieldExpiryWriter {
  readonly #key: Buffer;
  readonly #nowMs: () => number;
  /**
   * Maps a Unix time in seconds to the number of fields that expire then.
   * Expiries more than `LONGEST_COPY_MS` ahead are left out.
   */
  readonly #countsBySecond = new Map<number, number>();
  /**
   * The hash fields that `listChecks` uses as a spot check that the expiries have reached the target.
   * There is one field per piece of the hash. It is the one whose expiry was sent last, which a failover would lose first.
   */
  readonly #witnesses: Buffer[] = [];

  constructor(key: Buffer, nowMs: () => number) {
    this.#key = key;
    this.#nowMs = nowMs;
  }

  /**
   * Returns the HPEXPIREAT commands that set the expiries of the hash fields in `piece`.
   * Send them after the command that writes those fields.
   */
  commandsFor(piece: Elements): Command[] {
    const nowMs = this.#nowMs();
    const timed = (piece.expiries ?? []).flatMap((timeMs, index) =>
      timeMs === 0 ? [] : [{ timeMs: Math.min(timeMs, MAX_COMMAND_EXPIRY_MS), field: piece[2 * index] as Buffer }],
    );
    timed.sort((one, other) => one.timeMs - other.timeMs);
    for (const { timeMs } of timed.filter(({ timeMs }) => timeMs < nowMs + LONGEST_COPY_MS)) {
      const second = Math.floor(Math.max(timeMs, nowMs) / 1000);
      this.#countsBySecond.set(second, (this.#countsBySecond.get(second) ?? 0) + 1);
    }
    const witness = timed.findLast(({ field }) => field.length <= MAX_WITNESS_BYTES);
    if (witness !== undefined) this.#witnesses.push(Buffer.from(witness.field));
    return [...Map.groupBy(timed, ({ timeMs }) => timeMs)].map(
      ([timeMs, group]): Command => ["HPEXPIREAT", this.#key, timeMs, "FIELDS", group.length, ...group.map(fieldOf)],
    );
  }

  /** An upper bound on the number of fields that have expired in the target so far. */
  countExpired(): number {
    const lastSecond = (this.#nowMs() + CLOCK_MARGIN_MS) / 1000;
    return this.#countsBySecond.entries().reduce((sum, [second, count]) => sum + (second <= lastSecond ? count : 0), 0);
  }

  /**
   * Yields commands that verify, for a sample of the hash's fields, that the target has their expiries.
   * A field and its expiry are written by separate commands, so a failover can keep the field and lose the expiry.
   */
  *listChecks(): Generator<{ readonly command: Command; readonly isRight: (reply: Reply) => boolean }> {
    for (let at = 0; at < this.#witnesses.length; at += WITNESSES_A_CALL) {
      const command = askExpiries(this.#key, this.#witnesses.slice(at, at + WITNESSES_A_CALL));
      yield { command, isRight: (reply) => !itemsOf(reply).includes(NO_EXPIRY) };
    }
  }
}

/**
 * Returns a clearer error if the target refused HPEXPIREAT because it does not support field expiries.
 * Otherwise returns `refusal`.
 */
export function explainRefusal(command: Command | undefined, refusal: unknown): unknown {
  if (command?.[0] !== "HPEXPIREAT" || !UNSUPPORTED.test(errorReplyOf(refusal))) return refusal;
  return new OperatingError("Refused", "its fields have expiries, which need Redis 7.4 or Valkey 9 in the target");
}

function askExpiries(key: Buffer, fields: readonly Buffer[]): Command {
  return ["HPEXPIRETIME", key, "FIELDS", fields.length, ...fields];
}

function fieldOf({ field }: { readonly field: Buffer }): Buffer {
  return field;
}
