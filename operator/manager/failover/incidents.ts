/**
 * Lists the incidents of the last hour for users: failovers, elections, lost majorities, lost writes and gaps in the backup.
 * An incident's text never changes, so a client that polls the list can recognize new incidents.
 *
 * The list is in memory only, so a new leading manager starts without the earlier failovers.
 * Lost writes reappear, because the nodes report them again.
 * For a durable record, each incident is also added to the time line.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { countOf, pluralize } from "../../../node/base/text/count-of.ts";
import type { HeartbeatRequest, Incident } from "../../../node/meta/api/manager-api.ts";
import { nodeNameSchema } from "../../../node/meta/schemas.ts";
import type { EventStep, Tally } from "../insight/core/event-log.ts";
import type { Failover } from "./leadership.ts";

const REPORTED_FOR_MS = 3600 * 1000;
/** The most incidents that are kept. They must all fit into the message of a Kubernetes condition. */
const MAX_INCIDENTS = 10;
const ELECTION = "Election";
const BACKUP_GAP = "BackupGap";
/**
 * The less important kinds of incident.
 * At most MAX_OF_MINOR_KIND of each are kept, so that they cannot push a failover out of the list.
 */
const MINOR_KINDS: ReadonlySet<string> = new Set([ELECTION, BACKUP_GAP]);
const MAX_OF_MINOR_KIND = 3;
/** Incidents within this time of each other count as one failure, and are merged into one event of the time line. */
const BURST_MS = 10_000;

export class Incidents {
  failoverCount = 0;
  missingEntryCount = 0;
  readonly #clock: Clock;
  readonly #onStep: (step: EventStep) => void;
  #incidents: Incident[] = [];
  /** When followers last took over from each node, by its name. A failover can take several steps, and counts once. */
  readonly #failoverMs = new Map<string, number>();

  constructor(clock: Clock, onStep: (step: EventStep) => void = () => undefined) {
    this.#clock = clock;
    this.#onStep = onStep;
  }

  /** The incidents of the last hour, oldest first. */
  get recent(): Incident[] {
    return this.#incidents.filter(({ atMs }) => this.#clock.wallMs() - atMs < REPORTED_FOR_MS);
  }

  noteFailover({ node, slots, tables, missingEntries }: Failover): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [name, lastMs] of this.#failoverMs) if (nowMs - lastMs > BURST_MS) this.#failoverMs.delete(name);
    if (!this.#failoverMs.has(node.name)) this.failoverCount++;
    this.#failoverMs.set(node.name, nowMs);
    this.missingEntryCount += missingEntries;
    const what = `followers took over ${countOf(slots, "slot")} of ${node.name}`;
    this.#addNow("Failover", `${what}; ${describeLoss(missingEntries)}`);
    this.#onStep(failoverStep(node.name, tables, { slots, assigned: slots, missingEntries }));
  }

  /** Records an election that is not known to be caused by a failure. */
  noteElection(table: string, slots: number): void {
    this.#addNow(ELECTION, `${countOf(slots, "slot")} of table ${table} held an election`);
    this.#onStep({ kind: ELECTION, ...burstOf(table, slots), text: (tally) => `${slotsOf(tally)} held an election` });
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
      `${countOf(slots, "slot")} of table ${table} elected new leaders in place of ${node}; no write was lost`,
    );
    this.#onStep(failoverStep(node, [table], { slots }));
  }

  noteLostMajority(table: string, slots: number): void {
    this.#addNow(
      "MajorityLost",
      `${countOf(slots, "slot")} of table ${table} lost the majority of ${pluralize(slots, "its", "their")} voters`,
    );
    const text = (tally: Tally) =>
      `${slotsOf(tally)} lost the majority of ${pluralize(tally.count("slots"), "its", "their")} voters`;
    this.#onStep({ kind: "MajorityLost", severity: "error", ...burstOf(table, slots), text });
  }

  noteReplacedMajority(table: string, slots: number): void {
    const what = `the voters of ${countOf(slots, "slot")} of table ${table} were replaced on request`;
    this.#addNow("Failover", `${what}; acknowledged writes may be lost`);
    const text = (tally: Tally) =>
      `the voters of ${slotsOf(tally)} were replaced on request; acknowledged writes may be lost`;
    this.#onStep({ kind: "Failover", severity: "error", ...burstOf(table, slots, "replaced"), text });
  }

  noteHeartbeat(name: string, { load: { lostWrites } }: HeartbeatRequest): void {
    if (lostWrites === undefined) return;
    const what = `${name} has found ${lostWrites.entries} lost log entries since its start, which a new leader never received`;
    const text = `${what}; \`pika lost-writes\` prints the files in its directory lost-writes`;
    const { atMs } = lostWrites;
    if (this.#add("LostWrites", atMs, text))
      this.#onStep({ kind: "LostWrites", severity: "error", node: name, atMs, text });
  }

  /**
   * Records a span of time to which a table cannot be restored. Every archiver report repeats the gap, but it is recorded once.
   * @param endMs when the table became restorable again.
   */
  noteBackupGap(endMs: number, what: string, table?: string): void {
    if (Math.abs(this.#clock.wallMs() - endMs) >= REPORTED_FOR_MS || !this.#add(BACKUP_GAP, endMs, what)) return;
    this.#onStep({
      kind: BACKUP_GAP,
      severity: "warning",
      tables: table === undefined ? [] : [table],
      atMs: endMs,
      text: what,
    });
  }

  #addNow(kind: Incident["kind"], what: string): void {
    this.#add(kind, Math.round(this.#clock.wallMs()), what);
  }

  /** Adds an incident. Returns false if it is a duplicate, or if the list is full of newer incidents. */
  #add(kind: Incident["kind"], atMs: number, what: string): boolean {
    const text = `${new Date(atMs).toISOString()} ${what}`;
    if (this.#incidents.some((known) => known.text === text)) return false;
    const all = [...this.#incidents, { kind, atMs, text }].toSorted((a, b) => a.atMs - b.atMs);
    const isMinor = MINOR_KINDS.has(kind);
    const rivals = all.filter((one) => (isMinor ? one.kind === kind : !MINOR_KINDS.has(one.kind)));
    const displaced = rivals.slice(0, -(isMinor ? MAX_OF_MINOR_KIND : MAX_INCIDENTS));
    this.#incidents = all.filter((one) => !displaced.includes(one));
    return !displaced.some((one) => one.text === text);
  }
}

/**
 * One node's failure is one event, whether the manager has assigned the new leaders or the replicas have elected them.
 * @param counts `assigned` counts those of the `slots` whose leaders the manager has assigned.
 */
function failoverStep(
  node: string,
  tables: readonly string[],
  counts: { readonly slots: number; readonly assigned?: number; readonly missingEntries?: number },
): EventStep {
  return {
    kind: "Failover",
    severity: "warning",
    // Omit the field unless `node` is a valid node name. For an unknown node, the caller passes the text "a former node".
    node: nodeNameSchema.safeParse(node).data,
    tables,
    counts,
    joins: { name: "", withinMs: BURST_MS },
    text: (tally) =>
      tally.count("assigned") > 0
        ? `followers took over ${slotsOf(tally)} from ${node}; ${describeLoss(tally.count("missingEntries"))}`
        : `${slotsOf(tally)} elected new leaders in place of ${node}; no write was lost`,
  };
}

function describeLoss(missingEntries: number): string {
  return missingEntries > 0
    ? `they lack at least ${countOf(missingEntries, "log entry")}`
    : "no acknowledged write is known to be missing";
}

function burstOf(table: string, slots: number, name = ""): Pick<EventStep, "tables" | "counts" | "joins"> {
  return { tables: [table], counts: { slots }, joins: { name, withinMs: BURST_MS } };
}

function slotsOf(tally: Tally): string {
  return `${countOf(tally.count("slots"), "slot")} of ${tally.tables}`;
}
