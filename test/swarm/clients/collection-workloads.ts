/** The workloads that keep their sequence in a list, and change other collections in the same transaction. */

import type { RespClient, Words } from "../../support/clients/resp-client.ts";
import { findWrongSwings, swingCommand } from "../../support/clients/swinging-values.ts";
import { demand, list, numbers, type Place, scan, transact, type Workload } from "./workload.ts";

/** An expiry time so far in the future that no skewed clock reaches it. */
const FAR_MS = Date.UTC(2100, 0);
const MAX_SHIFT_MS = 24 * 3600 * 1000;

const collectionOf = ({ key }: Place) => `${key}:all`;

function demandEqual(command: string, found: readonly string[], wanted: readonly (string | number)[]): void {
  const [one, other] = [new Set(found), new Set(wanted.map(String))];
  const wrong = [...one.symmetricDifference(other)];
  demand(wrong.length === 0, `${command} differs from the list in ${wrong.length} elements, such as ${wrong[0]}`);
}

interface Collection {
  /** The command that returns the collection's size, such as HLEN. */
  readonly count: string;
  add(name: string, value: number): Words;
  /** @throws WrongReply unless the collection holds exactly the numbers in `all`. */
  check(connection: RespClient, name: string, all: readonly number[]): Promise<void>;
}

function besideList({ count, add, check }: Collection): Workload {
  return {
    ...list,
    async append(connection, place, value) {
      const name = collectionOf(place);
      const [length, , size] = await transact(connection, ["RPUSH", place.key, value], add(name, value), [count, name]);
      demand(size === length, `${count} is ${size} beside a list of ${length}`);
      return Number(length);
    },
    async readAll(connection, place) {
      const all = await list.readAll(connection, place);
      await check(connection, collectionOf(place), all);
      return all;
    },
  };
}

/** Field values are long, so that the hash grows too large to be stored in a single record. */
const fieldValueOf = (value: number) => `${value}`.repeat(150);
const pairsOf = (flat: readonly string[]) =>
  flat.flatMap((field, at) => (at % 2 === 0 ? `${field}=${flat[at + 1]}` : []));

const hash = besideList({
  count: "HLEN",
  add: (name, value) => ["HSET", name, value, fieldValueOf(value)],
  async check(connection, name, all) {
    const wanted = all.map((value) => `${value}=${fieldValueOf(value)}`);
    demandEqual("HGETALL", pairsOf((await connection.ask("HGETALL", name)) as string[]), wanted);
    demandEqual("HSCAN", pairsOf(await scan(connection, ["HSCAN", name], "COUNT", 50)), wanted);
  },
});

const set = besideList({
  count: "SCARD",
  add: (name, value) => ["SADD", name, value],
  async check(connection, name, all) {
    demandEqual("SMEMBERS", (await connection.ask("SMEMBERS", name)) as string[], all);
    demandEqual("SSCAN", await scan(connection, ["SSCAN", name], "COUNT", 1000), all);
  },
});

/** Each write adds two hash fields: one with a distinct expiry in the far future, and one that expires after 50 ms. */
const expiringFields: Workload = {
  ...list,
  async append(connection, place, value) {
    const name = collectionOf(place);
    const [length] = await transact(
      connection,
      ["RPUSH", place.key, value],
      ["HSET", name, value, 1, `brief-${value}`, 1],
      ["HPEXPIREAT", name, FAR_MS + value, "FIELDS", 1, value],
      ["HPEXPIRE", name, 50, "FIELDS", 1, `brief-${value}`],
    );
    return Number(length);
  },
  async readAll(connection, place) {
    const name = collectionOf(place);
    const all = await list.readAll(connection, place);
    const fields = (await connection.ask("HKEYS", name)) as string[];
    // Throw a plain Error and not a WrongReply, so that the caller retries while the field may still expire.
    if (fields.some((field) => field.startsWith("brief-"))) throw new Error(`a field of ${name} does not expire`);
    demandEqual("HKEYS", fields, all);
    if (all.length === 0 || place.isRestored) return all;
    const times = numbers(await connection.ask("HPEXPIRETIME", name, "FIELDS", all.length, ...all));
    const wrongAt = all.findIndex((value, at) => !isRightExpiry(times[at] as number, FAR_MS + value, place));
    demand(wrongAt < 0, `the field ${all[wrongAt]} has the expiry ${times[wrongAt]}`);
    return all;
  },
};

/**
 * Whether a field has the right expiry under the promotion's `expiries` mode. `Shift` adds the time since the promotion's restore
 * point. A skewed clock can lengthen that time, so any shift below MAX_SHIFT_MS is accepted.
 */
function isRightExpiry(foundMs: number, writtenMs: number, { expiries }: { readonly expiries?: unknown }): boolean {
  if (expiries === "Shift") return foundMs >= writtenMs && foundMs < writtenMs + MAX_SHIFT_MS;
  return foundMs === (expiries === "Drop" ? -1 : writtenMs);
}

/** Grows and shrinks values of all data types, so that their storage encoding changes every few writes. */
const swinging: Workload = {
  ...list,
  async append(connection, { key }, value) {
    const [length] = await transact(connection, ["RPUSH", key, value], swingCommand(key, `${key}:`));
    return Number(length);
  },
  async readAll(connection, place) {
    const all = await list.readAll(connection, place);
    const wrong = await findWrongSwings((...words) => connection.ask(...words), `${place.key}:`, all.length);
    demand(wrong.length === 0, `${wrong.join(", ")} do not match a list of ${all.length}`);
    return all;
  },
};

export const COLLECTION_WORKLOADS = {
  hash,
  swinging,
  set: { ...set, isLight: true },
  "expiring-fields": expiringFields,
} as const;
