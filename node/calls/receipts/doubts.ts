/**
 * Finds out the outcome of forwarded writes whose replies were lost, by asking their slots' present leaders (receipt-calls.ts).
 * Each slot has at most one question in flight, which covers many writes.
 *
 * Invariants
 * 1. Each doubt ends once: with the write's reply, with the proof that it has not run, or as unknown.
 * 2. `absent` is believed only if the leader's index has been complete since before the write can have run.
 */

import { codeOf } from "../../base/errors.ts";
import type { TicketFate } from "../../meta/ticket.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import { decodeBy, MAX_ASKED_TICKETS, RECEIPT_ANSWER, type ReceiptAnswer } from "../../wire/forwarding/receipts.ts";
import type { Routes } from "../routes.ts";
import type { CallTarget, TaskCall } from "../slot-call.ts";
import type { ReceiptCalls } from "./receipt-calls.ts";
import type { SentTicket } from "./senders.ts";

/** Allows for 1 % of drift in each of the two clocks that invariant 2 compares. */
const DRIFT_FACTOR = 1.02;

export type DoubtEnd = Exclude<TicketFate, { readonly kind: "later" }>;

export interface Doubt {
  readonly call: CallTarget;
  /** The doubt is void once its ticket is released, as when the client has left. */
  readonly ticket: SentTicket;
  /**
   * The lowest term whose leader may answer. If the write's link is still open, it is above the write's own term.
   * The write could otherwise still be waiting at the leader that calls it absent.
   */
  readonly leastTerm: number;
  /** Whether the write has waited too long for a leader. */
  isLate(): boolean;
  end(fate: DoubtEnd): void;
}

export interface DoubtsDeps {
  readonly routes: Routes;
  readonly calls: ReceiptCalls;
  /** The time on the scale of `SentTicket.sinceMs`. */
  readonly nowMs: () => number;
  /** Runs the call in a lane of its own. */
  readonly begin: (call: TaskCall) => { readonly open: { cancel(): void }; readonly reply: Promise<Buffer> };
}

interface SlotDoubts {
  readonly target: CallTarget;
  readonly doubts: Set<Doubt>;
  /** The question in flight, and the leader and term that it was sent to. */
  question: { readonly leadership: string; readonly open: { cancel(): void } } | undefined;
}

export class Doubts {
  /** How the writes whose replies were lost have ended. `unknown` includes those without a ticket. */
  readonly counts = { executed: 0, absent: 0, unknown: 0 };
  readonly #deps: DoubtsDeps;
  readonly #slots = new Map<string, SlotDoubts>();

  constructor(deps: DoubtsDeps) {
    this.#deps = deps;
  }

  add(doubt: Doubt): void {
    const { table, slot } = doubt.call;
    const key = `${table.id}/${slot}`;
    const known = this.#slots.get(key);
    const ofSlot = known ?? { target: { table, slot, protocol: 2 }, doubts: new Set<Doubt>(), question: undefined };
    ofSlot.doubts.add(doubt);
    if (known !== undefined) return;
    this.#slots.set(key, ofSlot);
    // A broken link brings its doubts one after another, and they should share one question.
    queueMicrotask(() => this.#poll(key, ofSlot));
  }

  /** Runs after each change of the routes, and at short intervals. */
  #poll(key: string, ofSlot: SlotDoubts): void {
    const { doubts, target } = ofSlot;
    for (const doubt of doubts) {
      if (!doubt.ticket.isOpen) doubts.delete(doubt);
      else if (!target.table.exists || doubt.isLate()) this.#end(ofSlot, doubt, { kind: "unknown" });
    }
    if (doubts.size === 0 || ofSlot.question?.leadership !== this.#leadershipOf(target)) {
      ofSlot.question?.open.cancel();
      ofSlot.question = undefined;
    }
    if (doubts.size === 0) this.#slots.delete(key);
    else {
      if (ofSlot.question === undefined) this.#ask(ofSlot);
      this.#deps.routes.scheduleRetry(() => this.#poll(key, ofSlot));
    }
  }

  #ask(ofSlot: SlotDoubts): void {
    const { routes, calls, begin } = this.#deps;
    const { target } = ofSlot;
    const { table, slot } = target;
    const node = routes.isLocal(table.id, slot) ? routes.self : routes.table?.peerOf(table.id, slot);
    const term = routes.termOf(table.id, slot) ?? 0;
    const isDue = ({ ticket, leastTerm }: Doubt) => ticket.isOpen && leastTerm <= term;
    const asked = ofSlot.doubts.values().filter(isDue).take(MAX_ASKED_TICKETS).toArray();
    if (node === undefined || asked.length === 0) return;
    const { open, reply } = begin(calls.callOf(target, node, { term, tickets: asked.map(({ ticket }) => ticket) }));
    const question = { leadership: this.#leadershipOf(target), open };
    ofSlot.question = question;
    void reply.then((bytes) => {
      if (ofSlot.question !== question) return;
      ofSlot.question = undefined;
      // After a refusal, an error or an answer that ends nothing, the next poll asks again.
      if (bytes.length > 0 && !isErrorReply(bytes) && this.#takeAnswer(ofSlot, asked, bytes)) this.#ask(ofSlot);
    });
  }

  /** Returns whether the answer has ended a doubt. */
  #takeAnswer(ofSlot: SlotDoubts, asked: readonly Doubt[], bytes: Buffer): boolean {
    const answer = decodeAnswer(bytes);
    if (answer?.fates.length !== asked.length) return false;
    const { completeMs, fates } = answer;
    const nowMs = this.#deps.nowMs();
    for (const [i, doubt] of asked.entries()) {
      const fate = fates[i] as TicketFate;
      const isProven = DRIFT_FACTOR * (nowMs - doubt.ticket.sinceMs) < completeMs;
      if (fate.kind === "absent" && !isProven) this.#end(ofSlot, doubt, { kind: "unknown" });
      else if (fate.kind !== "later") this.#end(ofSlot, doubt, fate as DoubtEnd);
    }
    return fates.some(({ kind }) => kind !== "later");
  }

  #end({ doubts }: SlotDoubts, doubt: Doubt, fate: DoubtEnd): void {
    if (!doubts.delete(doubt) || !doubt.ticket.isOpen) return;
    if (fate.kind === "executed" || fate.kind === "absent") this.counts[fate.kind]++;
    doubt.end(fate);
  }

  #leadershipOf({ table, slot }: CallTarget): string {
    return this.#deps.routes.table?.leadershipOf(table.id, slot) ?? "";
  }
}

/** Returns undefined for bytes that no correct peer sends. The writes then stay in doubt. */
function decodeAnswer(bytes: Buffer): ReceiptAnswer | undefined {
  try {
    return decodeBy(RECEIPT_ANSWER, bytes);
  } catch (error) {
    if (codeOf(error) !== "PeerProtocolError") throw error;
    return undefined;
  }
}
