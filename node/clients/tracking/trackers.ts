/** Turns CLIENT TRACKING on and off for connections, and decides which of their commands count as tracked reads. */

import type { Argv } from "../../base/argv.ts";
import type { TableView } from "../../calls/tables.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import { MAX_USER_KEY_BYTES } from "../../engine/format/key-codec.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { Client } from "../client.ts";
import {
  NO_TARGET,
  type RedirectTarget,
  type SessionTracking,
  type Switched,
  type TrackingOptions,
} from "../commands/connection/tracking-port.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";
import type { ClientSession } from "../state/session.ts";
import { TOO_MANY_VISITS, type VisitRequest } from "../state/visits.ts";
import { Guest, groupByTable } from "./guest.ts";
import { KEY_BYTES } from "./invalidation.ts";
import { Tracker } from "./tracker.ts";
import type { Tracking } from "./tracking.ts";

/** The limit for all prefixes that the clients of one table listen to at one node. */
export const MAX_PREFIX_BYTES = 1024 * 1024;
const TOO_MANY_PREFIXES = "ERR the clients of this table track too many prefixes at this node";

export class Trackers {
  readonly #tracking: Tracking;
  readonly #clients: ClientList;
  readonly #onChange: () => void;
  readonly #bySession = new Map<ClientSession, Tracker>();

  /** @param onChange is called when `count` has changed. */
  constructor(tracking: Tracking, clients: ClientList, onChange: () => void) {
    this.#tracking = tracking;
    this.#clients = clients;
    this.#onChange = onChange;
  }

  get count(): number {
    return this.#bySession.size;
  }

  of(session: ClientSession): Tracker | undefined {
    return this.#bySession.get(session);
  }

  viewOf(session: ClientSession): SessionTracking {
    const bySession = this.#bySession;
    return {
      get state() {
        return bySession.get(session);
      },
      findTarget: (id) => this.#tracking.redirects.find(session.access, id),
      enable: (options, target) => this.#enable(session, options, target),
      disable: () => this.#disable(session),
    };
  }

  /**
   * Records the keys that a command reads or blocks on, for a connection with CLIENT TRACKING on.
   * Call it before every dispatch of the command, including retries.
   */
  noteCommand(tracker: Tracker, plan: CommandPlan, argv: Argv): void {
    const { session, queue } = tracker.client as Client;
    if (queue.isEmpty) tracker.noteIdle();
    tracker.hasSpoken = true;
    if (plan.command.isBlocking) {
      const keys = new Set(findKeyPositions(plan.command.keys, argv)?.map((at) => argv.text(at)));
      tracker.blockedOn = { keys, isWrite: plan.command.isWrite };
    }
    if (tracker.isBroadcast) return;
    const { transaction } = session;
    if (!transaction.isOpen) this.#noteReads(tracker, plan, argv);
    else if (plan.command.isExec) {
      for (const queued of transaction.queued) {
        // Apply a queued CLIENT CACHING now. EXEC runs session commands after the data commands, which would be too late.
        const word = queued.plan.command.name === "client|caching" ? queued.argv.text(2).toLowerCase() : "";
        if (word === (tracker.isOptIn ? "yes" : "no") && (tracker.isOptIn || tracker.isOptOut))
          tracker.isCachingSaid = true;
        this.#noteReads(tracker, queued.plan, queued.argv);
      }
    }
  }

  /**
   * Moves tracking to the connection's current table, if that has changed.
   * The client's whole cache is invalidated, because the same names now mean other keys.
   */
  followTable(session: ClientSession): void {
    const former = this.#bySession.get(session);
    if (former === undefined || former.table === session.access.table) return;
    const { target, prefixes } = former;
    former.invalidate("all");
    this.#disable(session);
    const tracker = session.access.isAuthenticated ? this.#begin(session, former) : undefined;
    if (tracker === undefined) return;
    tracker.setOptions(former);
    // Keep the REDIRECT target's id, although that connection is still in the old table.
    // The next invalidation will not find it, and will report the redirect as broken.
    tracker.target = target && { id: target.id, peer: undefined };
    void this.#listen(session, tracker, prefixes);
  }

  /** Registers the tracker and its prefixes, including those for other tables. Resolves once the peers know of them. */
  #listen(session: ClientSession, tracker: Tracker, prefixes: readonly string[]): Promise<unknown> {
    const visits = this.#visitsOf(session, prefixes);
    const announced = this.#add(tracker, prefixes);
    if (visits.length === 0) return announced;
    tracker.visitRequests.push(...visits);
    session.visitor.add(visits);
    return this.#tracking.announced();
  }

  /** Registers a listener's prefixes. If they exceed the table's limit, the empty prefix is used instead, which matches all keys. */
  #add(listener: Tracker | Guest, prefixes: readonly string[]): Promise<unknown> {
    return this.#tracking.add(listener, this.#hasRoomFor(listener.table, prefixes) ? prefixes : [""]);
  }

  #visitsOf(session: ClientSession, prefixes: readonly string[]): VisitRequest[] {
    const known = this.#bySession.get(session)?.prefixes ?? [];
    return [...groupByTable(prefixes.filter((prefix) => !known.includes(prefix)))].map(([tableName, within]) => ({
      home: session.access.table,
      tableName,
      nameBytes: within.reduce((sum, prefix) => sum + prefix.length + KEY_BYTES, 0),
      visit: (table) => {
        const guest = new Guest(this.#bySession.get(session) as Tracker, table);
        void this.#add(guest, within);
        return () => {
          this.#tracking.remove(guest);
          // The client no longer gets invalidations for `table`, so make it drop its whole cache. Use a microtask, because AUTH
          // can trigger this code, and `invalidate` must not be called while a command is being dispatched.
          queueMicrotask(() => guest.invalidate("all"));
        };
      },
    }));
  }

  #noteReads(tracker: Tracker, { command }: CommandPlan, argv: Argv): void {
    if (tracker.skipsCommand) return;
    if (command.traits.includes("script")) {
      tracker.awaitsScript = true;
      tracker.mayCache = true;
    } else if (command.flags.includes("readonly")) {
      const keys = (findKeyPositions(command.keys, argv) ?? []).map((at) => argv.view(at));
      if (keys.length > 0 && keys.every((key) => key.length <= MAX_USER_KEY_BYTES))
        this.#tracking.noteReads(tracker, keys);
    }
  }

  #enable(session: ClientSession, options: TrackingOptions, target: RedirectTarget | undefined): Switched {
    const { table } = session.access;
    const prefixes = options.isBroadcast && options.prefixes.length === 0 ? [""] : options.prefixes;
    if (!this.#hasRoomFor(table, prefixes)) return TOO_MANY_PREFIXES;
    if (options.isBroadcast && !session.visitor.hasRoomFor(this.#visitsOf(session, prefixes))) return TOO_MANY_VISITS;
    const isNew = !this.#bySession.has(session);
    const tracker = this.#bySession.get(session) ?? this.#begin(session, options);
    if (tracker === undefined) return undefined;
    const { redirects } = this.#tracking;
    redirects.detach(table.id, tracker.target);
    tracker.setOptions(options);
    tracker.target = target;
    const announced = this.#listen(session, tracker, prefixes);
    // If tracking was turned on inside MULTI, invalidate the client's whole cache.
    // EXEC runs data commands before CLIENT TRACKING, so even the reads queued after it were not tracked.
    if (session.transaction.isExecuting && isNew) queueMicrotask(() => tracker.invalidate("all"));
    if (target?.peer === undefined) return options.isBroadcast ? announced.then(() => undefined) : undefined;
    return Promise.all([redirects.attach(table.id, target.peer, target.id), announced]).then(([isAttached]) => {
      if (!isAttached) this.#disable(session);
      return isAttached ? undefined : NO_TARGET;
    });
  }

  #hasRoomFor(table: TableView, prefixes: readonly string[]): boolean {
    const usedBytes = prefixes.length === 0 ? 0 : this.#tracking.prefixBytesOf(table);
    return prefixes.reduce((sum, prefix) => sum + prefix.length + KEY_BYTES, usedBytes) <= MAX_PREFIX_BYTES;
  }

  /** Creates the session's tracker. Returns undefined if the connection closed while its command was waiting. */
  #begin(session: ClientSession, { isBroadcast }: TrackingOptions): Tracker | undefined {
    const client = this.#clients.find(session.id);
    if (client === undefined) return undefined;
    const tracker = new Tracker(client, isBroadcast, this.#tracking.trackerDeps);
    this.#bySession.set(session, tracker);
    this.#onChange();
    return tracker;
  }

  #disable(session: ClientSession): void {
    const tracker = this.#bySession.get(session);
    if (tracker === undefined) return;
    this.#bySession.delete(session);
    tracker.end();
    for (const visitRequest of tracker.visitRequests.splice(0)) session.visitor.remove(visitRequest);
    this.#tracking.redirects.detach(tracker.table.id, tracker.target);
    this.#tracking.remove(tracker);
    this.#onChange();
  }
}
