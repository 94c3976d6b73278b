/**
 * An in-memory model of `pika import --follow`: the source and the target are maps, and time is virtual.
 * Every operation on them takes a random time, and may fail as if the connection had broken.
 */

import { NO_KEY } from "../../../../migrate/import/follow/core/key-shape.ts";
import { Cutover, type CutoverResult } from "../../../../migrate/import/follow/cutover.ts";
import { Follower, type FollowerDeps } from "../../../../migrate/import/follow/follower.ts";
import type { Keyspace, Keyspaces } from "../../../../migrate/import/follow/keyspaces.ts";
import type { ChangeFeed, FinalSteps } from "../../../../migrate/import/follow/ports.ts";
import { SharedPatience } from "../../../../migrate/import/follow/shared-patience.ts";
import { delay } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { PASSED } from "../../../../node/meta/safety/verdict.ts";
import { Patience } from "../../../../operator/redis/patience.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const PAGE_KEYS = 7;
const NOTHING = { differing: [], resetReason: undefined, losses: [] };

/**
 * Runs a real `Follower` between a model source and a model target. Keys are written as `database:key`.
 * Some values have a special meaning:
 * - The target refuses a value that begins with `refused`.
 * - A value that begins with `large` counts as 8 MiB.
 * - A value that ends with `renewed` has a TTL of 2 s.
 */
export class ModelEnds {
  readonly clock = new VirtualClock();
  readonly random: Prng;
  readonly source = new Map<string, string>();
  readonly target = new Map<string, string>();
  readonly lines: string[] = [];
  readonly follower: Follower;
  /** The probability that an operation fails with `Interrupted`. It applies once before and once after the operation's work. */
  failureRate = 0;
  /** While true, the change feed reports no new writes, and its `barrier` blocks. */
  isFeedDown = false;
  copyCount = 0;
  /** The keys of database 0 that `finish` compares between the source and the target. */
  sample: readonly string[] = [];
  readonly feed: { -readonly [Name in keyof ChangeFeed]: ChangeFeed[Name] };
  readonly #deps: FollowerDeps;
  readonly #ending = new AbortController();
  readonly #announced: string[] = [];
  readonly #copying = new Set<string>();

  constructor(seed: number, maxBacklogBytes = 1_000_000) {
    this.random = new Prng(seed);
    const { clock } = this;
    const { signal } = this.#ending;
    const output = { line: (text: string) => void this.lines.push(text), status: () => {} };
    const patience = new SharedPatience(new Patience(1000, { clock, output, signal, random: () => 0 }));
    const steps: FinalSteps = {
      expectedMs: 0,
      mayMissEvictions: false,
      noteStream: () => {},
      noteWritten: () => {},
      maintain: () => this.#step(() => NOTHING),
      run: () => this.#step(() => ({ ...NOTHING, unequal: this.#compareSample() })),
    };
    const feed: ChangeFeed = {
      description: "a model",
      isIntact: true,
      start: async () => {},
      stop: () => {},
      barrier: async () => {
        do await this.#pause();
        while (this.isFeedDown);
        this.#deliver();
      },
    };
    this.feed = feed;
    const fail = (error: unknown) => this.#ending.abort(error);
    this.#deps = { clock, output, keyspaces: this.#createKeyspaces(), feed, steps, patience, signal, fail };
    this.follower = new Follower({ maxBacklogBytes }, this.#deps);
  }

  /** Writes a key in the source, and reports it through the change feed after a random delay. An undefined `value` deletes it. */
  write(name: string, value: string | undefined): void {
    if (value === undefined) this.source.delete(name);
    else this.source.set(name, value);
    if (this.isFeedDown) return;
    this.#announced.push(name.slice(2));
    this.clock.after(this.random.nextBelow(30), () => this.#deliver());
  }

  async pass(durationMs: number): Promise<void> {
    await this.clock.advanceAsync(durationMs);
    this.#ending.signal.throwIfAborted();
  }

  /** Runs `pika import finish` in virtual time, and calls `meanwhile` every 50 ms until it ends. */
  async finish(meanwhile: () => void = () => {}): Promise<CutoverResult> {
    let verdict: CutoverResult | undefined;
    new Cutover({ ...this.#deps, follower: this.follower, report: this.#deps.output.line }).run().then((result) => {
      verdict = result;
    }, this.#deps.fail);
    for (let leftMs = 120_000; leftMs > 0; leftMs -= 50) {
      meanwhile();
      await this.pass(50);
      if (verdict !== undefined) return verdict;
    }
    throw new Error("finish does not end");
  }

  #compareSample() {
    const unequal = this.sample.filter((key) => this.source.get(`0:${key}`) !== this.target.get(`0:${key}`));
    return unequal.map((key) => ({ key: Buffer.from(key), database: 0 }));
  }

  #deliver(): void {
    const keys = this.#announced.splice(0).map((key) => Buffer.from(key));
    if (keys.length > 0) this.follower.onKeys(keys, undefined);
  }

  #pause(): Promise<void> {
    return delay(this.clock, 5 * this.random.nextBelow(this.random.nextBelow(10) === 0 ? 20 : 3));
  }

  /** Runs `work` as one operation with random latency. An injected failure may come before or after the work is done. */
  async #step<Result>(work: () => Result): Promise<Result> {
    const mayFail = () => {
      if (this.random.nextFloat() < this.failureRate) throw new OperatingError("Interrupted", "the connection broke");
    };
    await this.#pause();
    mayFail();
    const result = work();
    await this.#pause();
    mayFail();
    return result;
  }

  #createKeyspaces(): Keyspaces {
    const numbers = [0];
    const { source } = this;
    return {
      numbers,
      losses: [],
      isWholeSource: true,
      outsideKeyCount: 0,
      hasInexactCounts: false,
      readApproximateCounts: async () => undefined,
      unchecked: [],
      memberExpiries: PASSED,
      watchWriters: () => this.#step(() => undefined),
      findOtherWriters: () => this.#step(() => undefined),
      findForeignDatabases: async () => [],
      get sourceKeyCount() {
        return source.size;
      },
      readLogs: async () => undefined,
      at: (database) => this.#createKeyspace(database),
      affectedBy: () => numbers,
      discover: async () => {
        const used = await this.#step(() => new Set([...this.source.keys()].map((name) => Number(name[0]))));
        const found = [...used].filter((database) => !numbers.includes(database));
        numbers.push(...found);
        return found;
      },
    };
  }

  #createKeyspace(database: number): Keyspace {
    const nameOf = (key: Buffer) => `${database}:${key}`;
    return {
      isAmbiguous: false,
      readShape: (side, key) =>
        this.#step(() => {
          const value = this[side].get(nameOf(key));
          return value === undefined ? NO_KEY : { type: "string", length: value.length, fingerprint: value };
        }),
      readPage: (side, { cursor }) =>
        this.#step(() => {
          const rest = [...this[side].keys()].filter((name) => name.startsWith(`${database}:`) && name > cursor);
          const names = rest.sort().slice(0, PAGE_KEYS);
          const next = { doneMasters: [], master: "", cursor: names.at(-1) ?? "" };
          return names.length === 0 ? undefined : { keys: names.map((name) => Buffer.from(name.slice(2))), next };
        }),
      copy: async ({ key }) => {
        const name = nameOf(key);
        if (this.#copying.has(name)) throw new Error(`${name} is in flight twice`);
        this.#copying.add(name);
        this.copyCount++;
        try {
          const value = await this.#step(() => this.source.get(name));
          const failure = value?.startsWith("refused") ? "the target refuses it" : undefined;
          const lifeMs = value?.endsWith("renewed") ? 2000 : undefined;
          const isWritten = value !== undefined && failure === undefined;
          if (isWritten) await this.#step(() => this.target.set(name, value));
          return {
            isGone: value === undefined,
            isWritten,
            lifeMs,
            failure,
            sizeBytes: value?.startsWith("large") ? 2 ** 23 : 1,
          };
        } finally {
          this.#copying.delete(name);
        }
      },
      isInSource: (key) => this.#step(() => this.source.has(nameOf(key))),
      isOnlyIn: (side, key) =>
        this.#step(() => this[side].has(nameOf(key)) && this.source.has(nameOf(key)) !== this.target.has(nameOf(key))),
      hasOtherValue: (key) =>
        this.#step(() => {
          const values = [this.source, this.target].map((side) => side.get(nameOf(key)));
          return !values.includes(undefined) && values[0] !== values[1];
        }),
      countLasting: (side) =>
        this.#step(
          () =>
            [...this[side]].filter(([name, value]) => name.startsWith(`${database}:`) && value !== "expiring").length,
        ),
      remove: (key) => this.#step(() => this.target.delete(nameOf(key))),
      wasWritten: (key) =>
        this.#step(() => this.source.has(nameOf(key)) || (this.target.get(nameOf(key)) ?? "expiring") !== "expiring"),
    };
  }
}
