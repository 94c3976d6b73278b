/**
 * Detects that a write keeps failing because its command is too large for the target.
 * A server rejects such a command by closing the connection, or with an OOM error. Both also happen in a temporary outage.
 * So a command counts as too large only after it has failed several times in a row, while small test writes in between have
 * succeeded. Redis sends a protocol error before it closes the connection. If that reply arrives, it counts as such a failure too.
 */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { errorReplyOf, isProtocolError } from "../server.ts";

/** A failed attempt to write a value, or a batch of its pieces. */
export interface FailedWrite {
  /** The index of the failed batch, for a value that is written in pieces. `WHOLE` if the value was sent in one command. */
  readonly batch: number;
  /** The size of the largest command in the failed write. */
  readonly sizeBytes: number;
  readonly error: unknown;
}

/** The value of `FailedWrite.batch` if the whole value was sent in one command. */
export const WHOLE = -1;
/** A failed command of up to this size is never suspected of being too large. No server's request size limit can be set lower. */
const SAFE_BYTES = 1024 * 1024;
const WHOLE_TRIES = 2;
const PIECE_TRIES = 3;
const MAX_SUSPECTS = 10_000;

export class OversizedPieces {
  /** The keys that may be oversized, each with its last failed write and the number of consecutive failures of that write. */
  readonly #suspects = new Map<string, FailedWrite & { readonly count: number }>();
  readonly #tries = new SerialQueue();

  note(key: Buffer, write: FailedWrite): void {
    const { batch, sizeBytes, error } = write;
    const isClosedOrFull = codeOf(error) === "Interrupted" && /^(OOM|$)/.test(errorReplyOf(error));
    if (sizeBytes <= SAFE_BYTES || !(isClosedOrFull || isProtocolError(error))) return;
    const name = key.toString("latin1");
    const before = this.#suspects.get(name);
    this.#suspects.set(name, { ...write, count: before?.batch === batch ? before.count + 1 : 1 });
    const [oldest = ""] = this.#suspects.keys();
    if (this.#suspects.size > MAX_SUSPECTS) this.#suspects.delete(oldest);
  }

  isSuspect(key: Buffer): boolean {
    return this.#find(key) !== undefined;
  }

  /** Whether the key's value must be written in pieces, because earlier failures suggest that it is too large for one command. */
  needsPieces(key: Buffer): boolean {
    const failure = this.#find(key);
    return failure !== undefined && (failure.batch !== WHOLE || failure.count >= WHOLE_TRIES);
  }

  /**
   * Returns a permanent `Refused` error once the same batch of the key's pieces has failed PIECE_TRIES times in a row.
   * Until then, returns undefined, and the caller retries.
   */
  refusalOf(key: Buffer): OperatingError | undefined {
    const failure = this.#find(key);
    if (failure === undefined || failure.batch === WHOLE || failure.count < PIECE_TRIES) return undefined;
    const piece = `a piece of ${formatBytes(failure.sizeBytes)}, which is probably above its limit for a command`;
    return new OperatingError("Refused", `the target does not take ${piece} (${messageOf(failure.error)})`);
  }

  /**
   * Runs `work`, the retry of a value that may be too large for the target. Such retries run one at a time.
   * A value that really is too large makes the server close the shared connection.
   * Other retries in flight would then fail too, and be wrongly blamed.
   */
  tryAlone<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#tries.run(work);
  }

  #find(key: Buffer) {
    return this.#suspects.size === 0 ? undefined : this.#suspects.get(key.toString("latin1"));
  }
}
