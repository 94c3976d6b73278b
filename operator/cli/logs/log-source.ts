/** The interface to one process's log, and the roles and levels by which logs are filtered. */

export const LOG_ROLES: readonly string[] = ["node", "manager", "etcd", "archiver", "restore", "replicator"];
export const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;

export type LogLevel = (typeof LOG_LEVELS)[number];

export interface RawLine {
  readonly text: string;
  /** The line's Unix time in milliseconds. Set only if the log source adds its own timestamps, as the kubelet does. */
  readonly timeMs?: number;
}

export interface LogRead {
  /** The Unix time in milliseconds from which log lines are wanted. A log source may skip older lines, but need not. */
  readonly sinceMs: number | undefined;
  /** Wait for more lines until the process ends or the signal aborts. */
  readonly follows: boolean;
  readonly signal: AbortSignal;
}

export interface LogSource {
  /** The name of the pod or process. For a pod's additional containers, the name is `pod/container`. */
  readonly name: string;
  /** Another name that selects this log. A local node has the name that `pika status` and the console show. */
  readonly alias?: string | undefined;
  readonly role: string;
  /**
   * Whether `read` may yield more lines. False once the process has exited and its whole log was read.
   * It becomes true again when the process restarts.
   */
  readonly hasMore: boolean;
  /** Yields the lines that earlier calls have not returned yet. @throws OperatingError */
  read(options: LogRead): AsyncIterable<RawLine>;
}
