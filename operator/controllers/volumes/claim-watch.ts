/** Remembers since when each claim has had its present sizes. A restarted operator counts from zero, which only delays a new node. */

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

  /** For how long neither the request nor the capacity of each claim has changed, by its name. */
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
