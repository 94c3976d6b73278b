/**
 * The restore's side of PKRESTORE COPY (docs/formats/standby.md, "Copies in a restore").
 * It sends one slot's copy at a time, and never retries.
 * Every failure of the target becomes a CopyFailure, and the caller then restores the slot again.
 */

import { present } from "../../../node/base/assert.ts";
import { ByteWriter } from "../../../node/base/bytes/byte-writer.ts";
import { writeEntry } from "../../../node/base/bytes/entry-view.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import { isLongCollection } from "../../../node/engine/format/record-format.ts";
import { redisSlotRange } from "../../../node/meta/slot.ts";
import { type CopyShape, PAGE_TAG } from "../../../node/meta/tables/restore-copies.ts";
import type { SnapshotEntry } from "../../../node/shard/replica/replica-log.ts";
import { KIND_LEVEL_MARK, LEVEL_MARK } from "../../../node/shard/standby/copy-level.ts";
import type { ClusterNode } from "../../../operator/redis/link.ts";
import type { Lane } from "../../../operator/redis/routed-server.ts";

/** The same chunk size as a standby uses. */
const CHUNK_BYTES = 96 * 1024;
const WINDOW_CHUNKS = 32;

export class CopyFailure extends Error {
  /** Whether another try may succeed. */
  readonly mayPass: boolean;

  constructor(cause: unknown) {
    super(messageOf(cause), { cause });
    this.mayPass = codeOf(cause) === "Interrupted";
  }
}

/** Identifies the leader to which a slot's copy is sent, and its term. */
export interface CopyPlace {
  readonly slot: number;
  readonly node: ClusterNode;
  readonly term: number;
}

export class CopyLink {
  readonly #lane: Lane;
  readonly #shape: CopyShape & { readonly token: string | undefined };
  #place: CopyPlace | undefined;
  #chunk = newChunk();
  #full: Buffer[] = [];
  #isMarked = false;
  /** The chunks whose replies have not been awaited, oldest first. */
  #inFlight: Promise<unknown>[] = [];

  constructor(lane: Lane, { slots, hashSeed }: CopyShape, token: string | undefined) {
    this.#lane = lane;
    this.#shape = { slots, hashSeed, token };
    lane.target.demandLeaders();
    lane.target.noteFailure();
  }

  /** @param sizeBytes the copy's estimated size. The leader must have room for it. */
  async begin(slot: number, sizeBytes: number): Promise<void> {
    const lane = this.#lane;
    const request = JSON.stringify({ ...this.#shape, slot, sizeBytes });
    this.#chunk = newChunk();
    this.#full = [];
    this.#isMarked = false;
    this.#inFlight = [];
    await lane.attempt(async () => {}).catch(failCopy);
    const node = lane.target.leaderOfRedisSlot(redisSlotRange(slot, this.#shape.slots).first);
    this.#place = { slot, node, term: await this.#call(node, "BEGIN", request) };
  }

  add(tag: number, item: SnapshotEntry): void {
    if (!this.#isMarked && tag !== PAGE_TAG && isLongCollection(item.value, 0, item.value.length)) {
      this.#isMarked = true;
      this.add(KIND_LEVEL_MARK, LEVEL_MARK);
    }
    this.#chunk.u8(tag);
    writeEntry(this.#chunk, item);
    if (this.#chunk.length < CHUNK_BYTES) return;
    this.#full.push(this.#chunk.written());
    this.#chunk = newChunk();
  }

  get hasFullChunk(): boolean {
    return this.#full.length > 0;
  }

  /** Sends the chunks that `add` has filled. It waits for a reply only if too many chunks are in flight. */
  async send(): Promise<void> {
    const { node } = present(this.#place, "a copy that has begun");
    for (const chunk of this.#full.splice(0)) {
      if (this.#inFlight.length >= WINDOW_CHUNKS) await this.#inFlight.shift();
      const sent = this.#call(node, "CHUNK", chunk);
      sent.catch(() => {});
      this.#inFlight.push(sent);
    }
  }

  /** Sends the chunks that `add` has filled, and waits until the leader has acknowledged all of them. */
  async drain(): Promise<void> {
    await this.send();
    for (const sent of this.#inFlight.splice(0)) await sent;
  }

  /** Sends the last chunk. Resolves once the leader has replaced the slot's data with the copy. */
  async apply(): Promise<CopyPlace> {
    const place = present(this.#place, "a copy that has begun");
    await this.drain();
    await this.#call(place.node, "APPLY", this.#chunk.written());
    this.#place = undefined;
    return place;
  }

  /**
   * Waits up to a second for the followers to get the copy, and resolves with whether they have it.
   * Fails if the slot's leader has changed.
   */
  async confirm({ slot, node, term }: CopyPlace): Promise<boolean> {
    return (await this.#call(node, "CONFIRM", JSON.stringify({ slot, term }))) === 0;
  }

  /** Closes the connections, which makes the leader drop a copy that was not applied. The next copy looks up the leaders again. */
  disconnect(): void {
    this.#lane.disconnect();
    this.#lane.target.noteFailure();
  }

  #call(node: ClusterNode, step: string, argument: string | Buffer): Promise<number> {
    return this.#lane.call(node, ["PKRESTORE", "COPY", step, argument]).then(Number, failCopy);
  }
}

function newChunk(): ByteWriter {
  return new ByteWriter(CHUNK_BYTES + CHUNK_BYTES / 4);
}

function failCopy(error: unknown): never {
  throw new CopyFailure(error);
}
