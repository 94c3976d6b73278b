/** The port through which the log and the database report their calls to the disk, so that a stalled disk is noticed. */

/** `logWrite` is a write or a sync of the binlog. */
export type BlockingCall = "logWrite" | "other";

export interface DiskCalls {
  /** Call this before a call that blocks the thread, and `end` after it. Such calls do not nest. */
  begin(call: BlockingCall): void;
  end(): void;
  /** Observes a call that runs on another thread, and returns the same promise. */
  watch<T>(kind: "sync" | "read", call: Promise<T>): Promise<T>;
}

export const UNWATCHED_CALLS: DiskCalls = { begin() {}, end() {}, watch: (_, call) => call };

/** Runs a blocking call to the disk, and reports its start and its end. */
export function runBlocking<T>(calls: DiskCalls, call: BlockingCall, run: () => T): T {
  calls.begin(call);
  try {
    return run();
  } finally {
    calls.end();
  }
}
