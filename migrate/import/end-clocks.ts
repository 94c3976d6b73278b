/**
 * Carries expiries from the source's clock to the target's. If the target shows its clock, an expiry is sent as a time, so a
 * write that waits does not extend it. If both clocks agree, that time is exactly the source's.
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
  /** Call it when the reply arrives. For a key that is gone, the expiry has passed. */
  toExpiry(reply: Reply): Expiry;
}

const MEASURE_MS = 5000;
/** Clocks that are closer than this agree. */
const AGREEMENT_MS = 250;
const NO_EXPIRY = -1;
const NO_KEY = -2;
const TIME_FIELD = "server_time_usec";

export class EndClocks {
  /** Whether no delay of a reply or of a write changes an expiry, by the last measurement. */
  isExact = false;
  readonly #ends: Ends;
  readonly #plan: Plan;
  readonly #clock: Clock;
  /** By side and master, its wall time minus this process's monotonic time. */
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

  /** This machine's time, if the target's is not known. */
  targetWallMs(): number {
    if (this.#targetOffsetMs === undefined) return this.#clock.wallMs();
    return Math.round(this.#clock.monotonicMs() + this.#targetOffsetMs);
  }

  /** Measures the clocks again if that was long ago. Rejects as the commands of a Server do. */
  read(): Promise<ExpiryReading> {
    const [wallMs, monotonicMs, last] = [this.#clock.wallMs(), this.#clock.monotonicMs(), this.#last];
    // The monotonic clock stands still while the machine is suspended.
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

  /** Undefined if the side does not show its clock, or its masters disagree. */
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
        // The server read its clock between request and reply. A slow reply thus leaves the estimate as it is.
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
