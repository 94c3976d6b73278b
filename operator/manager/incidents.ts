/**
 * Failovers and lost writes of the last hour, for people. An incident's text never changes, so that readers can tell new ones.
 * In memory only: the next manager knows no earlier failover, and hears of lost writes from the nodes again.
 */

import type { Clock } from "../../node/base/clock.ts";
import type { HeartbeatRequest, Incident } from "../../node/meta/manager-api.ts";
import type { Failover } from "./leadership.ts";

const TOLD_FOR_MS = 3600 * 1000;
/** So many fit into the message of a condition. */
const MAX_INCIDENTS = 10;

export class Incidents {
  failoverCount = 0;
  missingEntryCount = 0;
  readonly #clock: Clock;
  #incidents: Incident[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The oldest comes first. */
  get recent(): Incident[] {
    return this.#incidents.filter(({ atMs }) => this.#clock.wallMs() - atMs < TOLD_FOR_MS);
  }

  noteFailover({ node, slots, missingEntries }: Failover): void {
    this.failoverCount++;
    this.missingEntryCount += missingEntries;
    const loss =
      missingEntries > 0 ? `they lack at least ${missingEntries} log entries` : "they have all that it had reported";
    this.#add(
      "Failover",
      Math.round(this.#clock.wallMs()),
      `followers took over ${slots} slots of ${node.name}; ${loss}`,
    );
  }

  noteHeartbeat(name: string, { load: { lostWrites } }: HeartbeatRequest): void {
    if (lostWrites === undefined) return;
    const what = `${name} has found ${lostWrites.entries} lost log entries since its start, which a new leader never received`;
    this.#add(
      "LostWrites",
      lostWrites.atMs,
      `${what}; \`pika lost-writes\` prints the files in its directory lost-writes`,
    );
  }

  #add(kind: Incident["kind"], atMs: number, what: string): void {
    const text = `${new Date(atMs).toISOString()} ${what}`;
    if (this.#incidents.some((known) => known.text === text)) return;
    this.#incidents = [...this.#incidents, { kind, atMs, text }]
      .toSorted((a, b) => a.atMs - b.atMs)
      .slice(-MAX_INCIDENTS);
  }
}
