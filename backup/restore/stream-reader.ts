/** Reads a stream from a base copy or from the scratch database. Pages are read lazily during iteration. */

import { present } from "../../node/base/assert.ts";
import type { DumpedKey } from "../../node/commands/keys/dump-rdb.ts";
import type { StreamGroup } from "../../node/datatypes/stream/consumer-group.ts";
import { FieldReader } from "../../node/datatypes/stream/entries.ts";
import { readId } from "../../node/datatypes/stream/id.ts";
import { Stream } from "../../node/datatypes/stream/stream.ts";
import type { Claim, SourceEntry, SourceGroup, SourceStream } from "../../operator/redis/writer/stream-builder.ts";

export function readStoredStream(value: DumpedKey): SourceStream {
  const stream = openStream(value);
  const { lastId, maxDeletedId, entriesAdded } = stream;
  const groups = Array.from(stream.groups(), (group): SourceGroup => {
    const [name, { entriesRead }] = [Buffer.from(group.name), group];
    const open = () => present(openStream(value).findGroup(name), "a group that was listed");
    return {
      name,
      lastId: group.lastId,
      entriesRead: () => entriesRead,
      pendingIds: () => [
        open()
          .pending(0n)
          .map(({ id }) => id),
      ],
      consumers: () => [Array.from(open().consumers(), (consumer) => Buffer.from(consumer.name))],
      claims: () => [readClaims(open())],
    };
  });
  const entries = () => [readEntries(openStream(value))];
  return { isLive: false, lastId, counters: { maxDeletedId, entriesAdded }, hasProducers: false, groups, entries };
}

/** Opens a new handle to the stream. Each iteration needs its own. */
function openStream({ tx, record }: DumpedKey): Stream {
  const stream = new Stream(record);
  stream.load(tx);
  return stream;
}

function* readEntries({ entries }: Stream): Generator<SourceEntry> {
  const field = new FieldReader();
  for (let isThere = entries.seek(0); isThere; isThere = entries.cursor.next()) {
    const fields: Buffer[] = [];
    for (let left = field.open(entries.cursor.value); left > 0; left--) {
      field.next();
      fields.push(field.buf.subarray(field.start, field.end));
    }
    yield { id: readId(entries.cursor.key.buf, entries.cursor.key.start), fields };
  }
}

function* readClaims(group: StreamGroup): Generator<Claim> {
  const consumers = new Map(Array.from(group.consumers(), (one) => [one.number, Buffer.from(one.name)] as const));
  for (const { id, owner, deliveredMs, deliveryCount } of group.pending(0n)) {
    const consumer = present(consumers.get(owner), "the consumer of a pending entry");
    yield { id, consumer, delivery: ["TIME", deliveredMs], deliveryCount };
  }
}
