/**
 * Reads a stream from the source in pieces, as the commands that make it again under another name. No command can set when
 * a consumer was last seen, or make an entry pending that was deleted, so these two are not copied.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Command } from "./connection.ts";
import type { Ends, Plan } from "./preflight.ts";
import type { Reply } from "./reply-parser.ts";
import { itemsOf, type Server, stringsOf } from "./server.ts";
import { isAtLeast } from "./survey.ts";
import { LARGEST_REPLY_BYTES, Pacer } from "./value-reader.ts";

interface StreamCopy extends Pick<Ends, "source"> {
  readonly plan: Plan;
  readonly key: Buffer;
  readonly targetKey: Buffer;
}

const LARGEST_SEQUENCE = 2n ** 64n - 1n;

export async function* readStreamCommands(copy: StreamCopy): AsyncGenerator<readonly Command[]> {
  const { source, plan, key, targetKey } = copy;
  const info = fieldsOf(await source.call(["XINFO", "STREAM", key], LARGEST_REPLY_BYTES));
  const lastId = String(info.get("last-generated-id"));
  const hasGroups = Number(info.get("groups")) > 0;
  const isForPika = plan.target.product === "Pika";
  if (isForPika && hasGroups) throw new OperatingError("Refused", "a stream of Pika cannot have consumer groups");
  let isEmpty = true;
  const entries = readByIds(source, lastId, (from, count) => ["XRANGE", key, from, lastId, "COUNT", count]);
  for await (const piece of entries) {
    isEmpty = false;
    yield piece.map(([id, fields]) => ["XADD", targetKey, String(id), ...stringsOf(fields)]);
  }
  if (isEmpty) {
    if (isForPika) throw new OperatingError("Refused", "a stream of Pika cannot be empty");
    yield [["XGROUP", "CREATE", targetKey, "pika-import", 0, "MKSTREAM"]];
    yield [["XGROUP", "DESTROY", targetKey, "pika-import"]];
  }
  // Pika has no XSETID.
  if (isForPika) return;
  const hasCounters =
    info.has("entries-added") && (plan.target.product === "Pika cluster" || isAtLeast(plan.target, 7));
  const counters = [
    "ENTRIESADDED",
    Number(info.get("entries-added")),
    "MAXDELETEDID",
    String(info.get("max-deleted-entry-id")),
  ];
  yield [["XSETID", targetKey, lastId, ...(hasCounters ? counters : [])]];
  if (!hasGroups) return;
  for (const reply of itemsOf(await source.call(["XINFO", "GROUPS", key], LARGEST_REPLY_BYTES))) {
    const group = fieldsOf(reply);
    const name = group.get("name") as Buffer;
    const read = hasCounters ? ["ENTRIESREAD", Number(group.get("entries-read") ?? -1)] : [];
    yield [["XGROUP", "CREATE", targetKey, name, String(group.get("last-delivered-id")), ...read]];
    yield* readConsumers(copy, name);
  }
}

async function* readConsumers(
  { source, key, targetKey }: StreamCopy,
  group: Buffer,
): AsyncGenerator<readonly Command[]> {
  const consumers = itemsOf(await source.call(["XINFO", "CONSUMERS", key, group], LARGEST_REPLY_BYTES));
  // A read of what a consumer has pending makes it, also before Redis 6.2 with its CREATECONSUMER.
  for (const consumer of consumers) {
    yield [["XREADGROUP", "GROUP", group, fieldsOf(consumer).get("name") as Buffer, "STREAMS", targetKey, 0]];
  }
  for await (const piece of readByIds(source, "", (from, count) => ["XPENDING", key, group, from, "+", count])) {
    yield piece.map(([id, consumer, idleMs, deliveries]) => [
      ...["XCLAIM", targetKey, group, consumer as Buffer, 0, String(id)],
      ...["IDLE", Number(idleMs), "RETRYCOUNT", Number(deliveries), "FORCE", "JUSTID"],
    ]);
  }
}

/** Pieces of a range whose rows begin with their ids. */
async function* readByIds(source: Server, lastId: string, commandFor: (from: string, count: number) => Command) {
  const pacer = new Pacer(source);
  for (let from = "-"; ; ) {
    const rows = itemsOf(await pacer.read((count) => commandFor(from, count))).map(itemsOf);
    if (rows.length > 0) yield rows;
    const id = String(rows.at(-1)?.[0]);
    if (rows.length < pacer.count || id === lastId) return;
    const [ms = 0n, sequence = 0n] = id.split("-").map(BigInt);
    from = sequence === LARGEST_SEQUENCE ? `${ms + 1n}-0` : `${ms}-${sequence + 1n}`;
  }
}

function fieldsOf(reply: Reply): ReadonlyMap<string, Reply | undefined> {
  const items = itemsOf(reply);
  return new Map(items.flatMap((name, index) => (index % 2 === 0 ? [[String(name), items[index + 1]] as const] : [])));
}
