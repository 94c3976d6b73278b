/**
 * Decides how long a leader pauses before it retries a snapshot copy that was outrun. Pure.
 * A copy is outrun if the leader logs more during the copy than it retains.
 * The entries that follow the snapshot are then gone, so the replica needs another snapshot.
 *
 * Invariants
 * 1. The first failure causes no pause. A later one causes none if much less was logged than during the previous attempt.
 *    That is typical of a resumed copy.
 * 2. Each remaining failure doubles the pause, up to a limit.
 * 3. A pause ends early if `copyLogBytes` or the bandwidth is raised, the node logs much less, or the slot takes no writes.
 *    The last case includes a slot that cannot commit without this replica.
 */

/** The leader's state at one moment. */
export interface LogSample {
  /** When the sample was taken, in monotonic ms. */
  readonly atMs: number;
  /** The bytes that the node has logged for all slots. */
  readonly writtenBytes: number;
  /** The index of the slot's last entry. */
  readonly lastIndex: number;
  readonly copyLogBytes: number;
  readonly bandwidthMiBps: number;
}

const FIRST_PAUSE_MS = 10_000;
const MAX_PAUSE_MS = 300_000;
/** A pause is at least this many times as long as the failed copy, even beyond `MAX_PAUSE_MS`. */
const PAUSE_PER_COPY = 2;
/** During a pause, the node's write rate is measured over periods of this length. */
const WINDOW_MS = 5000;
/** The node logs "much less" if it logs under this fraction of the bytes that it logged during the failed copy. */
const IMPROVED_SHARE = 0.75;

interface Failure {
  readonly end: LogSample;
  readonly durationMs: number;
  readonly loggedBytes: number;
}

export class CopyBackoff {
  #start: LogSample | undefined;
  #failure: Failure | undefined;
  #pauseCount = 0;
  #pause: CopyPause | undefined;

  noteStarted(now: LogSample): void {
    this.#start = now;
  }

  /**
   * Records that the last copy failed because the log entries after its snapshot were deleted.
   * Returns whether the next copy must wait.
   * A second call for the same copy does nothing, and returns false.
   */
  noteOutrun(end: LogSample): boolean {
    const [start, previous] = [this.#start, this.#failure];
    if (start === undefined) return false;
    const failure = { end, durationMs: end.atMs - start.atMs, loggedBytes: end.writtenBytes - start.writtenBytes };
    this.#start = undefined;
    this.#failure = failure;
    if (previous === undefined || isRaised(start, end) || failure.loggedBytes < IMPROVED_SHARE * previous.loggedBytes)
      return false;
    const firstMs = Math.max(FIRST_PAUSE_MS, PAUSE_PER_COPY * failure.durationMs);
    this.#pause = new CopyPause(failure, Math.max(firstMs, Math.min(MAX_PAUSE_MS, firstMs * 2 ** this.#pauseCount++)));
    return true;
  }

  /**
   * Returns the pause that must precede the next copy, if any, and clears it.
   * Only the calling stream waits. If the replica reconnects during the pause, its new stream starts the copy at once.
   */
  takePause(): CopyPause | undefined {
    const pause = this.#pause;
    this.#pause = undefined;
    return pause;
  }

  noteInSync(): void {
    this.#start = undefined;
    this.#failure = undefined;
    this.#pause = undefined;
    this.#pauseCount = 0;
  }
}

export class CopyPause {
  readonly #failure: Failure;
  readonly #untilMs: number;
  #windowStart: LogSample;

  constructor(failure: Failure, pauseMs: number) {
    this.#failure = failure;
    this.#untilMs = failure.end.atMs + pauseMs;
    this.#windowStart = failure.end;
  }

  /** Takes a new sample, and returns whether the pause is over. */
  advance(now: LogSample): boolean {
    const { end, durationMs, loggedBytes } = this.#failure;
    if (now.atMs >= this.#untilMs || isRaised(end, now)) return true;
    const start = this.#windowStart;
    if (now.atMs - start.atMs < WINDOW_MS) return false;
    this.#windowStart = now;
    const expectedBytes = (durationMs * (now.writtenBytes - start.writtenBytes)) / (now.atMs - start.atMs);
    return (
      now.lastIndex === start.lastIndex || expectedBytes < Math.min(now.copyLogBytes, IMPROVED_SHARE * loggedBytes)
    );
  }
}

function isRaised(before: LogSample, now: LogSample): boolean {
  return now.copyLogBytes > before.copyLogBytes || now.bandwidthMiBps > before.bandwidthMiBps;
}
