/**
 * The task with which a slot's leader says whether forwarded writes have run (doubts.ts).
 *
 * Invariants
 * 1. The answer waits like the reply to a read of the whole slot. So it is final: no later leader can contradict it.
 * 2. A write that is called absent can no longer run. Its link has ended, because a peer's new link replaces the old one,
 *    or its term has passed, and a write runs in no later term than it was routed by.
 */

import { Argv } from "../../base/argv.ts";
import type { NodeId } from "../../meta/ids.ts";
import type { TicketFate } from "../../meta/ticket.ts";
import { MIN_TERM_LEAP } from "../../meta/topology/voters.ts";
import type { Executors, SlotExecutor } from "../../shard/executor.ts";
import { encodeBy, RECEIPT_ANSWER, RECEIPT_QUESTION, type ReceiptQuestion } from "../../wire/forwarding/receipts.ts";
import { dependencyOf } from "../replies/dependencies.ts";
import type { Routes } from "../routes.ts";
import type { Turn } from "../scheduling/turn.ts";
import { type CallTarget, type RunningTask, type TaskCall, taskCall } from "../slot-call.ts";

export const RECEIPTS = "RECEIPTS";
const NO_ANSWER = Buffer.alloc(0);
const UNKNOWN: TicketFate = { kind: "unknown" };
const LATER: TicketFate = { kind: "later" };

export interface ReceiptCallsDeps {
  readonly routes: Routes;
  readonly turn: Turn;
  readonly executors: Pick<Executors, "find">;
}

export class ReceiptCalls {
  readonly #deps: ReceiptCallsDeps;

  constructor(deps: ReceiptCallsDeps) {
    this.#deps = deps;
  }

  /** Returns the call that asks `node`. Its reply is empty if that node cannot answer now. */
  callOf(target: CallTarget, node: NodeId, question: ReceiptQuestion): TaskCall {
    const argv = Argv.of(RECEIPTS, encodeBy(RECEIPT_QUESTION, question));
    const run = (): RunningTask => {
      const stopping = new AbortController();
      return { reply: this.#answer(target, question, stopping.signal), finishNow: () => stopping.abort() };
    };
    return taskCall(target, { node, argv, isWrite: false, run });
  }

  async #answer(target: CallTarget, question: ReceiptQuestion, signal: AbortSignal): Promise<Buffer> {
    const { routes, turn } = this.#deps;
    // A write of this turn must be in the file, or undone, before the log is searched.
    await turn.ended();
    // The asker may have heard of this node's leadership before the node itself.
    while (this.#findLeader(target, question) === undefined && !signal.aborted) {
      if (!routes.holds(target, Number.POSITIVE_INFINITY)) break;
      await new Promise<void>((resolve) => routes.scheduleRetry(resolve));
    }
    const executor = this.#findLeader(target, question);
    if (executor === undefined) return NO_ANSWER;
    const { table, slot } = target;
    const findStop = () => executor.leadership?.findWriteStop?.(slot, table.isTogether);
    // A stalled leader confirms nothing, and the writes have waited for long enough.
    if (findStop() === "stalled" || !(table.isSynchronous || table.isConsistent))
      return encodeBy(RECEIPT_ANSWER, { kind: "answer", completeMs: 0, fates: question.tickets.map(() => UNKNOWN) });
    const { interruptionCount, leadership } = executor;
    if (leadership === undefined) return NO_ANSWER;
    const found = await executor.findReceipts(question.tickets);
    if (!executor.isServing || executor.interruptionCount !== interruptionCount) return NO_ANSWER;
    const fates = question.tickets.map(({ term }, i): TicketFate => {
      const fate = found.fates[i] as TicketFate;
      // After a leap of the term, as when a user has accepted data loss, the log may lack even acknowledged writes.
      if (executor.log.leadTerm - term >= MIN_TERM_LEAP) return UNKNOWN;
      return fate.kind === "absent" && this.#mayReturn(executor, term) ? UNKNOWN : fate;
    });
    if ((await turn.ended(dependencyOf({ table, slot, isWrite: false }))) !== undefined) return NO_ANSWER;
    // Success would promise as many copies as `minInSyncReplicas` asks for. A follower may have been dropped during the wait.
    const isShort = (routes.topology.tables.get(table.id)?.minInSyncReplicas ?? 0) > 0 && findStop() !== undefined;
    return encodeBy(RECEIPT_ANSWER, {
      kind: "answer",
      completeMs: Math.floor(found.completeMs),
      fates: fates.map((fate) => (isShort && fate.kind === "executed" ? LATER : fate)),
    });
  }

  #findLeader({ table, slot }: CallTarget, { term }: ReceiptQuestion): SlotExecutor | undefined {
    const executor = this.#deps.executors.find(table.id, slot);
    const isElected = !table.isConsistent || executor?.isConsistent === true;
    return executor?.isServing && isElected && executor.log.leadTerm >= term ? executor : undefined;
  }

  /**
   * Whether a later leader could still fetch a write of `term` from another replica.
   * That is possible while this leader's disk has no room for the first entry of its own term.
   */
  #mayReturn({ table, slot, log }: SlotExecutor, term: number): boolean {
    const replicaCount = this.#deps.routes.topology.assignments.get(table)?.[slot]?.replicas.length ?? 0;
    return term < log.leadTerm && log.term < log.leadTerm && replicaCount > 1;
  }
}
