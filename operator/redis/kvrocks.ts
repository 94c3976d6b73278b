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
/** Kvrocks removes this from the beginning of a cursor that is a name. */
const NAME_PREFIX = Buffer.from("_");

interface Page<Cursor> {
  readonly names: readonly Buffer[];
  readonly cursor: Cursor;
}

/**
 * Reads a page of keys. A cursor here is "0" at the beginning and the end, and else `x`, the cursor of Kvrocks in hex, `-`
 * and the last key in hex. Keys up to that one are dropped, so a scan that starts again copies nothing twice.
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
 * The cursor after a full page of HSCAN, SSCAN or ZSCAN that ended with the name `last`. Where the cursor is that name,
 * it gets a prefix: otherwise the name `0` would end the scan, and a name that begins with `_` would move it.
 */
export function elementCursorOf(cursor: Buffer, last: Buffer): Buffer {
  return cursor.equals(last) ? Buffer.concat([NAME_PREFIX, last]) : cursor;
}

/** Without `redis-databases`, Kvrocks answers OK to every SELECT and stays in its only database. */
export async function countKvrocksDatabases(server: Server): Promise<number> {
  const reply = await unlessRefused(server.call(["CONFIG", "GET", "redis-databases"]));
  return Number(itemsOf(reply ?? [])[1]) || 1;
}

/** The other namespaces, which only the default namespace's password can list. Their tokens are dropped. */
export async function findNamespaces(server: Server): Promise<readonly string[]> {
  const pairs = stringsOf((await unlessRefused(server.call(["NAMESPACE", "GET", "*"], NAMESPACES_BYTES))) ?? []);
  return pairs.flatMap((name, index) => (index % 2 === 0 && String(name) !== DEFAULT_NAMESPACE ? [String(name)] : []));
}
