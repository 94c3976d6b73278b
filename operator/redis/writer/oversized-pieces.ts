/**
 * Finds the values that have a piece which is too large for the target. A server closes the connection for such a command,
 * or answers OOM, and both look like interruptions that pass. So a piece counts as refused once it has failed several times
 * in a row, with a small write that succeeded in between.
 */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { errorReplyOf } from "../server.ts";

/** A write of a value that has failed. */
export interface FailedWrite {
  /** The number of its batch of pieces, or WHOLE. */
  readonly batch: number;
  /** Of its largest command. */
  readonly sizeBytes: number;
  readonly error: unknown;
}

/** In place of a batch's number, for a value that was sent in one command. */
export const WHOLE = -1;
/** No server's limit for a command can be set lower. */
const SAFE_BYTES = 1024 * 1024;
const WHOLE_TRIES = 2;
const PIECE_TRIES = 3;
const MAX_SUSPECTS = 10_000;

export class OversizedPieces {
  /** By key: its last failure, and how often in a row that write has failed. */
  readonly #suspects = new Map<string, FailedWrite & { readonly count: number }>();
  readonly #tries = new SerialQueue();

  note(key: Buffer, write: FailedWrite): void {
    const { batch, sizeBytes, error } = write;
    if (sizeBytes <= SAFE_BYTES || codeOf(error) !== "Interrupted" || !/^(OOM|$)/.test(errorReplyOf(error))) return;
    const name = key.toString("latin1");
    const before = this.#suspects.get(name);
    this.#suspects.set(name, { ...write, count: before?.batch === batch ? before.count + 1 : 1 });
    const [oldest = ""] = this.#suspects.keys();
    if (this.#suspects.size > MAX_SUSPECTS) this.#suspects.delete(oldest);
  }

  isSuspect(key: Buffer): boolean {
    return this.#find(key) !== undefined;
  }

  /** Whether the value should no longer be sent in one command. */
  needsPieces(key: Buffer): boolean {
    const failure = this.#find(key);
    return failure !== undefined && (failure.batch !== WHOLE || failure.count >= WHOLE_TRIES);
  }

  /** Undefined while the value deserves another try. */
  refusalOf(key: Buffer): OperatingError | undefined {
    const failure = this.#find(key);
    if (failure === undefined || failure.batch === WHOLE || failure.count < PIECE_TRIES) return undefined;
    const piece = `a piece of ${formatBytes(failure.sizeBytes)}, which is probably above its limit for a command`;
    return new OperatingError("Refused", `the target does not take ${piece} (${messageOf(failure.error)})`);
  }

  /** Suspects are tried one at a time, because they may share a connection that only one of them breaks. */
  tryAlone<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#tries.run(work);
  }

  #find(key: Buffer) {
    return this.#suspects.size === 0 ? undefined : this.#suspects.get(key.toString("latin1"));
  }
}
