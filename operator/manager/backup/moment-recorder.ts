/**
 * Records the moment of each new named backup: it asks the slot leaders where their logs end, and stores those positions.
 * This needs neither the archiver nor the object store.
 * Invariant: the leaders are asked only after the backup request has been stored.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { StoredBackup } from "../../../node/meta/api/backup-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { QuestionRelay } from "../insight/question-relay.ts";
import type { BackupBook } from "./backup-book.ts";
import {
  findFirstCopy,
  findLackOfRoom,
  joinLogEnds,
  type LogEnds,
  lacksMoment,
  listTablesOf,
  makeMoment,
  recordMoment,
} from "./core/backup-moments.ts";
import { findBlocker, listBackups } from "./core/named-backups.ts";

/**
 * How long an API request waits for its backup's log positions to be recorded.
 * This is shorter than the timeout of the manager client.
 */
const ANSWER_MS = 3000;
const RECHECK_MS = 20;

export interface RecorderDeps {
  readonly clock: Clock;
  readonly book: BackupBook;
  readonly relay: QuestionRelay;
  readonly state: () => ClusterState | undefined;
  readonly change: (change: (state: ClusterState) => ClusterState) => Promise<unknown>;
  readonly isAlive: (node: NodeId) => boolean;
}

export class MomentRecorder {
  readonly #deps: RecorderDeps;
  #isAsking = false;

  constructor(deps: RecorderDeps) {
    this.#deps = deps;
  }

  /**
   * Starts to ask the slots' leaders for their log positions, if a new named backup is waiting for them.
   * These positions define the moment that the backup restores to. Called on every planning pass.
   */
  advance(): void {
    const { book, state: current } = this.#deps;
    const state = current();
    if (state === undefined || this.#isAsking) return;
    const due = this.#listDue(state);
    if (due.length === 0) return;
    this.#isAsking = true;
    this.#record(state, due)
      .catch((error: unknown) => {
        for (const { id } of due) book.momentWaits.set(id, { reason: "NotRecorded", message: messageOf(error) });
      })
      .finally(() => {
        this.#isAsking = false;
      });
  }

  /** Waits until the backup's log positions are recorded or a blocker is known. Gives up after ANSWER_MS. */
  async settle(id: string): Promise<void> {
    const { clock, book, state: current } = this.#deps;
    const untilMs = clock.monotonicMs() + ANSWER_MS;
    while (clock.monotonicMs() < untilMs && !book.momentWaits.has(id)) {
      const state = current();
      if (state === undefined || !this.#listDue(state).some((one) => one.id === id)) return;
      this.advance();
      await delay(clock, RECHECK_MS);
    }
  }

  #listDue(state: ClusterState): StoredBackup[] {
    const { book } = this.#deps;
    const open = listBackups(state).filter((one) => one.state === "pending" && lacksMoment(one));
    for (const id of book.momentWaits.keys()) if (!open.some((one) => one.id === id)) book.momentWaits.delete(id);
    const status = open.length > 0 ? book.status(state) : undefined;
    return open.filter((backup) => {
      // A backup's log positions must be recorded only once. After a metadata restore, a held backup can look new although it was
      // already taken. So skip held backups until the operator has sent this manager their current list.
      if (findBlocker(state, backup) !== undefined || (backup.isHeld && !book.isHeldKnown(state))) return false;
      const copy = findFirstCopy(listTablesOf(state, backup), status);
      if (copy !== undefined) book.momentWaits.set(backup.id, copy);
      return copy === undefined;
    });
  }

  async #record(state: ClusterState, due: readonly StoredBackup[]): Promise<void> {
    const { clock, book, change } = this.#deps;
    const ends = await this.#ask(state, due);
    await change((current) => {
      let next = current;
      for (const backup of this.#listDue(current)) {
        if (!due.includes(backup)) continue;
        const moment = makeMoment(listTablesOf(next, backup), ends);
        const problem = "reason" in moment ? moment : findLackOfRoom(next, moment);
        if (problem !== undefined) book.momentWaits.set(backup.id, problem);
        else if ("tables" in moment) next = recordMoment(next, { backup, moment, nowMs: Math.round(clock.wallMs()) });
      }
      return next;
    });
  }

  async #ask(state: ClusterState, due: readonly StoredBackup[]): Promise<LogEnds> {
    const { relay, isAlive } = this.#deps;
    const tables = [...new Set(due.flatMap((backup) => listTablesOf(state, backup).map(({ id }) => id)))];
    const replicas = tables.flatMap((id) => state.assignments.get(id) ?? []).flatMap((slot) => slot.replicas);
    const nodes = [...new Set(replicas.map(({ node }) => node))];
    const question = { kind: "positions", tables, round: relay.drawId() } as const;
    const answers = await relay.ask(question, () => nodes.filter(isAlive), new AbortController().signal);
    return joinLogEnds(answers?.values() ?? []);
  }
}
