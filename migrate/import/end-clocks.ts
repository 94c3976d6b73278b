/**
 * Converts expiries from the source's clock to the target's. If the target reports its clock, an expiry is sent as an absolute
 * time, so a delayed write does not extend it. If the two clocks agree, that time is exactly the source's.
 */

import type { Clock } from "../../node/base/clock.ts";
import type { Side } from "../../operator/redis/address.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { findMasters, readInfo } from "../../operator/redis/survey.ts";
import type { Expiry } from "../../operator/redis/writer/values.ts";
import type { Ends, Plan } from "./preflight.ts";

/** How to ask the source for an expiry, and what its reply means. */
export interface ExpiryReading {
  readonly command: "PTTL" | "PEXPIRETIME";
  /** Converts the reply, and must be called as soon as it arrives. Returns an expiry in the past if the key does not exist. */
  toExpiry(reply: Reply): Expiry;
}

const MEASURE_MS = 5000;
/** Clocks that differ by less than this count as equal. */
const AGREEMENT_MS = 250;
const NO_EXPIRY = -1;
const NO_KEY = -2;
const TIME_FIELD = "server_time_usec";

export class EndClocks {
  /**
   * True if expiries are both read and written as absolute times, so that delays cannot change them.
   * Each clock measurement updates it.
   */
  isExact = false;
  readonly #ends: Ends;
  readonly #plan: Plan;
  readonly #clock: Clock;
  /** Each master's clock offset in ms: its wall time minus this process's monotonic time. */
  readonly #offsets = { source: new Map<string, number>(), target: new Map<string, number>() };
  #targetOffsetMs: number | undefined;
  #last:
    | { readonly wallMs: number; readonly monotonicMs: number; readonly reading: Promise<ExpiryReading> }
    | undefined;

  constructor(ends: Ends, plan: Plan, clock: Clock) {
    this.#ends = ends;
    this.#plan = plan;
    this.#clock = clock;
  }

  /** Returns the target's estimated wall time, or this machine's time if the target's clock is unknown. */
  targetWallMs(): number {
    if (this.#targetOffsetMs === undefined) return this.#clock.wallMs();
    return Math.round(this.#clock.monotonicMs() + this.#targetOffsetMs);
  }

  /**
   * Returns the command that reads a key's expiry from the source, and a function that converts its reply for the target.
   * Both depend on the servers' clocks, which are measured again after MEASURE_MS. Rejects if that measurement fails.
   */
  read(): Promise<ExpiryReading> {
    const [wallMs, monotonicMs, last] = [this.#clock.wallMs(), this.#clock.monotonicMs(), this.#last];
    // Check the wall clock too, because the monotonic clock stops while the machine is suspended.
    if (last && Math.max(monotonicMs - last.monotonicMs, Math.abs(wallMs - last.wallMs)) < MEASURE_MS)
      return last.reading;
    const reading = this.#createReading();
    this.#last = { wallMs, monotonicMs, reading };
    reading.catch(() => {
      this.#last = undefined;
    });
    return reading;
  }

  async #createReading(): Promise<ExpiryReading> {
    const [sourceMs, targetMs] = await Promise.all([this.#measure("source"), this.#measure("target")]);
    this.#targetOffsetMs = targetMs;
    this.isExact = false;
    if (targetMs === undefined) return readTimeLeft((leftMs) => ({ monotonicMs: this.#clock.monotonicMs() + leftMs }));
    if (sourceMs === undefined || !this.#plan.hasExpiryTimes) {
      return readTimeLeft((leftMs) => ({ wallMs: leftMs === NO_KEY ? 0 : this.targetWallMs() + leftMs }));
    }
    const shiftMs = Math.abs(targetMs - sourceMs) < AGREEMENT_MS ? 0 : Math.round(targetMs - sourceMs);
    const toExpiry = (reply: Reply): Expiry =>
      Number(reply) === NO_EXPIRY ? undefined : { wallMs: Number(reply) === NO_KEY ? 0 : Number(reply) + shiftMs };
    this.isExact = true;
    return { command: "PEXPIRETIME", toExpiry };
  }

  /**
   * Measures the source's or the target's wall time, as an offset in ms from this process's monotonic clock.
   * Returns undefined if that server does not report its time, or if its masters' clocks disagree.
   */
  async #measure(side: Side): Promise<number | undefined> {
    const [server, facts, clock] = [this.#ends[side], this.#plan[side], this.#clock];
    if (!facts.info.has(TIME_FIELD) || facts.product === "Kvrocks" || facts.product === "Pika") return undefined;
    const nodes = facts.isSharded ? (await findMasters(server, facts)).map(({ node }) => node) : [server.entry];
    const known = this.#offsets[side];
    const offsets = await Promise.all(
      nodes.map(async (node) => {
        const name = `${node.host}:${node.port}`;
        const sentMs = clock.monotonicMs();
        const wallMs = Number((await readInfo(server, node, "server")).get(TIME_FIELD)) / 1000;
        // The server read its clock between the request and the reply, which bounds the offset.
        // Clamp the previous estimate to those bounds, so that a slow reply does not distort it.
        const estimateMs = known.get(name) ?? clock.wallMs() - clock.monotonicMs();
        const offsetMs = Math.min(Math.max(estimateMs, wallMs - clock.monotonicMs()), wallMs - sentMs);
        if (Number.isFinite(offsetMs)) known.set(name, offsetMs);
        return offsetMs;
      }),
    );
    return Math.max(...offsets) - Math.min(...offsets) < AGREEMENT_MS ? offsets[0] : undefined;
  }
}

function readTimeLeft(toExpiry: (leftMs: number) => Expiry): ExpiryReading {
  return {
    command: "PTTL",
    toExpiry: (reply) => (Number(reply) === NO_EXPIRY ? undefined : toExpiry(Number(reply))),
  };
}
