/**
 * Handles the cursors, databases and namespaces of Apache Kvrocks for an import.
 * With `redis-cursor-compatible yes`, a cursor is a number that refers to a ring buffer of 16,384 scan positions.
 * All clients share the buffer. If a scan's position is overwritten, the scan silently starts over.
 * With `redis-cursor-compatible no`, a cursor is the name of the last key or element, as bytes.
 */

import { redisSlotOf } from "../../node/meta/slot.ts";
import { itemsOf, type Server, stringsOf, unlessRefused } from "./server.ts";

const DEFAULT_NAMESPACE = "__namespace";
const NAMESPACES_BYTES = 16 * 1024 * 1024;
/** Kvrocks can use an element's name as a scan cursor. It strips this prefix from such a cursor before it resumes the scan. */
const NAME_PREFIX = Buffer.from("_");

interface Page<Cursor> {
  readonly names: readonly Buffer[];
  readonly cursor: Cursor;
}

/**
 * Scans one page of keys, starting at the cursor `from`. The cursor is "0" at the start and at the end of the scan.
 * Any other cursor has the form `x<Kvrocks cursor in hex>-<last returned key in hex>`.
 * Kvrocks may silently restart a scan. To avoid duplicates, only the keys after the cursor's last key are returned.
 */
export async function scanKvrocks(
  from: string,
  { isSharded }: { readonly isSharded: boolean },
  scan: (cursor: Buffer | string) => Promise<Page<Buffer>>,
): Promise<Page<string>> {
  const [own, listed] = from === "0" ? [] : from.slice(1).split("-");
  const before = listed === undefined ? undefined : Buffer.from(listed, "hex");
  const page = await scan(own === undefined ? "0" : Buffer.from(own, "hex"));
  // If Kvrocks has restarted the scan, the page repeats old keys.
  // So keep only the keys after `before`, the last key already returned.
  // Kvrocks scans in byte order. In cluster mode, it orders by hash slot first.
  const slotOf = (key: Buffer) => (isSharded ? redisSlotOf(key, 0, key.length) : 0);
  const names = page.names.filter((key) => !before || (slotOf(key) - slotOf(before) || key.compare(before)) > 0);
  if (String(page.cursor) === "0") return { names, cursor: "0" };
  const last = names.at(-1) ?? before;
  return { names, cursor: `x${page.cursor.toString("hex")}${last ? `-${last.toString("hex")}` : ""}` };
}

/**
 * Returns the cursor to send with the next HSCAN, SSCAN or ZSCAN. `last` is the last element of the full page just read.
 * Kvrocks may return that element's name as the cursor. But an element named `0` would look like the end of the scan, and Kvrocks
 * strips one leading `_` from a cursor.
 * Prefixing the name with `_` solves both problems.
 */
export function elementCursorOf(cursor: Buffer, last: Buffer): Buffer {
  return cursor.equals(last) ? Buffer.concat([NAME_PREFIX, last]) : cursor;
}

/**
 * Reads the number of databases from the setting `redis-databases`, and returns 1 if it is not set.
 * Probing with SELECT would not work: a Kvrocks with a single database answers OK to every SELECT.
 */
export async function countKvrocksDatabases(server: Server): Promise<number> {
  const reply = await unlessRefused(server.call(["CONFIG", "GET", "redis-databases"]));
  return Number(itemsOf(reply ?? [])[1]) || 1;
}

/**
 * Returns the names of a Kvrocks server's namespaces, except the default one.
 * This works only when logged in with the default namespace's password.
 */
export async function findNamespaces(server: Server): Promise<readonly string[]> {
  const pairs = stringsOf((await unlessRefused(server.call(["NAMESPACE", "GET", "*"], NAMESPACES_BYTES))) ?? []);
  return pairs.flatMap((name, index) => (index % 2 === 0 && String(name) !== DEFAULT_NAMESPACE ? [String(name)] : []));
}
