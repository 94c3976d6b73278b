/**
 * Sample data that needs feature level 3: hashes with expiring fields, and users created by ACL SETUSER. Like sample-data.ts,
 * it has two parts.
 */

import type { Redis } from "ioredis";
import { type Command, FAR, LARGE, send } from "./sample-data.ts";

/** The password of every sample user. */
export const USER_PASSWORD = "a user's password";

/** Returns commands that create a hash in which every third field never expires, and the others expire at two different times. */
function hashWithExpiries(key: string, count: number): Command[] {
  const fields = Array.from({ length: count }, (_, i) => `field ${i}`);
  const expire = (remainder: number): Command => {
    const some = fields.filter((_, i) => i % 3 === remainder);
    return ["HPEXPIREAT", key, `${FAR * 1000 + remainder}`, "FIELDS", `${some.length}`, ...some];
  };
  return [["HSET", key, ...fields.flatMap((field, i) => [field, `${i}`])], expire(1), expire(2)];
}

export async function writeFirstAtLevelThree(redis: Redis): Promise<void> {
  await send(redis, [
    ...hashWithExpiries("small-expiring-fields", 6),
    ...hashWithExpiries("large-expiring-fields", LARGE),
    ["HSETEX", "only-expiring-fields", "EXAT", `${FAR}`, "FIELDS", "2", "a", "1", "b", "2"],
  ]);
}

export async function writeSecondAtLevelThree(redis: Redis): Promise<void> {
  await send(redis, [
    ["HPERSIST", "large-expiring-fields", "FIELDS", "2", "field 1", "field 500"],
    ["HEXPIREAT", "large-expiring-fields", `${FAR - 7}`, "FIELDS", "2", "field 0", "field 2"],
    ["HSET", "large-expiring-fields", "field 4", "loses its expiry"],
    ["HGETDEL", "small-expiring-fields", "FIELDS", "1", "field 1"],
    ["EXPIREAT", "small-expiring-fields", `${FAR}`],
    ...hashWithExpiries("late-expiring-fields", 90),
  ]);
}

/** @param table the name of the connection's table. */
export async function writeUsers(redis: Redis, table: string): Promise<void> {
  const login = ["on", `>${USER_PASSWORD}`];
  await send(redis, [
    ["ACL", "SETUSER", `${table}_writer`, ...login, "~small-*", "%R~large-*", "&news", "+@all", "-flushall"],
    ["ACL", "SETUSER", `${table}_deleted`, ...login],
    ["ACL", "DELUSER", `${table}_deleted`],
  ]);
}
