/**
 * One connection's output, which is written in order at the end of each turn. It consists of ranges of the turn's shared reply
 * buffer, and of long replies in their own buffers. A long reply is not copied, and is written to the socket one part per turn.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { type DependentBytes, NO_DEPENDENCY } from "../../calls/replies/dependencies.ts";
import { errorReply } from "../../calls/replies/refusals.ts";
import type { Reply } from "../../calls/replies/replies.ts";
import type { Lapse } from "../../calls/scheduling/turn.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import type { Statistics } from "../admin/statistics.ts";
import { type ClientSocket, SHORT_WRITE_BYTES, writeShort } from "./client-socket.ts";
import { PushJoiner } from "./push-joiner.ts";
import type { TableTime } from "./table-time.ts";

/** How much of a long reply is written to the socket at a time. */
const PART_BYTES = 1024 * 1024;
/** A marker that is stored in `#ranges` in place of a reply count. It means: write the next long reply from `#long` here. */
const LONG = -1;
/**
 * A marker that is stored in `#ranges` in place of a reply count.
 * It means: write the next batch of push messages from `#long` here.
 */
const PUSHES = -2;
/** After all output is sent, a client that keeps its side open is closed once it has been silent for this long. */
const LINGER_MS = 250;
/** When a connection is being closed, a client that keeps sending is cut off after this many periods of LINGER_MS. */
const MAX_LINGER_COUNT = 8;

const joiner = new PushJoiner();

interface OutputDeps {
  readonly statistics: Statistics;
  readonly time: Pick<TableTime, "deferWrite">;
}

export class Output {
  /** The size of the output that was added in this turn. */
  turnBytes = 0;
  readonly #socket: ClientSocket;
  readonly #statistics: Statistics;
  readonly #onDrained: () => void;
  readonly #time: Pick<TableTime, "deferWrite">;
  /**
   * This turn's output, as triples of numbers: start and end in the turn's reply buffer, and a count of replies.
   * The count says how many errors replace these bytes if the log write fails. With 0, the bytes are sent in any case.
   */
  readonly #ranges: number[] = [];
  /** How many elements of `#ranges` belong to this turn. The array is reused, because most turns have only one range. */
  #usedCount = 0;
  readonly #long: Reply[] = [];
  /**
   * The batch that further push messages are appended to, which is the last element of `#long`.
   * Undefined once other output follows it.
   */
  #pushes: Buffer[] | undefined;
  /** The unwritten rest of a long reply, and all output that follows it. */
  readonly #queued: Buffer[] = [];
  #queuedBytes = 0;
  #totalBytes = 0;
  #isWritingPart = false;
  /** The function that closes the socket once all output is written. */
  #end: (() => void) | undefined;
  #isDiscarding = false;

  /** @param onDrained Called when all buffered output has been handed to the kernel. */
  constructor(socket: ClientSocket, deps: OutputDeps, onDrained: () => void) {
    this.#socket = socket;
    this.#statistics = deps.statistics;
    this.#time = deps.time;
    this.#onDrained = onDrained;
    socket.on("drain", () => {
      if (!this.#isWritingPart) onDrained();
    });
  }

  /** Unsent bytes of earlier turns. */
  get unsentBytes(): number {
    return this.#isDiscarding ? 0 : this.#socket.writableLength + this.#queuedBytes;
  }

  /** The total bytes sent. It grows as the client reads, in steps of at most one part of a long reply. */
  get sentBytes(): number {
    return this.#totalBytes - this.unsentBytes;
  }

  /** Whether the socket has buffered output, so that progress depends on the client reading it. */
  get awaitsClient(): boolean {
    return !this.#isDiscarding && this.#socket.writableLength > 0;
  }

  /** Whether output is buffered, so that `onDrained` will be called. */
  get isDraining(): boolean {
    return this.#isWritingPart || this.#socket.writableNeedDrain;
  }

  /**
   * Adds the bytes `[start, end)` of the turn's reply buffer to this connection's output.
   * @param count How many replies in these bytes must be replaced by errors if the turn's log write fails.
   */
  addRange(start: number, end: number, count: number): void {
    if (end === start) return;
    this.turnBytes += end - start;
    const ranges = this.#ranges;
    const last = this.#usedCount - 3;
    if (count === 0 && last >= 0 && ranges[last + 2] === 0 && ranges[last + 1] === start) ranges[last + 1] = end;
    else this.#push(start, end, count);
  }

  addLong(reply: Reply): void {
    this.turnBytes += sizeOfPieces(reply);
    this.#push(0, 0, LONG);
    if (!this.#isDiscarding) this.#long.push(reply);
  }

  addPush(bytes: Buffer): void {
    if (this.#isDiscarding) return;
    this.turnBytes += bytes.length;
    if (this.#pushes !== undefined) {
      this.#pushes.push(bytes);
      return;
    }
    this.#push(0, 0, PUSHES);
    this.#pushes = [bytes];
    this.#long.push(this.#pushes);
  }

  /**
   * Writes the turn's output to the socket. If `error` is set, the turn's writes were undone, and the error replaces each reply
   * counted by `addRange`. Returns the number of replaced replies.
   */
  write(reply: ReplyWriter, error: string | undefined): number {
    const ranges = this.#ranges;
    const usedCount = this.#usedCount;
    if (usedCount === 0) return 0;
    this.#statistics.outputBytes += this.turnBytes;
    this.#totalBytes += this.turnBytes;
    this.#usedCount = 0;
    this.#pushes = undefined;
    this.turnBytes = 0;
    if (this.#isDiscarding) return 0;
    let revokedCount = 0;
    for (let i = 0; i < usedCount; i += 3) {
      const count = ranges[i + 2] as number;
      if (count === LONG) this.#enqueue(this.#long.shift() as Reply);
      else if (count === PUSHES) this.#writePushes(this.#long.shift() as Reply);
      else if (error !== undefined && count > 0) {
        this.#enqueue(new Array(count).fill(errorReply(error)));
        revokedCount += count;
      } else {
        const start = ranges[i] as number;
        // Merge adjacent ranges into one socket write.
        while (error === undefined && i + 3 < usedCount && ranges[i + 3] === ranges[i + 1]) i += 3;
        this.#writeRange(reply, start, ranges[i + 1] as number);
      }
    }
    return revokedCount;
  }

  /**
   * Checks whether any reply of this turn must wait for a commit or a lease.
   * If so, removes all of this turn's output and returns it, to be queued in order. Otherwise returns an empty list.
   */
  takeHeld({ buf }: ReplyWriter, lapse: Lapse): DependentBytes[] {
    if (!this.#hasHeld(lapse)) return [];
    const long = [...this.#long];
    const ranges: DependentBytes[][] = [];
    for (let i = 0; i < this.#usedCount; i += 3) {
      const [start = 0, end = 0, count] = this.#ranges.slice(i, i + 3);
      if (count === LONG || count === PUSHES)
        ranges.push((long.shift() ?? []).map((bytes) => ({ bytes, dependency: NO_DEPENDENCY, count: 1 })));
      else ranges.push(lapse.dependencies.cut({ buf, start, end }, lapse.gate));
    }
    this.#usedCount = 0;
    this.#long.length = 0;
    this.#pushes = undefined;
    this.turnBytes = 0;
    return ranges.flat();
  }

  #hasHeld({ dependencies, gate }: Lapse): boolean {
    const ranges = this.#ranges;
    for (let i = 0; i < this.#usedCount; i += 3) {
      const isInTurn = ranges[i + 2] !== LONG && ranges[i + 2] !== PUSHES;
      if (isInTurn && dependencies.isHeld(ranges[i] as number, ranges[i + 1] as number, gate)) return true;
    }
    return false;
  }

  /** Drops all queued and future output. Called when the socket has closed. */
  discard(): void {
    this.#isDiscarding = true;
    this.#isWritingPart = false;
    this.#queued.length = 0;
  }

  /** Closes the socket both ways once all is sent. */
  end(): void {
    this.#endBy(() => this.#socket.destroySoon());
  }

  /**
   * Like `end`, but keeps reading for a while before closing. If input reached a closed socket, the kernel would send a TCP
   * reset, and the client could lose its last replies.
   */
  linger(clock: Clock): void {
    const socket = this.#socket;
    if (this.#end !== undefined) return;
    let timer: Timer | undefined;
    let leftCount = MAX_LINGER_COUNT;
    const closeWhenSilent = () => {
      const { bytesRead } = socket;
      const poll = () => (socket.bytesRead === bytesRead || --leftCount === 0 ? socket.destroy() : closeWhenSilent());
      // Read the socket once more (`setImmediate`) before deciding that the client is silent.
      // If this process was stalled, input may be waiting.
      timer = clock.after(LINGER_MS, () => setImmediate(poll));
    };
    socket.on("close", () => timer?.cancel());
    socket.resume();
    this.#endBy(() => socket.end(closeWhenSilent));
  }

  #endBy(end: () => void): void {
    if (this.#end !== undefined) return;
    this.#end = end;
    if (!this.#isWritingPart) end();
  }

  #push(start: number, end: number, count: number): void {
    const at = this.#usedCount;
    this.#ranges[at] = start;
    this.#ranges[at + 1] = end;
    this.#ranges[at + 2] = count;
    this.#usedCount = at + 3;
    this.#pushes = undefined;
  }

  #writePushes(pushes: Reply): void {
    if (sizeOfPieces(pushes) > PART_BYTES) this.#enqueue(pushes);
    else if (this.#isWritingPart) this.#enqueue([joiner.join(pushes)]);
    else {
      this.#statistics.writeCount++;
      this.#socket.write(joiner.join(pushes));
    }
  }

  #writeRange(reply: ReplyWriter, start: number, end: number): void {
    const { buf } = reply;
    const sizeBytes = end - start;
    this.#statistics.writeCount++;
    // Write large output in parts.
    // With a single socket write, no memory would be freed and no progress seen until the client had read everything.
    const isInParts = this.#isWritingPart || this.#socket.writableLength + sizeBytes > 2 * PART_BYTES;
    if (sizeBytes <= SHORT_WRITE_BYTES && !isInParts) {
      writeShort(this.#socket, buf, start, end);
      return;
    }
    // Send a slice without copying if the ReplyWriter will not reuse its buffer.
    // But copy a slice that is under half of the buffer, because it would keep the whole buffer alive.
    const isOurs = reply.isBufferDisposable && 2 * sizeBytes >= buf.length;
    const bytes = isOurs ? buf.subarray(start, end) : Buffer.from(buf.subarray(start, end));
    if (isInParts) this.#enqueue([bytes]);
    else this.#socket.write(bytes);
  }

  #enqueue(pieces: Reply): void {
    for (const piece of pieces) {
      if (piece.length <= 2 * PART_BYTES) this.#queued.push(piece);
      else for (let at = 0; at < piece.length; at += PART_BYTES) this.#queued.push(piece.subarray(at, at + PART_BYTES));
    }
    this.#queuedBytes += sizeOfPieces(pieces);
    if (!this.#isWritingPart) this.#writePart();
  }

  #writePart(): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    this.#isWritingPart = this.#queued.length > 0;
    if (!this.#isWritingPart) {
      this.#end?.();
      this.#onDrained();
      return;
    }
    this.#statistics.writeCount++;
    const leftBytes = this.#queuedBytes - PART_BYTES;
    socket.cork();
    for (let isLast = false; !isLast;) {
      const piece = this.#queued.shift() as Buffer;
      this.#queuedBytes -= piece.length;
      isLast = this.#queued.length === 0 || this.#queuedBytes <= leftBytes;
      socket.write(piece, isLast ? () => this.#time.deferWrite(() => this.#writePart()) : undefined);
    }
    socket.uncork();
  }
}
