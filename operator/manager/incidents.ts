/**
 * Failovers, elections, lost majorities, lost writes and gaps in the backup of the last hour, for people. An incident's text never changes, so that readers can tell new ones.
 * In memory only: the next manager knows no earlier failover, and hears of lost writes from the nodes again.
 */

import type { Clock } from "../../node/base/clock.ts";
import type { HeartbeatRequest, Incident } from "../../node/meta/manager-api.ts";
import type { Failover } from "./leadership.ts";

const TOLD_FOR_MS = 3600 * 1000;
/** So many fit into the message of a condition. */
const MAX_INCIDENTS = 10;
const ELECTION = "Election";
const BACKUP_GAP = "BackupGap";
/** Each of these kinds has a limit of its own, so that it displaces no failover. */
const MINOR_KINDS: ReadonlySet<string> = new Set([ELECTION, BACKUP_GAP]);
const MAX_OF_MINOR_KIND = 3;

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
    this.#addNow("Failover", `followers took over ${slots} slots of ${node.name}; ${loss}`);
  }

  /** An election that is not known to follow a failure. */
  noteElection(table: string, slots: number): void {
    this.#addNow(ELECTION, `${slots} slots of table ${table} held an election`);
  }

  noteElectedFailover({
    table,
    node,
    slots,
  }: {
    readonly table: string;
    readonly node: string;
    readonly slots: number;
  }): void {
    this.#addNow(
      "Failover",
      `${slots} slots of table ${table} elected new leaders in place of ${node}; no write was lost`,
    );
  }

  noteLostMajority(table: string, slots: number): void {
    this.#addNow("MajorityLost", `${slots} slots of table ${table} lost the majority of their voters`);
  }

  noteReplacedMajority(table: string, slots: number): void {
    const what = `the voters of ${slots} slots of table ${table} were replaced on request`;
    this.#addNow("Failover", `${what}; acknowledged writes may be lost`);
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

  /** @param endMs when the table became restorable again. Every report repeats it. */
  noteBackupGap(endMs: number, what: string): void {
    if (Math.abs(this.#clock.wallMs() - endMs) < TOLD_FOR_MS) this.#add(BACKUP_GAP, endMs, what);
  }

  #addNow(kind: Incident["kind"], what: string): void {
    this.#add(kind, Math.round(this.#clock.wallMs()), what);
  }

  #add(kind: Incident["kind"], atMs: number, what: string): void {
    const text = `${new Date(atMs).toISOString()} ${what}`;
    if (this.#incidents.some((known) => known.text === text)) return;
    const all = [...this.#incidents, { kind, atMs, text }].toSorted((a, b) => a.atMs - b.atMs);
    const isMinor = MINOR_KINDS.has(kind);
    const rivals = all.filter((one) => (isMinor ? one.kind === kind : !MINOR_KINDS.has(one.kind)));
    const displaced = rivals.slice(0, -(isMinor ? MAX_OF_MINOR_KIND : MAX_INCIDENTS));
    this.#incidents = all.filter((one) => !displaced.includes(one));
  }
}
