/**
 * What an import must know about Apache Kvrocks: its cursors, its databases and its namespaces.
 *
 * With `redis-cursor-compatible yes` a cursor is a number in a ring of 16,384 that all clients share, and a scan whose
 * cursor was overwritten starts again without an error. With `no` a cursor is the last name, as bytes.
 */

import { redisSlotOf } from "../../node/meta/slot.ts";
import { itemsOf, type Server, stringsOf, unlessRefused } from "./server.ts";

const DEFAULT_NAMESPACE = "__namespace";
const NAMESPACES_BYTES = 16 * 1024 * 1024;
/** If a cursor is an element's name, Kvrocks strips this prefix from it. */
const NAME_PREFIX = Buffer.from("_");

interface Page<Cursor> {
  readonly names: readonly Buffer[];
  readonly cursor: Cursor;
}

/**
 * Scans one page of keys. Our cursor is "0" at the start and at the end, and otherwise `x<Kvrocks cursor in hex>-<last key in
 * hex>`.
 * Keys up to that last key are dropped, so nothing is copied twice if Kvrocks silently restarts the scan.
 */
export async function scanKvrocks(
  from: string,
  { isSharded }: { readonly isSharded: boolean },
  scan: (cursor: Buffer | string) => Promise<Page<Buffer>>,
): Promise<Page<string>> {
  const [own, listed] = from === "0" ? [] : from.slice(1).split("-");
  const before = listed === undefined ? undefined : Buffer.from(listed, "hex");
  const page = await scan(own === undefined ? "0" : Buffer.from(own, "hex"));
  // Kvrocks lists keys in byte order, and in a cluster slot by slot.
  const slotOf = (key: Buffer) => (isSharded ? redisSlotOf(key, 0, key.length) : 0);
  const names = page.names.filter((key) => !before || (slotOf(key) - slotOf(before) || key.compare(before)) > 0);
  if (String(page.cursor) === "0") return { names, cursor: "0" };
  const last = names.at(-1) ?? before;
  return { names, cursor: `x${page.cursor.toString("hex")}${last ? `-${last.toString("hex")}` : ""}` };
}

/**
 * The cursor to send after a full page of HSCAN, SSCAN or ZSCAN whose last element is `last`. A cursor that is the element's name
 * gets the prefix `_`. Otherwise the name `0` would end the scan, and a name that begins with `_` would resume it at the wrong
 * position.
 */
export function elementCursorOf(cursor: Buffer, last: Buffer): Buffer {
  return cursor.equals(last) ? Buffer.concat([NAME_PREFIX, last]) : cursor;
}

/** Without `redis-databases`, Kvrocks answers OK to every SELECT and stays in its only database. */
export async function countKvrocksDatabases(server: Server): Promise<number> {
  const reply = await unlessRefused(server.call(["CONFIG", "GET", "redis-databases"]));
  return Number(itemsOf(reply ?? [])[1]) || 1;
}

/** The names of all namespaces but the default one, without their tokens. Listing them needs the default namespace's password. */
export async function findNamespaces(server: Server): Promise<readonly string[]> {
  const pairs = stringsOf((await unlessRefused(server.call(["NAMESPACE", "GET", "*"], NAMESPACES_BYTES))) ?? []);
  return pairs.flatMap((name, index) => (index % 2 === 0 && String(name) !== DEFAULT_NAMESPACE ? [String(name)] : []));
}
