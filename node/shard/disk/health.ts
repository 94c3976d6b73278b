/**
 * The state of the disk as a node reports it in its log, its metrics and its heartbeats. It refuses no write: room.ts does.
 *
 *   Ok → Low            the room left is below `lowBytes`
 *      → Full           writes are refused for lack of space
 *      → WriteFailed    the log could not be written for another reason, such as EIO or EROFS
 *
 * A worse state is reported at once. A better one is reported only after it has lasted, because compactions and
 * log retention free and take space all the time.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { DiskReport, DiskState } from "../../meta/reports/disk-report.ts";

/** An improvement of the disk's state is reported after it has lasted this long, provided that there is plenty of free space. */
const QUICK_RECOVERY_MS = 5000;
/** An improvement of the disk's state is reported only after this long if space is still low, or after a disk quota or I/O error. */
const SLOW_RECOVERY_MS = 60_000;
/** `Low` ends only when the room is this many times the threshold. */
const LOW_HYSTERESIS = 1.5;

const SEVERITY: Readonly<Record<DiskState, number>> = { Ok: 0, Low: 1, WriteFailed: 2, Full: 3 };

export interface DiskMeasure {
  readonly sizeBytes: number;
  readonly availableBytes: number;
  /** The bytes that clients can still write before their writes are refused. */
  readonly roomBytes: number;
  /** Clients' writes are refused below this much available space. */
  readonly floorBytes: number;
  /** Disk space is low if `roomBytes` is below this. */
  readonly lowBytes: number;
  readonly isFull: boolean;
}

export interface DiskHealthDeps {
  readonly clock: Clock;
  readonly logger: Pick<Logger, "info" | "warn" | "error">;
  /** Tries a small write, and rejects with the file system's error. */
  readonly probe: () => Promise<void>;
}

export class DiskHealth {
  state: DiskState = "Ok";
  /** Failed writes of the log or the database since the start. */
  failureCount = 0;
  readonly #deps: DiskHealthDeps;
  /** The error code of the last failed write, until the state has recovered. */
  #errorCode: string | undefined;
  /** When the present state, or a worse one, was last seen; monotonic ms. */
  #seenMs = 0;
  #isProbing = false;
  #measure: DiskMeasure | undefined;

  constructor(deps: DiskHealthDeps) {
    this.#deps = deps;
  }

  get report(): DiskReport {
    const { sizeBytes = 0, availableBytes = 0 } = this.#measure ?? {};
    const count = (bytes: number): number => Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(bytes)));
    const report = { state: this.state, sizeBytes: count(sizeBytes), availableBytes: count(availableBytes) };
    return this.#errorCode === undefined ? report : { ...report, errorCode: this.#errorCode };
  }

  /** Records that a write to the log or the database failed with `errorCode`, such as ENOSPC. */
  noteFailure(errorCode: string): void {
    this.failureCount++;
    this.#errorCode = errorCode;
    this.#observe(stateOfError(errorCode), SLOW_RECOVERY_MS);
  }

  /**
   * Call this when the watermark changes.
   * The next `update` may then report a better state without delay, unless a write has failed.
   * This matters at startup, when a node briefly has the default watermark before it gets the cluster's.
   * A small disk counts as full during that moment, and the usual delay would keep the node from leading any slot.
   */
  noteNewWatermark(): void {
    if (this.#errorCode === undefined) this.#seenMs = Number.NEGATIVE_INFINITY;
  }

  /** Updates the disk's state from a new measurement. Call it once a second. */
  update(measure: DiskMeasure): void {
    this.#measure = measure;
    const isLow = measure.roomBytes < (this.state === "Ok" ? 1 : LOW_HYSTERESIS) * measure.lowBytes;
    // If the measurement confirms that the disk is full, forget the out-of-space error.
    // Later measurements will show when the disk recovers, so no test write is needed.
    if (measure.isFull && stateOfError(this.#errorCode ?? "") === "Full") this.#errorCode = undefined;
    const state = measure.isFull ? "Full" : (this.#probe() ?? (isLow ? "Low" : "Ok"));
    // After a disk quota or I/O error, wait longer before reporting recovery. One successful test write does not prove much.
    const isDoubtful = this.#errorCode !== undefined && this.#errorCode !== "ENOSPC";
    this.#observe(state, isLow || isDoubtful ? SLOW_RECOVERY_MS : QUICK_RECOVERY_MS);
  }

  /**
   * After a failed write, starts a test write, whose failure prolongs the error's state. Returns that state while an earlier
   * test write has not ended.
   * The test is needed because free space does not reveal a quota or a read-only file system, and an idle node writes no log.
   */
  #probe(): DiskState | undefined {
    if (this.#errorCode === undefined) return undefined;
    const errorCode = this.#errorCode;
    if (this.#isProbing) return stateOfError(errorCode);
    this.#isProbing = true;
    void this.#deps
      .probe()
      .catch(() => {
        this.#errorCode ??= errorCode;
        this.#observe(stateOfError(errorCode), SLOW_RECOVERY_MS);
      })
      .finally(() => {
        this.#isProbing = false;
      });
    return undefined;
  }

  #observe(state: DiskState, recoveryMs: number): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (SEVERITY[state] < SEVERITY[this.state] && nowMs - this.#seenMs < recoveryMs) return;
    this.#seenMs = nowMs;
    if (state === this.state) return;
    const before = this.state;
    this.state = state;
    if (SEVERITY[state] <= SEVERITY.Low) this.#errorCode = undefined;
    this.#log(before);
  }

  #log(before: DiskState): void {
    const { logger } = this.#deps;
    const { sizeBytes, availableBytes, floorBytes } = this.#measure ?? {};
    const fields = { sizeBytes, availableBytes, requiredBytes: floorBytes, errorCode: this.#errorCode };
    if (this.state === "Full") {
      logger.error(fields, "the disk is full: writes are refused; enlarge the volume or delete data");
    } else if (this.state === "WriteFailed") {
      logger.error(fields, "the disk fails writes: check the volume and the kernel log");
    } else {
      if (before !== "Ok" && before !== "Low") logger.info(fields, "the disk accepts writes again");
      if (this.state === "Low") logger.warn(fields, "disk space is low: enlarge the volume or delete data");
      else if (before === "Low") logger.info(fields, "disk space is no longer low");
    }
  }
}

function stateOfError(errorCode: string): DiskState {
  return errorCode === "ENOSPC" || errorCode === "EDQUOT" ? "Full" : "WriteFailed";
}
