/**
 * Loads the bodies of large entries, which the in-memory tail does not hold. Bodies are read on the thread pool and checked in
 * steps, one body at a time. They are cached only by weak references, so the garbage collector can always free them.
 */

import { crc32 } from "../base/bytes/crc32.ts";
import type { Pace } from "../base/time/pace.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { FileSystem } from "./file-system.ts";
import type { Segment } from "./log-index.ts";
import { RECORD_HEADER_BYTES } from "./segment.ts";

/** How much of a large entry is read at once, and checksummed in one turn. */
const LOAD_STEP_BYTES = 1024 * 1024;

/**
 * Up to this size, a body that was just written from several buffers is concatenated in memory instead of read from the file.
 * Copying this much takes 1 to 2 ms.
 */
const MAX_JOINED_BYTES = 2 * 1024 * 1024;

/** Where a record lies. */
export interface RecordPlace {
  readonly segment: Segment;
  readonly offset: number;
}

/** A record's place, with the size and CRC of its body as given in the record header. */
export interface LargeRecord extends RecordPlace {
  readonly sizeBytes: number;
  readonly crc: number;
}

export class LargeBodies {
  readonly #files: FileSystem;
  readonly #pace: Pace;
  readonly #known = new WeakMap<Segment, Map<number, WeakRef<Buffer>>>();
  readonly #written: { readonly place: RecordPlace; readonly pieces: readonly Buffer[] }[] = [];
  #loading: Promise<void> | undefined;
  #failed: RecordPlace | undefined;
  readonly #memory: WorkingMemory;

  constructor(files: FileSystem, pace: Pace, memory: WorkingMemory) {
    this.#memory = memory;
    this.#pace = pace;
    this.#files = files;
  }

  /**
   * Caches the body of a record that has just been written, so that readers need not load it from the file.
   * A body in several buffers is kept only until the end of this turn, and only if it is within MAX_JOINED_BYTES.
   */
  noteWritten(place: RecordPlace, pieces: readonly Buffer[]): void {
    if (pieces.length === 1) this.#remember(place, pieces[0] as Buffer);
    else if (pieces.reduce((sum, { length }) => sum + length, 0) <= MAX_JOINED_BYTES) {
      if (this.#written.push({ place, pieces }) === 1) queueMicrotask(() => this.#written.splice(0));
    }
  }

  /** Caches a weak reference to `body`, which must not change afterwards. */
  #remember({ segment, offset }: RecordPlace, body: Buffer): void {
    const bodies = this.#known.get(segment) ?? new Map<number, WeakRef<Buffer>>();
    this.#known.set(segment, bodies.set(offset, new WeakRef(body)));
  }

  find({ segment, offset }: RecordPlace): Buffer | undefined {
    const known = this.#known.get(segment)?.get(offset)?.deref();
    if (known !== undefined) return known;
    const written = this.#written.find(({ place }) => place.segment === segment && place.offset === offset);
    if (written === undefined) return undefined;
    const body = Buffer.concat(written.pieces);
    this.#remember(written.place, body);
    return body;
  }

  /**
   * Starts loading the record's body in steps, unless some body is already being loaded.
   * When the promise resolves, try `find` again.
   * Returns undefined if an earlier load of this body has failed.
   * The caller then uses `readNow`, to get the failure synchronously.
   */
  load(record: LargeRecord): Promise<void> | undefined {
    if (this.#failed?.segment === record.segment && this.#failed.offset === record.offset) return undefined;
    this.#loading ??= this.#readInSteps(record)
      .catch(() => undefined)
      .then((body) => {
        this.#loading = undefined;
        // A new WeakRef keeps its target alive until the microtasks end.
        // The waiting readers run before that, so they find the body.
        if (body !== undefined) this.#remember(record, body);
        else this.#failed = record;
      });
    return this.#loading;
  }

  /** Reads the body in one go. Undefined where it is damaged. */
  readNow(record: LargeRecord): Buffer | undefined {
    const body = this.#allocate(record);
    if (body === undefined) return undefined;
    const file = this.#files.open(record.segment.path, "read");
    try {
      const isWhole = file.read(body, record.offset + RECORD_HEADER_BYTES) === body.length;
      return isWhole && crc32(body, 0, body.length) === record.crc ? body : undefined;
    } finally {
      file.close();
    }
  }

  async #readInSteps(record: LargeRecord): Promise<Buffer | undefined> {
    const { segment, offset, sizeBytes, crc } = record;
    if (this.#pace.isOver()) await this.#pace.nextSlice();
    const body = this.#allocate(record);
    if (body === undefined) return undefined;
    let foundCrc = 0;
    for (let at = 0; at < sizeBytes; at += LOAD_STEP_BYTES) {
      const part = body.subarray(at, at + LOAD_STEP_BYTES);
      const readBytes = await this.#files.readInBackground(segment.path, part, offset + RECORD_HEADER_BYTES + at);
      if (readBytes < part.length) return undefined;
      await this.#pace.nextSlice();
      foundCrc = crc32(part, 0, part.length, foundCrc);
    }
    return foundCrc === crc ? body : undefined;
  }

  /** Returns a buffer for the body, or undefined if the size in the record's header is impossible. */
  #allocate({ segment, offset, sizeBytes }: LargeRecord): Buffer | undefined {
    if (offset + RECORD_HEADER_BYTES + sizeBytes > segment.sizeBytes) return undefined;
    this.#memory.makeRoom(sizeBytes);
    return Buffer.allocUnsafeSlow(sizeBytes);
  }
}
