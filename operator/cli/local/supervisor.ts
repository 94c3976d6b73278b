/**
 * Keeps the processes of a local cluster running, as Kubernetes would.
 * - A process that dies is restarted with a backoff. The backoff resets once the process has run for a while.
 * - Processes start in ascending order of `ProcessSpec.group`, and stop in the reverse order.
 * The caller supplies the function that launches a process, so this file knows nothing about nodes or managers.
 * Invariant: after `stop()`, no supervised process is running.
 */

import { backoffMs } from "../../../node/base/backoff.ts";
import type { Clock, Timer } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { describeExit, type ProcessExit } from "./exit-reason.ts";

/** Environment variables. In a set of changes, undefined removes the variable. */
export type Variables = Readonly<Record<string, string | undefined>>;

export interface ProcessSpec {
  /** A unique name, such as `node-0`. */
  readonly name: string;
  /** Lower groups start first and stop last. */
  readonly group: number;
  /** The command-line arguments of the process. A change takes effect at its next start. */
  readonly args: readonly string[];
  /** Changes to the environment that the process inherits. */
  readonly variables?: Variables;
  /** After one of these exit codes, the process is removed instead of restarted. */
  readonly finalCodes?: readonly number[];
}

export interface ChildProcess {
  readonly pid: number;
  /** Resolves when the process has exited. */
  readonly exited: Promise<ProcessExit>;
  kill(signal: "SIGTERM" | "SIGKILL"): void;
}

export type Launch = (spec: ProcessSpec) => ChildProcess;

export interface SupervisorEvents {
  onStart(name: string, pid: number): void;
  onExit(name: string, how: string, restartMs: number): void;
  /** Called when a process has exited and will not be restarted, because its exit code is in `ProcessSpec.finalCodes`. */
  onFinish?(name: string, exit: ProcessExit): void;
}

export interface SupervisorDeps {
  readonly launch: Launch;
  readonly clock: Clock;
  readonly random: () => number;
  readonly events: SupervisorEvents;
}

/** The restart backoff resets after a process has run for this long. */
const HEALTHY_AFTER_MS = 10_000;
const RESTART = { initialMs: 200, maxMs: 10_000 } as const;
/** A process that does not end after SIGTERM is killed after this long. */
const STOP_DEADLINE_MS = 15_000;

interface Managed {
  spec: ProcessSpec;
  child: ChildProcess | undefined;
  startedAtMs: number;
  attempt: number;
  restart: Timer | undefined;
  /** Set when the process is asked to stop. Resolves once it has exited. */
  ended: Promise<void> | undefined;
}

export class Supervisor {
  readonly #deps: SupervisorDeps;
  readonly #processes = new Map<string, Managed>();
  #isStopped = false;

  constructor(deps: SupervisorDeps) {
    this.#deps = deps;
  }

  /** Processes that run now. */
  running(): { readonly name: string; readonly pid: number }[] {
    return [...this.#processes.values()].flatMap(({ spec, child }) =>
      child ? [{ name: spec.name, pid: child.pid }] : [],
    );
  }

  /**
   * Starts the processes in `specs` that are new.
   * A running process is left alone, even if `specs` omits it or changes its arguments.
   */
  ensure(specs: readonly ProcessSpec[]): void {
    for (const spec of specs.toSorted((a, b) => a.group - b.group)) {
      const existing = this.#processes.get(spec.name);
      if (existing) {
        existing.spec = spec;
        continue;
      }
      const managed: Managed = {
        spec,
        child: undefined,
        startedAtMs: 0,
        attempt: 0,
        restart: undefined,
        ended: undefined,
      };
      this.#processes.set(spec.name, managed);
      this.#start(managed);
    }
  }

  /** The names of all supervised processes, including those that wait for a restart. */
  names(): string[] {
    return [...this.#processes.keys()];
  }

  /** Stops and removes a process, if it is supervised. Afterwards, `ensure` can start it again. */
  async remove(name: string): Promise<void> {
    const managed = this.#processes.get(name);
    if (managed) await this.#end(managed);
    this.#processes.delete(name);
  }

  /**
   * Stops all processes, group by group, starting with the highest group.
   * The processes of one group stop in parallel. Idempotent.
   */
  async stop(): Promise<void> {
    this.#isStopped = true;
    const groups = new Set([...this.#processes.values()].map(({ spec }) => spec.group));
    for (const group of [...groups].toSorted((a, b) => b - a)) {
      const members = [...this.#processes.values()].filter(({ spec }) => spec.group === group);
      await Promise.all(members.map((managed) => this.#end(managed)));
    }
  }

  #start(managed: Managed): void {
    if (this.#isStopped) return;
    managed.restart = undefined;
    managed.startedAtMs = this.#deps.clock.monotonicMs();
    let child: ChildProcess;
    try {
      child = this.#deps.launch(managed.spec);
    } catch (error) {
      this.#startAgain(managed, `not started: ${messageOf(error)}`);
      return;
    }
    managed.child = child;
    this.#deps.events.onStart(managed.spec.name, child.pid);
    void child.exited.then((exit) => {
      managed.child = undefined;
      if (managed.ended) return;
      const { name, finalCodes } = managed.spec;
      if (!finalCodes?.some((code) => code === exit.code)) return this.#startAgain(managed, describeExit(exit));
      this.#processes.delete(name);
      this.#deps.events.onFinish?.(name, exit);
    });
  }

  #startAgain(managed: Managed, how: string): void {
    if (this.#isStopped) return;
    const ranMs = this.#deps.clock.monotonicMs() - managed.startedAtMs;
    managed.attempt = ranMs >= HEALTHY_AFTER_MS ? 0 : managed.attempt + 1;
    const waitMs = backoffMs(RESTART, managed.attempt, this.#deps.random());
    this.#deps.events.onExit(managed.spec.name, how, waitMs);
    managed.restart = this.#deps.clock.after(waitMs, () => this.#start(managed));
  }

  #end(managed: Managed): Promise<void> {
    managed.ended ??= this.#terminate(managed);
    return managed.ended;
  }

  async #terminate(managed: Managed): Promise<void> {
    managed.restart?.cancel();
    const { child } = managed;
    if (!child) return;
    child.kill("SIGTERM");
    const deadline = this.#deps.clock.after(STOP_DEADLINE_MS, () => child.kill("SIGKILL"));
    await child.exited;
    deadline.cancel();
  }
}
