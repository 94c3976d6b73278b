/**
 * Compares this node's wall clock with its peers' clocks, which arrive in heartbeat replies, and corrects the node's time
 * (docs/decisions/0021-who-leads.md#unfit-leaders). It needs no manager.
 *
 * Invariants
 * 1. All nodes of one machine count as one clock. A node that names no machine counts as its own machine.
 * 2. `isWrong` changes only after the offset has stayed past a threshold for a while. The threshold for recovering is lower.
 */

import { crc32 } from "node:zlib";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { NodeId } from "../../meta/ids.ts";
import { type ClockReport, MAX_CLOCK_OFFSET_MS } from "../../meta/reports/clock-report.ts";
import type { NodeTime } from "../../shard/time/node-time.ts";
import type { PeerClock } from "../../wire/heartbeat.ts";
import { findMedian, refineSkew } from "../core/clock-median.ts";

/**
 * How long the offset must persist before the clock counts as wrong.
 * The delay avoids a false alarm when all clocks jump together, as after a laptop's sleep.
 * Each node then sees its own jump before it hears of the others'.
 */
const WRONG_AFTER_MS = 1000;
const RIGHT_BELOW_MS = MAX_CLOCK_OFFSET_MS - 1000;
const RIGHT_AFTER_MS = 10_000;
/**
 * How long the last reading of a silent peer's clock still counts towards the median, even though it drifts.
 * So if one of three machines fails, there are still enough clocks to identify a wrong one.
 */
const REMEMBERED_MS = 3_600_000;
/** A change of a peer's clock above this is evaluated at once. A smaller change waits for the next round. */
const CLOCK_JUMP_MS = 1000;
const UNKNOWN_MACHINE = 0;

export interface ClockWatchDeps {
  readonly clock: Clock;
  readonly logger: Pick<Logger, "info" | "warn">;
  /** The name of the machine that this node runs on. */
  readonly machine?: string | undefined;
  /** The node's time, which this class corrects. If absent, clocks are only compared. */
  readonly time?: NodeTime | undefined;
}

interface KnownClock {
  readonly machine: number;
  readonly skewMs: number;
  /** When the peer last reported its clock, in monotonic ms. */
  readonly heardMs: number;
}

export class ClockWatch {
  /** The latest comparison of this node's clock with the median. Undefined while no other machine's clock is known. */
  report: ClockReport | undefined;
  readonly #deps: ClockWatchDeps;
  readonly #machine: number;
  readonly #peers = new Map<NodeId, KnownClock>();
  #others: ReadonlySet<NodeId> = new Set();
  /**
   * When the offset crossed the threshold for changing `report.isWrong`, in monotonic ms.
   * The flag changes only if the offset stays there.
   */
  #doubtSinceMs: number | undefined;

  constructor(deps: ClockWatchDeps) {
    this.#deps = deps;
    this.#machine = deps.machine ? crc32(deps.machine) : UNKNOWN_MACHINE;
  }

  /**
   * Returns the clock reading that this node reports to peers. It is the raw wall clock, and not the node's corrected time.
   * Otherwise, nodes that had adopted a wrong majority's time would keep confirming it to each
   * other after the wrong clocks were gone.
   */
  read(): PeerClock {
    return { wallMs: Math.max(0, Math.floor(this.#deps.clock.wallMs())), machine: this.#machine };
  }

  /** Records the clock reading in a peer's heartbeat reply. `sentMs` is when this node sent the heartbeat, in monotonic ms. */
  take(node: NodeId, { wallMs, machine }: PeerClock, sentMs: number): void {
    const receivedMs = this.#deps.clock.monotonicMs();
    const knownMs = this.#peers.get(node)?.skewMs;
    const skewMs = refineSkew(knownMs, { wallMs, sentMs, receivedMs });
    if (skewMs === undefined || !this.#others.has(node)) return;
    this.#peers.set(node, { machine, skewMs, heardMs: receivedMs });
    // Evaluate the clock now, because the same reply may give this node its lease and let it serve.
    if (knownMs === undefined || Math.abs(skewMs - knownMs) > CLOCK_JUMP_MS) this.judge();
  }

  /** Sets the peers whose clocks count, and forgets the clocks of nodes that have left the cluster. */
  useMembers(others: ReadonlySet<NodeId>): void {
    this.#others = others;
    for (const node of this.#peers.keys()) if (!others.has(node)) this.#peers.delete(node);
  }

  /**
   * Compares this node's clock with the median of all machines, updates `report`, and corrects the node's time.
   * Call it in each heartbeat round.
   */
  judge(): void {
    const { clock, time } = this.#deps;
    const [wallMs, nowMs] = [clock.wallMs(), clock.monotonicMs()];
    for (const [node, { heardMs }] of this.#peers) if (nowMs - heardMs > REMEMBERED_MS) this.#peers.delete(node);
    const skews = [wallMs - nowMs, ...this.#listOtherMachines()];
    if (skews.length === 1) {
      this.report = undefined;
      this.#doubtSinceMs = undefined;
      time?.useMajority(undefined, false);
      return;
    }
    const { skewMs, hasMajority } = findMedian(skews, this.#others.size - this.#peers.size);
    const medianMs = nowMs + skewMs;
    const offsetMs = Math.round(wallMs - medianMs);
    const wasWrong = this.report?.isWrong ?? false;
    const isWrong = this.#isVerdictOverturned(wasWrong, Math.abs(offsetMs), nowMs) ? !wasWrong : wasWrong;
    this.report = { offsetMs, machines: skews.length, isWrong };
    if (isWrong !== wasWrong) this.#log(this.report);
    time?.useMajority(hasMajority ? skewMs : undefined, isWrong);
    if (hasMajority || Math.abs(offsetMs) <= MAX_CLOCK_OFFSET_MS) time?.rewind(wallMs, nowMs);
  }

  /** Returns the skew of each other machine, taken from its most recently heard node. */
  #listOtherMachines(): number[] {
    const machines = new Map<number | NodeId, KnownClock>();
    for (const [node, known] of this.#peers) {
      const key = known.machine === UNKNOWN_MACHINE ? node : known.machine;
      if (key !== this.#machine && known.heardMs >= (machines.get(key) ?? known).heardMs) machines.set(key, known);
    }
    return Array.from(machines.values(), ({ skewMs }) => skewMs);
  }

  #isVerdictOverturned(isWrong: boolean, distanceMs: number, nowMs: number): boolean {
    const isContradicted = isWrong ? distanceMs < RIGHT_BELOW_MS : distanceMs > MAX_CLOCK_OFFSET_MS;
    const sinceMs = this.#doubtSinceMs ?? nowMs;
    const isOverturned = isContradicted && nowMs - sinceMs >= (isWrong ? RIGHT_AFTER_MS : WRONG_AFTER_MS);
    this.#doubtSinceMs = isContradicted && !isOverturned ? sinceMs : undefined;
    return isOverturned;
  }

  #log({ isWrong, ...fields }: ClockReport): void {
    const { logger } = this.#deps;
    if (isWrong) logger.warn(fields, "this node's clock is far from the median of the machines' clocks: check NTP");
    else logger.info(fields, "this node's clock agrees with the other machines again");
  }
}
