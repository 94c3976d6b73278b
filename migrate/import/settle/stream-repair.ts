/**
 * "Repairs" an already copied stream: makes its last id, counters, groups, consumers and pending entries equal to the source's.
 * It writes only what differs, and ignores idle times. Of the stream's entries, it reads only the first and the last.
 */

import { createHash, type Hash } from "node:crypto";
import { formatId, MAX_ID, type StreamId } from "../../../node/datatypes/stream/id.ts";
import type { Command } from "../../../operator/redis/command-socket.ts";
import type { Reply } from "../../../operator/redis/reply-parser.ts";
import { fieldsOf } from "../../../operator/redis/server.ts";
import {
  type Claim,
  GroupCommands,
  type SourceStream,
  takesCounters,
} from "../../../operator/redis/writer/stream-builder.ts";
import { type Group, readConsumers, readGroups, readPending, type StreamKey, toClaim, toId } from "../stream-reader.ts";
import { LARGEST_REPLY_BYTES } from "../value-reader.ts";
import { settleAll } from "./target-markers.ts";

export interface Repair {
  /** True if the stream's entries differ. A repair cannot fix that, so the whole stream must be copied again. */
  readonly hasOtherEntries: boolean;
  /**
   * A hash of the changes that the target needed, or "" if it already matched the source.
   * The repair has sent all those changes, with one exception: it cannot recreate pending entries that XNACK has released.
   */
  readonly changes: string;
  /**
   * When a consumer last read or claimed an entry in the source, in monotonic ms.
   * It is a range, because the server measured the idle time at some point between the request and the reply.
   */
  readonly lastRead: readonly [earliestMs: number, latestMs: number];
}

interface Summary extends Pick<SourceStream, "lastId" | "counters"> {
  /** A fingerprint of the stream's entries: their count, and the ids of the first and the last. */
  readonly entries: string;
  readonly groups: readonly Group[];
}

const BATCH_COMMANDS = 500;

/**
 * Makes the target stream's last id, counters and consumer groups equal to the source's.
 * Rejects with `Refused` unless the key is a stream on both sides, or if a group disappears meanwhile.
 */
export function repairStream(source: StreamKey, target: StreamKey): Promise<Repair> {
  return new StreamRepair(source, target).run();
}

class StreamRepair {
  readonly #source: StreamKey;
  readonly #target: StreamKey;
  readonly #commands: GroupCommands;
  readonly #lastRead: [number, number] = [Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY];
  #batch: Command[] = [];
  #changes: Hash | undefined;
  #hasReleased = false;

  constructor(source: StreamKey, target: StreamKey) {
    this.#source = source;
    this.#target = target;
    this.#commands = new GroupCommands(target.key, target.facts);
  }

  async run(): Promise<Repair> {
    const [wanted, found] = (await settleAll([this.#source, this.#target].map(readSummary))) as [Summary, Summary];
    const hasOtherEntries = wanted.entries !== found.entries;
    if (!hasOtherEntries) {
      await this.#repairIds(wanted, found);
      const hasCounters = wanted.counters !== undefined && takesCounters(this.#target.facts);
      const extra = new Map(found.groups.map((group) => [group.name.toString("latin1"), group]));
      for (const group of wanted.groups) {
        const name = group.name.toString("latin1");
        await this.#repairGroup(group, extra.get(name), hasCounters);
        extra.delete(name);
      }
      for (const { name } of extra.values()) await this.#add(this.#commands.destroyGroup(name));
      await this.#flush();
    }
    return { hasOtherEntries, changes: this.#changes?.digest("base64") ?? "", lastRead: this.#lastRead };
  }

  /**
   * Sets the stream's last id and counters. Call it before repairing the groups, because Redis 8 caps a group's ENTRIESREAD at
   * the stream's ENTRIESADDED.
   */
  async #repairIds({ lastId, counters }: Summary, found: Summary): Promise<void> {
    // Work around two limits of XSETID. It refuses a MAXDELETEDID above the stream's last id, so cap the value.
    // It cannot set MAXDELETEDID back to 0-0. So if the source has 0-0, accept whatever the target has.
    const deletedId = counters?.maxDeletedId ?? 0n;
    const maxDeletedId = deletedId < lastId ? deletedId : lastId;
    const hasDeletedId =
      deletedId === 0n || [deletedId, maxDeletedId].includes(found.counters?.maxDeletedId ?? deletedId);
    const hasCount = !counters || !found.counters || counters.entriesAdded === found.counters.entriesAdded;
    if (lastId === found.lastId && hasDeletedId && hasCount) return;
    await this.#add(this.#commands.setLastId(lastId, counters && { ...counters, maxDeletedId }));
    await this.#flush();
  }

  async #repairGroup(wanted: Group, found: Group | undefined, hasCounters: boolean): Promise<void> {
    const { name, lastId, entriesRead } = wanted;
    const commands = this.#commands;
    const place = commands.placeGroup(found ? "SETID" : "CREATE", { name, lastId, entriesRead });
    if (found?.lastId !== lastId) {
      await this.#add(place);
      await this.#flush();
    } else if (hasCounters && found.entriesRead !== entriesRead) {
      // Set `entries-read` without counting that as a change, because the two servers may never agree on it.
      // A table and Redis 8 both correct a value that is inconsistent with the stream's entries.
      await this.#target.source.call(place);
    }
    const [consumers = [], present = []] = await settleAll([
      this.#readSourceConsumers(wanted),
      listConsumers(this.#target, found),
    ]);
    const extra = new Map(present.map((row) => [(row.get("name") as Buffer).toString("latin1"), row]));
    for (const row of consumers) {
      const consumer = row.get("name") as Buffer;
      if (!extra.delete(consumer.toString("latin1"))) await this.#add(commands.createConsumer(name, consumer));
    }
    await this.#repairPending(wanted, found);
    // Do not delete the target's consumer with the empty name. When the stream was copied, that consumer was made the owner of
    // the pending entries that XNACK had released in the source.
    if (this.#hasReleased) extra.delete("");
    // Send the queued XCLAIMs before deleting consumers. Deleting a consumer also deletes its pending entries, including those
    // that an XCLAIM was going to move to another consumer.
    if (extra.size > 0) await this.#flush();
    for (const row of extra.values()) await this.#add(commands.deleteConsumer(name, row.get("name") as Buffer));
  }

  async #readSourceConsumers(group: Group): ReturnType<typeof listConsumers> {
    const { clock } = this.#source.source;
    const askedMs = clock.monotonicMs();
    const rows = await listConsumers(this.#source, group);
    const idleMs = rows.reduce((least, row) => Math.min(least, Number(row.get("idle"))), Number.POSITIVE_INFINITY);
    this.#lastRead[0] = Math.max(this.#lastRead[0], askedMs - idleMs);
    this.#lastRead[1] = Math.max(this.#lastRead[1], clock.monotonicMs() - idleMs);
    return rows;
  }

  /**
   * Makes a group's pending entries in the target equal to the source's, by merging both lists in id order.
   * The target's list is modified while it is read page by page.
   * That is safe, because only ids up to the read position are changed.
   */
  async #repairPending(wantedGroup: Group, foundGroup: Group | undefined): Promise<void> {
    const { name } = wantedGroup;
    const wanted = new PendingCursor(this.#source, wantedGroup);
    const found = new PendingCursor(this.#target, foundGroup);
    for (;;) {
      if (wanted.needsPage || found.needsPage) await settleAll([wanted.load(), found.load()]);
      const [claim, old] = [wanted.head, found.head];
      if (old !== undefined && (claim === undefined || old.id < claim.id)) {
        found.advance();
        await this.#add(this.#commands.acknowledge(name, old.id));
        continue;
      }
      if (claim === undefined) return;
      wanted.advance();
      this.#hasReleased ||= claim.isReleased === true;
      if (old?.id === claim.id) {
        found.advance();
        if (isSameClaim(old, claim)) continue;
      }
      // Leave the idle time out of the digest of changes. It grows constantly, so two identical repairs would look different.
      const essence = [name, claim.consumer, `${claim.id} ${claim.deliveryCount}`];
      if (claim.isReleased) this.#noteChange(essence);
      else await this.#add(this.#commands.claim(name, claim), essence);
    }
  }

  #noteChange(essence: Command): void {
    this.#changes ??= createHash("sha256");
    for (const part of essence) this.#changes.update(typeof part === "number" ? String(part) : part).update("\0");
  }

  #add(command: Command, essence = command): Promise<void> | undefined {
    this.#noteChange(essence);
    return this.#batch.push(command) >= BATCH_COMMANDS ? this.#flush() : undefined;
  }

  /** Sends the queued commands. They must not depend on each other, because a redirect can reorder them. */
  async #flush(): Promise<void> {
    const batch = this.#batch;
    this.#batch = [];
    await settleAll(batch.map((command) => this.#target.source.call(command)));
  }
}

/** A group's pending entries by ascending id, with one page in memory. */
class PendingCursor {
  #pages: AsyncGenerator<Claim[]> | undefined;
  #page: readonly Claim[] = [];
  #index = 0;

  constructor(stream: StreamKey, group: Group | undefined) {
    if (group?.pendingCount) this.#pages = readPending(stream, { group: group.name, lastId: MAX_ID }, toClaim);
  }

  get needsPage(): boolean {
    return this.#pages !== undefined && this.head === undefined;
  }

  /** The current entry. Undefined at the end of the list, or while `needsPage` is true. */
  get head(): Claim | undefined {
    return this.#page[this.#index];
  }

  advance(): void {
    this.#index++;
  }

  async load(): Promise<void> {
    while (this.needsPage) {
      const next = await this.#pages?.next();
      if (next?.done) this.#pages = undefined;
      this.#page = next?.value ?? [];
      this.#index = 0;
    }
  }
}

function isSameClaim(one: Claim, other: Claim): boolean {
  const isSameOwner = one.isReleased === other.isReleased && one.consumer.equals(other.consumer);
  return isSameOwner && one.deliveryCount === other.deliveryCount;
}

async function listConsumers(stream: StreamKey, group: Group | undefined): ReturnType<typeof readConsumers> {
  return group?.consumerCount ? await readConsumers(stream, group) : [];
}

async function readSummary(stream: StreamKey): Promise<Summary> {
  const { groupCount, ...summary } = await readInfo(stream);
  // Skip XINFO GROUPS if the stream has no groups. Always send it to Kvrocks, which does not report the number of groups.
  return { ...summary, groups: groupCount > 0 || stream.facts.product === "Kvrocks" ? await readGroups(stream) : [] };
}

/** Summarizes XINFO STREAM. The result keeps no reference to the reply, whose first and last entries can be very large. */
async function readInfo({ source, key }: StreamKey): Promise<Omit<Summary, "groups"> & { groupCount: number }> {
  const info = fieldsOf(await source.call(["XINFO", "STREAM", key], LARGEST_REPLY_BYTES));
  const ends = ["first-entry", "last-entry"].map((name) => formatId(idOfEntry(info.get(name))));
  return {
    entries: [info.get("length"), ...ends].join(),
    lastId: toId(info.get("last-generated-id")),
    counters: info.has("entries-added")
      ? {
          entriesAdded: BigInt(Number(info.get("entries-added"))),
          maxDeletedId: toId(info.get("max-deleted-entry-id")),
        }
      : undefined,
    groupCount: Number(info.get("groups")),
  };
}

function idOfEntry(entry: Reply | undefined): StreamId {
  return Array.isArray(entry) && entry.length > 0 ? toId(entry[0]) : 0n;
}
