/**
 * Tracks how long each claim's requested size and capacity have been unchanged.
 * This detects a stalled volume expansion, which can trigger a scale-out.
 * A restarted operator counts from zero, which only delays that scale-out.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { ClusterObservation } from "../core/cluster-observation.ts";

interface Sighting {
  readonly sizes: string;
  readonly sinceMs: number;
}

export class ClaimWatch {
  readonly #clock: Clock;
  /** The last seen sizes of each claim, by its name. */
  #sightings = new Map<string, Sighting>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns, by claim name, how many ms the claim's requested size and capacity have been unchanged. */
  watch(claims: ClusterObservation["claims"]): Map<string, number> {
    const nowMs = this.#clock.monotonicMs();
    const sightings = claims.map(({ metadata: { name = "", uid }, spec, status }): [string, Sighting] => {
      const sizes = `${uid} ${spec?.resources?.requests?.storage} ${status?.capacity?.storage}`;
      const before = this.#sightings.get(name);
      return [name, before?.sizes === sizes ? before : { sizes, sinceMs: nowMs }];
    });
    this.#sightings = new Map(sightings);
    return new Map(sightings.map(([name, { sinceMs }]) => [name, nowMs - sinceMs]));
  }
}
