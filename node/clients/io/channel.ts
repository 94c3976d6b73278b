/**
 * One end of the link between the command thread and an I/O thread. Records travel through one ring buffer per direction.
 * Rare or non-binary data travels as messages through a MessagePort. Each end sleeps on a Bell.
 *
 * Invariants
 * 1. Records and messages arrive in the order in which they were sent. To ensure that, each message is announced by a record.
 * 2. Sending never blocks. Records that do not fit in the ring are queued here.
 *    Senders of data must then stop until `whenRoom` calls them.
 * 3. An end lets the event loop run between two reads of its ring. It wakes the other end once per batch of records.
 */

import { MessageChannel, type MessagePort, receiveMessageOnPort, type Transferable } from "node:worker_threads";
import { assert, present } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes/bytes.ts";
import { Bell, ring } from "./bell.ts";
import { createRingMemory, NO_ROOM, RingReader, type RingRecord, RingWriter } from "./ring.ts";

/**
 * The kind of record that tells the reader to take the next message from the MessagePort.
 * Callers must number their own kinds below it.
 */
const MESSAGE = 127;
const EMPTY = Buffer.alloc(0);

/** The shared memory and port of one end of a channel. It can be passed to a worker, with `port` transferred. */
export interface ChannelEnd {
  readonly inbox: SharedArrayBuffer;
  readonly outbox: SharedArrayBuffer;
  readonly ownBell: Int32Array;
  readonly otherBell: Int32Array;
  readonly port: MessagePort;
}

export interface ChannelDeps<In> {
  /** Wakes this thread when the other thread has sent something. `bell.counter` must be `ChannelEnd.ownBell`. */
  readonly bell: Bell;
  readonly onRecord: (record: RingRecord) => void;
  readonly onMessage: (message: In) => void;
  /** Schedules `flush` for when this thread has finished its current batch of sends. */
  readonly defer: (flush: () => void) => void;
}

/** Creates both ends of a channel. The first end is for the thread that owns `bell`, and the second is for the other thread. */
export function createChannelEnds(ringBytes: number, bell: Bell): [ChannelEnd, ChannelEnd] {
  const [there, back] = [createRingMemory(ringBytes), createRingMemory(ringBytes)];
  const [first, second] = [bell.counter, new Bell().counter];
  const { port1, port2 } = new MessageChannel();
  return [
    { inbox: back, outbox: there, ownBell: first, otherBell: second, port: port1 },
    { inbox: there, outbox: back, ownBell: second, otherBell: first, port: port2 },
  ];
}

export class Channel<Out, In> {
  /** The outgoing ring buffer. `reserve` returns offsets into it. */
  readonly buf: Buffer;
  readonly #end: ChannelEnd;
  readonly #deps: ChannelDeps<In>;
  readonly #reader: RingReader;
  readonly #writer: RingWriter;
  /**
   * The records that wait because the outgoing ring buffer was full.
   * Each connection adds at most one socket read and a few events.
   */
  readonly #overflow: { readonly kind: number; readonly id: number; readonly bytes: Buffer }[] = [];
  /** Senders that wait for room, the longest waiting first. */
  readonly #waiting = new Set<() => void>();
  #isFull = false;
  #isFlushDue = false;
  #isClosed = false;

  constructor(end: ChannelEnd, deps: ChannelDeps<In>) {
    assert(deps.bell.counter === end.ownBell, "a channel listens to the bell that the other end rings");
    this.#end = end;
    this.#deps = deps;
    this.#reader = new RingReader(end.inbox);
    this.#writer = new RingWriter(end.outbox);
    this.buf = this.#writer.buf;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** Begins to receive. This does not keep the event loop alive. */
  open(): void {
    this.#deps.bell.listen(this.#poll);
  }

  /** Stops receiving, and drops all that is sent from now on. */
  close(): void {
    this.#isClosed = true;
    this.#isFull = true;
    this.#overflow.length = 0;
    this.#waiting.clear();
    this.#end.port.close();
    this.#deps.bell.forget(this.#poll);
  }

  /** Adds a record. Returns the offset in `buf` at which the caller must immediately write its bytes, or NO_ROOM. */
  reserve(kind: number, id: number, sizeBytes: number): number {
    if (this.#isFull) return NO_ROOM;
    const at = this.#writer.add(kind, id, sizeBytes);
    if (at === NO_ROOM) this.#isFull = true;
    else if (!this.#isFlushDue) {
      this.#isFlushDue = true;
      this.#deps.defer(this.#flush);
    }
    return at;
  }

  /** Sends a record. The bytes are copied into the ring, or into `#overflow` if the ring is full. */
  send(kind: number, id: number, bytes: Buffer = EMPTY): void {
    const at = this.reserve(kind, id, bytes.length);
    if (at !== NO_ROOM) copyRange(bytes, 0, bytes.length, this.buf, at);
    else if (!this.#isClosed) this.#overflow.push({ kind, id, bytes: Buffer.from(bytes) });
  }

  /** Sends a record that holds one unsigned 32-bit number, little-endian. */
  sendCount(kind: number, id: number, count: number): void {
    const bytes = Buffer.allocUnsafe(4);
    bytes.writeUInt32LE(count);
    this.send(kind, id, bytes);
  }

  post(message: Out, transferred: Transferable[] = []): void {
    this.#end.port.postMessage(message, transferred);
    this.send(MESSAGE, 0);
  }

  /** Calls `run` once when the ring, which is full now, has room again. */
  whenRoom(run: () => void): void {
    if (!this.#isClosed) this.#waiting.add(run);
  }

  /** Makes the newly written records visible to the other thread, and wakes it. */
  readonly #flush = (): void => {
    this.#isFlushDue = false;
    if (this.#writer.publish()) ring(this.#end.otherBell);
  };

  readonly #poll = (): void => {
    if (this.#reader.read(this.#take)) ring(this.#end.otherBell);
    if (this.#isFull && !this.#isClosed) this.#useRoom();
  };

  readonly #take = (record: RingRecord): void => {
    if (this.#isClosed) return;
    if (record.kind !== MESSAGE) this.#deps.onRecord(record);
    else this.#deps.onMessage(present(receiveMessageOnPort(this.#end.port), "an announced message").message);
  };

  #useRoom(): void {
    this.#isFull = false;
    let sentCount = 0;
    for (const { kind, id, bytes } of this.#overflow) {
      const at = this.reserve(kind, id, bytes.length);
      if (at === NO_ROOM) break;
      bytes.copy(this.buf, at);
      sentCount++;
    }
    this.#overflow.splice(0, sentCount);
    for (const run of this.#waiting) {
      if (this.#isFull) return;
      this.#waiting.delete(run);
      run();
    }
  }
}
