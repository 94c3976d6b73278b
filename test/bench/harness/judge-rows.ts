/**
 * Performance targets for each load, as ratios to redis-server. The floor is the worst acceptable ratio, and the goal is the aim.
 */

import type { Judged } from "./judgement.ts";
import type { Measured } from "./side-by-side.ts";

interface Limits {
  readonly floor: number;
  readonly goal: number;
}

const RATE: Readonly<Record<string, Limits>> = {
  "GET P=1": { floor: 0.75, goal: 0.95 },
  "SET P=1": { floor: 0.6, goal: 0.9 },
  "GET P=16": { floor: 0.6, goal: 0.85 },
  "SET P=16": { floor: 0.6, goal: 1 },
  "INCR P=1": { floor: 0.55, goal: 0.85 },
  "HSET P=1": { floor: 0.55, goal: 0.85 },
  "LPUSH P=1": { floor: 0.55, goal: 0.85 },
  "ZADD P=1": { floor: 0.55, goal: 0.85 },
  "INCR P=16": { floor: 0.35, goal: 0.6 },
  "HSET P=16": { floor: 0.35, goal: 0.6 },
  "LPUSH P=16": { floor: 0.35, goal: 0.6 },
  "ZADD P=16": { floor: 0.45, goal: 0.8 },
};
const CPU: Readonly<Record<string, Limits>> = {
  "SET P=1": { floor: 1.8, goal: 1.3 },
  "SET P=16": { floor: 1.8, goal: 1.1 },
};
const P99: Readonly<Record<string, Limits>> = {
  "GET P=1": { floor: 3, goal: 1.5 },
  "SET P=1": { floor: 3, goal: 1.5 },
};

/** Pairs Pika's rate, CPU and p99 ratios with their floors and goals. Skips the ratios that have no target. */
export function judgeBesideRedis(rows: readonly Measured[]): Judged[] {
  return rows
    .filter(({ server }) => server === "pika")
    .flatMap((row) => {
      const { name } = row.load;
      return [
        ...judged(`${name}: rate`, row.rateRatio.median, RATE[name]),
        ...judged(`${name}: CPU`, row.cpuRatio.median, costs(CPU[name])),
        ...judged(`${name}: p99`, row.p99Ratio.median, costs(P99[name])),
      ];
    });
}

function judged(what: string, value: number, limits: (Limits & { readonly isCost?: boolean }) | undefined): Judged[] {
  return limits ? [{ what: `${what} against redis-server`, value, text: value.toFixed(2), ...limits }] : [];
}

/** Marks the limits as upper bounds, for metrics where lower is better. */
function costs(limits: Limits | undefined): (Limits & { readonly isCost: boolean }) | undefined {
  return limits && { ...limits, isCost: true };
}
