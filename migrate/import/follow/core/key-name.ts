/** A key together with its database, as one string that sets and maps can hold: `3:user:17` is `user:17` in database 3. */

import { quote } from "../../../../operator/redis/writer/progress.ts";

export type KeyName = string & { readonly brand: "KeyName" };

export function toName(key: Buffer, database: number): KeyName {
  return `${database}:${key.toString("latin1")}` as KeyName;
}

export function fromName(name: KeyName): { readonly key: Buffer; readonly database: number } {
  const colon = name.indexOf(":");
  return { key: Buffer.from(name.slice(colon + 1), "latin1"), database: Number(name.slice(0, colon)) };
}

export function describeName(name: KeyName): string {
  const { key, database } = fromName(name);
  return `${quote(key)}${database === 0 ? "" : ` in database ${database}`}`;
}

/** Returns the approximate memory that a name takes in a Set or a Map. */
export function memoryBytesOf(name: KeyName): number {
  return name.length + 96;
}
