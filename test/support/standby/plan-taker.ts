/**
 * A model of a standby that stores only its log positions.
 * It executes the plans of an ArchiveFollower, and checks that each slot's entries are consecutive.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { expect, onTestFinished } from "vitest";
import { chainEntries, walkChains } from "../../../backup/archive/chains.ts";
import { latestEntryMs, type MomentPlace } from "../../../backup/archive/core/named-place.ts";
import { readObject } from "../../../backup/archive/documents.ts";
import { unpackLog } from "../../../backup/archive/objects.ts";
import { Cut, linkOf } from "../../../backup/restore/core/cut.ts";
import type { CutPlan, Goal, Plan, Standing } from "../../../backup/standby/ports.ts";
import { ArchiveFollower } from "../../../backup/standby/source/archive-follower.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { assert, present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { EntryHeader, readHeader, viewOf } from "../../../node/binlog/entry.ts";
import type { SourcePosition } from "../../../node/meta/tables/standby.ts";
import { CountingStore } from "../backup/counting-store.ts";

export const NOW: Goal = { kind: "follow", delayMs: 0 };
export const { signal } = new AbortController();
const MAX_PLANS = 200;

function positionAfter(before: SourcePosition, body: Buffer): SourcePosition {
  const header = new EntryHeader();
  readHeader(viewOf(body), 0, header);
  assert(header.index === before.index + 1 && header.previousCrc === before.crc, "an entry follows the one before it");
  return { term: header.term, index: header.index, crc: crc32(body) };
}

/**
 * Returns the log position at which a restore to `place` ends in each slot.
 * This is computed from the base copies on and without the standby's code, so it serves as an independent reference.
 */
export async function restoredPositions(store: ObjectStore, place: MomentPlace): Promise<SourcePosition[]> {
  const { bases, ends, logs } = await walkChains(store, place);
  const spans = bases.map(({ copy }, slot) => ({ base: copy.position, last: ends[slot] as SourcePosition }));
  const cut = new Cut(spans, latestEntryMs(place));
  const chains = spans.map(({ base }) => [base]);
  const links: Buffer[] = [];
  for (const log of logs) {
    for (const { slot, bodies } of chainEntries(log, await unpackLog(await readObject(store, log.key)))) {
      for (const body of bodies) {
        if (cut.take(slot, body) === "needed") links.push(...[linkOf(body) ?? []].flat());
        chains[slot]?.push(cut.readOf(slot));
      }
    }
  }
  while (links.filter((link) => cut.lower(link)).length > 0);
  return chains.map((chain, slot) =>
    present(
      chain.find(({ index }) => index === cut.endOf(slot)),
      "a slot's end",
    ),
  );
}

export class PlanTaker {
  readonly store: CountingStore;
  readonly scratchDirectory = mkdtempSync(join(tmpdir(), "pika-plans-"));
  standing: Standing = { positions: [], timeMs: 0 };
  /** The standby's positions and time after each cut, which is a consistent point across all slots. */
  readonly cuts: Standing[] = [];
  /** The slot and the cause of each base copy that a plan has asked for, such as `1 Gap`. */
  copies: string[] = [];
  /** Runs when a cut has been applied, before its plan is closed. */
  onCut: (plan: CutPlan, before: Standing) => unknown = () => {};
  readonly #clock: Clock;
  #follower: ArchiveFollower | undefined;

  constructor(store: ObjectStore, clock: Clock) {
    this.store = new CountingStore(store);
    this.#clock = clock;
    onTestFinished(() => rmSync(this.scratchDirectory, { recursive: true, force: true }));
  }

  get indexes(): (number | undefined)[] {
    return this.standing.positions.map((position) => position?.index);
  }

  /** Simulates a restart of the replicator, which loses all state except the standby's positions and time. */
  restart(): void {
    this.#follower = undefined;
  }

  async step(goal: Goal = NOW): Promise<Plan> {
    const { store, scratchDirectory } = this;
    this.#follower ??= new ArchiveFollower(
      { table: "orders" },
      { store, clock: this.#clock, logger: silentLogger, scratchDirectory },
    );
    await this.#follower.find(undefined, signal);
    const before = this.standing;
    const plan = await this.#follower.plan(before, goal, signal);
    if (plan.kind !== "cut") return plan;
    const positions = [...before.positions];
    await Promise.all(
      plan.steps.map(async ({ slot, copy, last, entries }) => {
        if (copy !== undefined) this.copies.push(`${slot} ${copy.cause}`);
        let position = present(copy?.base.copy.position ?? positions[slot], "a slot's start");
        for await (const body of entries(signal)) position = positionAfter(position, body);
        expect(position).toEqual(last);
        positions[slot] = position;
      }),
    );
    expect(plan.timeMs).toBeGreaterThanOrEqual(before.timeMs);
    this.standing = { positions, timeMs: plan.timeMs };
    if (plan.timeMs > 0) {
      this.cuts.push(this.standing);
      await this.onCut(plan, before);
    }
    await plan.close();
    return plan;
  }

  /** Applies one cut after another, and returns the first plan that is not a cut. */
  async settle(goal: Goal = NOW): Promise<Plan> {
    for (let count = 0; count < MAX_PLANS; count++) {
      const plan = await this.step(goal);
      if (plan.kind !== "cut") return plan;
    }
    throw new Error("the plans do not end");
  }
}
