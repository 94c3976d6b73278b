/**
 * Reads the logs of pods. A log is identified by its pod's name,
 * so it continues after the container restarts or the pod is replaced.
 */

import type { LogRead, LogSource, RawLine } from "../cli/logs/log-source.ts";
import { splitLines } from "../cli/text-lines.ts";
import { MEMBER_CONTAINER } from "../resources/child-names.ts";
import { type ContainerStatus, type Pod, roleOf } from "./cluster-objects.ts";
import type { Kubectl } from "./kubectl.ts";

type Streamer = Pick<Kubectl, "stream">;

export class PodLogs {
  readonly #kubectl: Streamer;
  #known = new Map<string, ContainerLog>();

  constructor(kubectl: Streamer) {
    this.#kubectl = kubectl;
  }

  /** Returns a log source for each of the operator's containers in `pods` that has started. Sidecars are left out. */
  list(pods: readonly Pod[]): LogSource[] {
    const present = new Set(pods.map(({ metadata }) => metadata.name));
    this.#known = new Map([...this.#known].filter(([, log]) => present.has(log.pod)));
    return pods.flatMap((pod) => {
      const role = roleOf(pod);
      const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
      const own = [...initContainerStatuses, ...containerStatuses].filter(
        ({ name }) => name === role || name === MEMBER_CONTAINER,
      );
      return own.filter(hasStarted).map((status) => {
        const key = `${pod.metadata.name}/${status.name}`;
        const log = this.#known.get(key) ?? new ContainerLog({ pod: pod.metadata.name, role }, status, this.#kubectl);
        this.#known.set(key, log);
        log.status = status;
        return log;
      });
    });
  }
}

function hasStarted({ state, lastState }: ContainerStatus): boolean {
  return (state?.running ?? state?.terminated ?? lastState?.terminated) !== undefined;
}

/**
 * Matches a log line with the kubelet's timestamp.
 * The fraction is later padded to nine digits, so that timestamps compare as strings.
 */
const STAMPED = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d) (.*)$/s;

class ContainerLog implements LogSource {
  readonly name: string;
  readonly pod: string;
  readonly role: string;
  status: ContainerStatus;
  readonly #kubectl: Streamer;
  /**
   * The newest timestamp yielded so far, and how many yielded lines had exactly that timestamp.
   * The next read uses both to skip duplicates.
   */
  #last = { stamp: "", timeMs: 0, count: 0 };
  /**
   * A container has a separate log for each of its runs. These fields identify runs, as returned by `instanceOf`.
   * `#begun` is the latest run whose log we started to read. `#finished` is the latest run whose log we read to the end.
   */
  #begun: string | undefined;
  #finished: string | undefined;

  constructor(
    { pod, role }: { readonly pod: string; readonly role: string },
    status: ContainerStatus,
    kubectl: Streamer,
  ) {
    this.name = status.name === role ? pod : `${pod}/${status.name}`;
    this.pod = pod;
    this.role = role;
    this.status = status;
    this.#kubectl = kubectl;
  }

  get hasMore(): boolean {
    return this.#finished !== instanceOf(this.status);
  }

  async *read(options: LogRead): AsyncGenerator<RawLine> {
    const { status } = this;
    // After a container restart, first read the log of the previous run (`--previous`), which shows why it crashed.
    // Skip this for a container that is still waiting to restart. Its current log is that of the crashed run.
    const hasPrevious = status.lastState?.terminated !== undefined && status.state?.waiting === undefined;
    if (hasPrevious && this.#begun !== instanceOf(status)) {
      try {
        yield* this.#stream(["--previous"], options);
      } catch {
        // Ignore the error, because the kubelet may have removed the previous container's log.
        // A real problem, such as a missing permission, also fails the read of the current log below.
      }
    }
    this.#begun = instanceOf(status);
    yield* this.#stream(options.follows ? ["--follow"] : [], options);
    if (status.state?.running === undefined) this.#finished = instanceOf(status);
  }

  async *#stream(flags: readonly string[], { sinceMs = 0, signal }: LogRead): AsyncGenerator<RawLine> {
    const given = this.#last;
    const fromMs = Math.max(sinceMs, given.timeMs);
    // `--since-time` takes whole seconds, so kubectl repeats some lines that were already read. The loop below skips them.
    const since = fromMs > 0 ? [`--since-time=${new Date(fromMs).toISOString().replace(/\.\d+/, "")}`] : [];
    const args = ["logs", `pod/${this.pod}`, `--container=${this.status.name}`, "--timestamps", ...since, ...flags];
    let repeatedCount = 0;
    for await (const line of splitLines(this.#kubectl.stream(args, { signal }))) {
      const [, seconds, fraction = "", zone, text = ""] = STAMPED.exec(line) ?? [];
      const wholeMs = Date.parse(`${seconds}${zone}`);
      // Skip a line without a timestamp. It is not from the container, but is the kubelet's message that it has no log.
      if (Number.isNaN(wholeMs)) continue;
      const nanos = fraction.padEnd(9, "0");
      const stamp = `${new Date(wholeMs).toISOString()}${nanos}`;
      if (stamp < given.stamp || (stamp === given.stamp && repeatedCount++ < given.count)) continue;
      const timeMs = wholeMs + Number(nanos.slice(0, 3));
      if (stamp >= this.#last.stamp)
        this.#last = { stamp, timeMs, count: stamp === this.#last.stamp ? this.#last.count + 1 : 1 };
      yield { text, timeMs };
    }
  }
}

function instanceOf({ containerID, restartCount }: ContainerStatus): string {
  return `${containerID} ${restartCount}`;
}
