/**
 * What one connection sends: ranges of the turn's buffer and long replies in their own pieces, in order, written at the
 * end of the turn. A long reply is not copied, and reaches the socket a part in each turn.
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

/** What the socket is given of a long reply at once. */
const PART_BYTES = 1024 * 1024;
/** In place of a range's count: the next long reply stands here. */
const LONG = -1;
/** The same for a run of pushes. */
const PUSHES = -2;
/** A client that has been sent everything and keeps its side open is closed once it has been silent for so long. */
const LINGER_MS = 250;
/** One that keeps sending is closed after so many of those periods. */
const MAX_LINGER_COUNT = 8;

const joiner = new PushJoiner();

interface OutputDeps {
  readonly statistics: Statistics;
  readonly time: Pick<TableTime, "deferWrite">;
}

export class Output {
  /** The size of what was added in this turn. */
  turnBytes = 0;
  readonly #socket: ClientSocket;
  readonly #statistics: Statistics;
  readonly #onDrained: () => void;
  readonly #time: Pick<TableTime, "deferWrite">;
  /** Start, end and count of replies of each range. A count of 0: these are in the log already, or need not be. */
  readonly #ranges: number[] = [];
  /** How much of that array is of this turn. It is used again, since most turns have one range. */
  #usedCount = 0;
  readonly #long: Reply[] = [];
  /** The last of `#long`, while the last range is a run of pushes. */
  #pushes: Buffer[] | undefined;
  /** The rest of a long reply, and all that came behind it. */
  readonly #queued: Buffer[] = [];
  #queuedBytes = 0;
  #totalBytes = 0;
  #isWritingPart = false;
  /** What ends the socket once all is written. */
  #end: (() => void) | undefined;
  #isDiscarding = false;

  /** @param onDrained is called when output that had to wait is with the system. */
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

  /** It grows as the client reads, by a part at most at a time. */
  get sentBytes(): number {
    return this.#totalBytes - this.unsentBytes;
  }

  /** Whether output waits for the client to read, and not for the node to write. */
  get awaitsClient(): boolean {
    return !this.#isDiscarding && this.#socket.writableLength > 0;
  }

  /** Whether `onDrained` is to come. */
  get isDraining(): boolean {
    return this.#isWritingPart || this.#socket.writableNeedDrain;
  }

  /** @param count of the replies in the range that become errors if the turn cannot be logged. */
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

  /** The turn has ended. With an error its writes were undone, and each counted reply is that error: returns how many. */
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
        // Ranges between which nobody else has written go out with one call.
        while (error === undefined && i + 3 < usedCount && ranges[i + 3] === ranges[i + 1]) i += 3;
        this.#writeRange(reply, start, ranges[i + 1] as number);
      }
    }
    return revokedCount;
  }

  /** Takes back all that was added in this turn, if any of it must be held. */
  takeHeld({ buf }: ReplyWriter, lapse: Lapse): DependentBytes[] {
    if (!this.#hasHeld(lapse)) return [];
    const long = [...this.#long];
    const ranges: DependentBytes[][] = [];
    for (let i = 0; i < this.#usedCount; i += 3) {
      const [start = 0, end = 0, count] = this.#ranges.slice(i, i + 3);
      if (count === LONG || count === PUSHES)
        ranges.push((long.shift() ?? []).map((bytes) => ({ bytes, dependency: NO_DEPENDENCY })));
      else ranges.push(lapse.dependencies.cut(buf, start, end));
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

  /** The socket is closed: all that waits, and all that comes, is dropped. */
  discard(): void {
    this.#isDiscarding = true;
    this.#isWritingPart = false;
    this.#queued.length = 0;
  }

  /** Closes the socket both ways once all is sent. */
  end(): void {
    this.#endBy(() => this.#socket.destroySoon());
  }

  /** As `end`, but reads on for a while: input for a closed socket resets it, which destroys replies on their way. */
  linger(clock: Clock): void {
    const socket = this.#socket;
    if (this.#end !== undefined) return;
    let timer: Timer | undefined;
    let leftCount = MAX_LINGER_COUNT;
    const closeWhenSilent = () => {
      const { bytesRead } = socket;
      const look = () => (socket.bytesRead === bytesRead || --leftCount === 0 ? socket.destroy() : closeWhenSilent());
      // The sockets are read before the look, in case this process stood still.
      timer = clock.after(LINGER_MS, () => setImmediate(look));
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
    // A socket would send all that waits in one write, and neither free nor report any of it before the end.
    const isInParts = this.#isWritingPart || this.#socket.writableLength + sizeBytes > 2 * PART_BYTES;
    if (sizeBytes <= SHORT_WRITE_BYTES && !isInParts) {
      writeShort(this.#socket, buf, start, end);
      return;
    }
    // No copy is made where the buffer is given away, unless a small part would keep a huge one alive.
    const isOurs = reply.isGivenAway && 2 * sizeBytes >= buf.length;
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
    for (let isLast = false; !isLast; ) {
      const piece = this.#queued.shift() as Buffer;
      this.#queuedBytes -= piece.length;
      isLast = this.#queued.length === 0 || this.#queuedBytes <= leftBytes;
      socket.write(piece, isLast ? () => this.#time.deferWrite(() => this.#writePart()) : undefined);
    }
    socket.uncork();
  }
}
