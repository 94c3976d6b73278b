/**
 * Defines the errands. An errand is one heavy write that is in flight when a step's fault begins. Afterwards the write must have
 * been applied exactly once or not at all. Errands use a separate numbered database.
 */

import { createHash } from "node:crypto";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import type { RespClient, Words } from "../../support/clients/resp-client.ts";
import { KEY_LETTERS } from "../plan/fields.ts";
import { type Place, transact, twinOf } from "./workload.ts";

export interface ErrandPlace extends Place {
  /** The size of the large value that the errand writes. */
  readonly sizeBytes: number;
  /** Whether the table has approximate key counts, so that DBSIZE may be too high. */
  readonly isApproximate?: true;
}

export interface Errand {
  /** Returns the commands that create the initial data. They are executed and replicated before the fault. */
  prepare(place: ErrandPlace): Words[];
  command(place: ErrandPlace): Words;
  /**
   * Reads the data and returns `before` or `after`, depending on whether the command was applied. Returns `partial` if a command
   * that runs slot by slot was applied to only some slots. Any other string describes corrupt data.
   */
  inspect(connection: RespClient, place: ErrandPlace): Promise<string>;
}

/** Bytes that do not compress. */
const noiseOf = ({ sizeBytes }: ErrandPlace) =>
  createHash("shake128", { outputLength: sizeBytes }).update("noise").digest();
const isNoise = (reply: Decoded | undefined, place: ErrandPlace) => reply === noiseOf(place).toString("latin1");

const largeValue: Errand = {
  prepare: ({ key }) => [["SET", key, "old"]],
  command: (place) => ["SET", place.key, noiseOf(place)],
  async inspect(connection, place) {
    const value = await connection.ask("GET", place.key);
    if (value === "old") return "before";
    return isNoise(value, place) ? "after" : `a value of ${`${value ?? ""}`.length} bytes that nobody wrote`;
  },
};

/** Renames a large list. If `spansSlots` is set, the new key is in another slot, so the list is moved in several pieces. */
const largeRename: Errand = {
  prepare: (place) => [["RPUSH", place.key, "first", noiseOf(place), "last"]],
  command: (place) => ["RENAME", place.key, twinOf(place)],
  async inspect(connection, place) {
    const reads = [place.key, twinOf(place)].map((key) => ["LRANGE", key, 0, -1]);
    const [source = [], target = []] = (await transact(connection, ...reads)) as string[][];
    const all = [...source, ...target];
    const isWhole = all.length === 3 && all[0] === "first" && isNoise(all[1], place) && all[2] === "last";
    if (isWhole && source.length * target.length === 0) return source.length > 0 ? "before" : "after";
    return `lists of ${source.length} and ${target.length} elements, which are not the one that was written`;
  },
};

export const MEMBER_COUNT = 10_000;

/** The destination of ZUNIONSTORE is also one of its sources, so each execution adds 1 to every score. */
const longUnion: Errand = {
  prepare(place) {
    const members = Array.from({ length: MEMBER_COUNT }, (_, index) => `member-${index}`);
    return [
      ["SADD", twinOf(place), ...members],
      ["ZUNIONSTORE", place.key, 1, twinOf(place)],
    ];
  },
  command: (place) => ["ZUNIONSTORE", place.key, 2, place.key, twinOf(place)],
  async inspect(connection, { key }) {
    const [count, ones, twos] = await transact(
      connection,
      ["ZCARD", key],
      ["ZCOUNT", key, 1, 1],
      ["ZCOUNT", key, 2, 2],
    );
    if (count === MEMBER_COUNT && (ones === count || twos === count)) return ones === count ? "before" : "after";
    return `${count} members, of which ${ones} have the old score and ${twos} the new one`;
  },
};

export const WIDE_KEY_COUNT = 2000;

const wideKeysOf = (place: Place) => Array.from({ length: WIDE_KEY_COUNT }, (_, index) => `${twinOf(place)}:${index}`);

/** Deletes many keys with one DEL. Their values add up to `sizeBytes`, so a node with a small cache must read them from disk. */
const wideDelete: Errand = {
  prepare(place) {
    const value = noiseOf({ ...place, sizeBytes: Math.ceil(place.sizeBytes / WIDE_KEY_COUNT) });
    return wideKeysOf(place).map((key) => ["SET", key, value]);
  },
  command: (place) => ["DEL", ...wideKeysOf(place)],
  async inspect(connection, place) {
    const count = await connection.ask("EXISTS", ...wideKeysOf(place));
    if (count === 0) return "after";
    return count === WIDE_KEY_COUNT ? "before" : `${count} of the ${WIDE_KEY_COUNT} keys of one DEL`;
  },
};

const FLUSHED_KEYS = KEY_LETTERS.flatMap((letter) => Array.from({ length: 100 }, (_, index) => `${letter}:${index}`));

const flush: Errand = {
  prepare: () => FLUSHED_KEYS.map((key) => ["SET", key, 1]),
  command: () => ["FLUSHDB"],
  async inspect(connection, { isApproximate }) {
    const [count, size] = await connection.askAll([["EXISTS", ...FLUSHED_KEYS], ["DBSIZE"]]);
    if (isApproximate ? Number(size) < Number(count) : size !== count) return `${count} keys, and a DBSIZE of ${size}`;
    if (count === 0) return "after";
    return count === FLUSHED_KEYS.length ? "before" : "partial";
  },
};

/** The keys that the errand `pattern-sweep` deletes. They cover all key ranges, and are few enough for one call to delete. */
export const SWEPT_KEYS = KEY_LETTERS.flatMap((letter) => [1, 2, 3].map((index) => `${letter}:old:${index}`));

/** PKPATTERNMATCHDEL must keep two keys: `b:old:set` is not a string, and `b:new` does not match the pattern. */
const patternSweep: Errand = {
  prepare: () => [...SWEPT_KEYS.map((key) => ["SET", key, 1]), ["SADD", "b:old:set", 1], ["SET", "b:new", 1]],
  command: () => ["PKPATTERNMATCHDEL", "?:old:*", "string"],
  async inspect(connection) {
    const [count, sparedCount] = await connection.askAll([
      ["EXISTS", ...SWEPT_KEYS],
      ["EXISTS", "b:old:set", "b:new"],
    ]);
    if (sparedCount !== 2) return `${sparedCount} of the 2 keys that do not match`;
    if (count === 0) return "after";
    return count === SWEPT_KEYS.length ? "before" : "partial";
  },
};

export const ERRANDS = {
  "large-value": largeValue,
  "large-rename": largeRename,
  "long-union": longUnion,
  "wide-delete": wideDelete,
  "flush-db": flush,
  "pattern-sweep": patternSweep,
} as const;

export type ErrandName = keyof typeof ERRANDS;
