/**
 * The channel names of keyspace notifications. A table's own clients use names like `__keyevent@0__:del`. Clients that listen
 * from another table are called visitors, and use names like `__keyevent@orders:0__:del`.
 * The visitors' channels form a separate namespace, in which no client can publish.
 */

import type { KeyEvent } from "../../commands/events/key-events.ts";
import { hasClass } from "../../meta/event-classes.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Publication } from "../../shard/changes/announcer.ts";
import type { Loss } from "../../shard/changes/lost-messages.ts";
import type { SubscriptionKind } from "../../wire/bus/pubsub.ts";
import { prefixOf } from "./table-channels.ts";

const VISITORS_FROM = 2 ** 31;
const HEAD = "__key";
const NAMES_A_TABLE = /^__key[^@:]{1,5}@([^_:]+):[^_:]+__:/;

/**
 * Returns the pseudo table id under which clients of other tables ("visitors") subscribe to the keyspace
 * events of `table`. See docs/formats/peer-wire.md.
 */
export function visitorsOf(table: TableId): TableId {
  return (table + VISITORS_FROM) as TableId;
}

export function isOfVisitors(table: TableId): boolean {
  return table >= VISITORS_FROM;
}

/**
 * Checks whether a subscription can match the keyspace events of other tables, and returns undefined if it cannot. Examples:
 * - `__keyspace@shop:0__:*` gives the `tableName` "shop".
 * - `__keyspace@sh*:0__:*` gives "*", because the table's name has a wildcard.
 * - `__key*` gives an undefined `tableName`, because the pattern names no table.
 */
export function findReach(kind: SubscriptionKind, name: string): { tableName: string | undefined } | undefined {
  if (kind === "shard") return undefined;
  const tableName = NAMES_A_TABLE.exec(name)?.[1];
  const isWild = tableName !== undefined && prefixOf(tableName) !== tableName;
  if (kind === "channel") return tableName === undefined || isWild ? undefined : { tableName };
  const prefix = prefixOf(name);
  return prefix.startsWith(HEAD) || HEAD.startsWith(prefix) ? { tableName: isWild ? "*" : tableName } : undefined;
}

/**
 * Returns the keyspace and keyevent messages for an event.
 * Pass `tableName` to get the channel names for subscribers in other tables.
 */
export function publicationsOf({ event, database, key }: KeyEvent, classes: number, tableName?: string): Publication[] {
  const publications: Publication[] = [];
  const add = (channel: string, message: string) =>
    publications.push({
      isSharded: false,
      channel: Buffer.from(channel, "latin1"),
      message: Buffer.from(message, "latin1"),
    });
  if (hasClass(classes, "K")) add(headOf("keyspace", database, tableName) + key, event);
  if (hasClass(classes, "E")) add(headOf("keyevent", database, tableName) + event, key);
  return publications;
}

/** Returns the channel that a loss names, or undefined if the message would not have been sent to it. */
export function channelOf({ kind, database, name }: Loss, classes: number, tableName?: string): string | undefined {
  if (kind === "channel" || kind === "shard") return tableName === undefined ? name : undefined;
  return hasClass(classes, kind === "keyspace" ? "K" : "E") ? headOf(kind, database, tableName) + name : undefined;
}

function headOf(kind: "keyspace" | "keyevent", database: number, tableName: string | undefined): string {
  return `__${kind}@${tableName === undefined ? database : `${tableName}:${database}`}__:`;
}
