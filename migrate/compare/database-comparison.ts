/**
 * Compares one database of the source with one of the target, in two passes. The first scans the source, and compares each key.
 * The second scans the target for keys that the source lacks.
 * When sampling, both passes still scan all key names, but examine only a random subset.
 */

import { delay } from "../../node/base/clock.ts";
import { codeOf } from "../../node/base/errors.ts";
import type { CompareOptions } from "../../operator/cli/compare-verb.ts";
import type { Side } from "../../operator/redis/address.ts";
import type { ImportDeps, Patience } from "../../operator/redis/patience.ts";
import { unlessRefused } from "../../operator/redis/server.ts";
import { countKeys, findMasters } from "../../operator/redis/survey.ts";
import { formatNumber, Progress } from "../../operator/redis/writer/progress.ts";
import { START_OF_PASS } from "../import/journal.ts";
import { KeyPages, type ScanPosition } from "../import/key-pages.ts";
import { createCounts, type Findings, type KeyCounts } from "./findings.ts";
import { KeyComparer, type KeyVerdict } from "./key-comparer.ts";
import { KeySample } from "./key-sample.ts";
import { type Both, type CompareEnd, identityOf, SIDES } from "./sides.ts";
import { Suspects } from "./suspects.ts";

export interface CompareDeps extends ImportDeps {
  readonly patience: Patience;
  readonly findings: Findings;
}

export interface DatabaseResult {
  /** How many keys each side has listed. */
  readonly listed: Both<number>;
  readonly keys: KeyCounts;
}

const KEYS_IN_FLIGHT = 1000;
const NODES_BYTES = 4 * 1024 * 1024;
/** A line of CLUSTER NODES has this many fields before its slots. */
const FIELDS_BEFORE_SLOTS = 8;

export class DatabaseComparison {
  readonly #ends: Both<CompareEnd>;
  readonly #options: CompareOptions;
  readonly #deps: CompareDeps;
  readonly #comparer: KeyComparer;
  readonly #suspects: Suspects;
  readonly #counts = createCounts();
  readonly #listed = { source: 0, target: 0 };
  #progress = { phase: "comparing", done: 0, total: 0 };

  constructor(ends: Both<CompareEnd>, options: CompareOptions, deps: CompareDeps) {
    this.#ends = ends;
    this.#options = options;
    this.#deps = deps;
    this.#comparer = new KeyComparer(ends, { expiryToleranceMs: options.expiryToleranceMs });
    this.#suspects = new Suspects(options.settleMs, {
      compare: (keys) => this.#mapKeys(keys, (key) => this.#comparer.compare(key)),
      pause: (pauseMs) => delay(deps.clock, pauseMs, deps.signal),
      onEqual: () => this.#counts.equal++,
      onFinding: (finding) => {
        if (deps.findings.addKey(finding, ends.source.server.address.database ?? 0)) this.#counts[finding.status]++;
      },
    });
  }

  async run(): Promise<DatabaseResult> {
    const hideProgress = new Progress(this.#deps.clock, () => ({
      ...this.#progress,
      unit: "keys",
      details: this.#suspects.count > 0 ? [`${formatNumber(this.#suspects.count)} to compare again`] : [],
    })).show(this.#deps.output);
    try {
      for (const side of SIDES) await this.#runPass(side);
      await this.#suspects.settle();
      return { listed: this.#listed, keys: this.#counts };
    } finally {
      hideProgress();
    }
  }

  async #runPass(side: Side): Promise<void> {
    const { server, facts } = this.#ends[side];
    const { sampleSize } = this.#options;
    const phase = side === "source" ? "comparing" : "looking for extra keys";
    const total = await this.#deps.patience.insist(() => countKeys(server, facts));
    const sample = sampleSize === undefined ? undefined : new KeySample(sampleSize, this.#deps.random);
    this.#progress = { phase: sample ? `sampling the ${side}` : phase, done: 0, total };
    for await (const keys of this.#listKeys(side)) {
      this.#listed[side] += keys.length;
      if (sample === undefined) await this.#examine(keys, side);
      else for (const key of keys) sample.offer(key);
      this.#progress.done += keys.length;
    }
    if (sample === undefined) return;
    const drawn = [...new Map(sample.keys.map((key) => [identityOf(key), key])).values()];
    this.#progress = { phase, done: 0, total: drawn.length };
    for (let at = 0; at < drawn.length; at += KEYS_IN_FLIGHT) {
      this.#progress.done = at;
      await this.#examine(drawn.slice(at, at + KEYS_IN_FLIGHT), side);
    }
  }

  async *#listKeys(side: Side): AsyncGenerator<readonly Buffer[]> {
    const { patience, findings } = this.#deps;
    const end = this.#ends[side];
    const pages = new KeyPages(end.server, end.facts);
    const slotsBefore = await patience.insist(() => describeSlots(end));
    for (let position: ScanPosition = START_OF_PASS; ;) {
      const page = await patience.insist(() => pages.read(position));
      if (page === undefined) break;
      if (page.gap !== undefined)
        findings.add({ status: "unreadable", subject: "scan", text: `in the ${side}, ${page.gap}` });
      position = page.next;
      yield page.keys;
    }
    // Report slot migrations during the scan.
    // A key is missed if it moves from an unscanned master to one that was already scanned.
    if (slotsBefore === undefined || slotsBefore !== (await patience.insist(() => describeSlots(end)))) {
      const text = `slots of the ${side} moved while its keys were listed, so some may have been missed`;
      findings.add({ status: "unsettled", subject: "scan", text });
    }
  }

  async #examine(keys: readonly Buffer[], side: Side): Promise<void> {
    const verdicts = await this.#mapKeys(keys, async (key): Promise<KeyVerdict | undefined> => {
      const isKnown = side === "target" && (await unlessRefused(this.#ends.source.server.call(["EXISTS", key])));
      return isKnown ? undefined : await this.#comparer.compare(key);
    });
    for (const [index, verdict] of verdicts.entries()) {
      if (verdict === undefined || verdict.kind === "absent") continue;
      if (verdict.kind !== "equal") this.#suspects.add(keys[index] as Buffer, verdict);
      else if (side === "source") this.#counts.equal++;
    }
    if (this.#suspects.isFull) await this.#suspects.settle();
  }

  /** Runs `work` on up to KEYS_IN_FLIGHT keys at a time. After an interruption, it retries only the keys that failed. */
  async #mapKeys<Result>(keys: readonly Buffer[], work: (key: Buffer) => Promise<Result>): Promise<Result[]> {
    const { patience } = this.#deps;
    const results = new Array<Result>(keys.length);
    for (let at = 0; at < keys.length; at += KEYS_IN_FLIGHT) {
      let open = Array.from({ length: Math.min(KEYS_IN_FLIGHT, keys.length - at) }, (_, offset) => at + offset);
      while (open.length > 0) {
        const outcomes = await Promise.allSettled(open.map((index) => work(keys[index] as Buffer)));
        const errors: unknown[] = [];
        open = open.filter((index, place) => {
          const outcome = outcomes[place] as PromiseSettledResult<Result>;
          if (outcome.status === "fulfilled") results[index] = outcome.value;
          else errors.push(outcome.reason);
          return outcome.status === "rejected";
        });
        if (errors.length < outcomes.length) patience.noteSuccess();
        if (errors.length > 0)
          await patience.waitAfter(errors.find((error) => codeOf(error) !== "Interrupted") ?? errors[0]);
      }
    }
    return results;
  }
}

/**
 * Returns a fingerprint of how a Redis Cluster's slots are divided into shards. A failover does not change it.
 * Returns undefined while a slot is migrating.
 */
async function describeSlots({ server, facts }: CompareEnd): Promise<string | undefined> {
  if (!facts.isSharded) return "";
  const shares: string[] = [];
  for (const { node } of await findMasters(server, facts)) {
    // Ask every master, because a node reports only its own migrations.
    const lines = String(await server.callAt(node, ["CLUSTER", "NODES"], NODES_BYTES)).split("\n");
    const own = lines.map((line) => line.trim().split(" ")).find(([, , flags]) => flags?.includes("myself")) ?? [];
    shares.push(own.slice(FIELDS_BEFORE_SLOTS).join());
  }
  return shares.some((share) => share.includes("[")) ? undefined : shares.sort().join(" ");
}
