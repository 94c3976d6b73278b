/** The mutants of receipts (../mutants.ts). Each breaks one rule of docs/decisions/0112-receipts.md. */

import type { Mutant } from "../mutants.ts";

const OPEN_CALL = "node/calls/open-call.ts";
const BLOCKING_CALL = "node/calls/blocking/blocking-call.ts";
const RECEIPT_CALLS = "node/calls/receipts/receipt-calls.ts";
const RECEIPT_INDEX = "node/binlog/receipts/receipt-index.ts";
const TABLE_RUN = "node/shard/transactions/table-run.ts";
const DOUBLED = /^doubled write/;
const AWAIT_CONFIRMATION = "if ((await turn.ended(dependencyOf({ table, slot, isWrite: false }))) !== undefined)";

/** Returns a patch that reports one kind of fate without waiting for the log's confirmation. */
function answerEarly(kind: string): Pick<Mutant, "file" | "edits"> {
  const early = `const early = fates.map((fate) => (fate.kind === "${kind}" ? fate : { kind: "later" }));
    if (early.some(({ kind }) => kind !== "later"))
      return encodeBy(RECEIPT_ANSWER, { kind: "answer", completeMs: Math.floor(found.completeMs), fates: early });`;
  return { file: RECEIPT_CALLS, edits: [[AWAIT_CONFIRMATION, early + AWAIT_CONFIRMATION]] };
}

export const RECEIPT_MUTANTS: Readonly<Record<string, Mutant>> = {
  "lowest-ignores-doubts": {
    file: OPEN_CALL,
    edits: [
      ["lane.drain();", "lane.drain(); ticket.owner.release(ticket); ticket.isOpen = true; this.ticket = undefined;"],
    ],
    foundBy: /^needless doubt/,
    story: "receipts/repliesLost",
  },
  "drop-ticket-at-previous-level": {
    file: "node/calls/forwarding/answered-peer.ts",
    edits: [["requested.ticket = tickets[i];", "requested.ticket = table.hasReceipts ? tickets[i] : undefined;"]],
    foundBy: DOUBLED,
    story: "receipts/levelRises",
  },
  "receipt-in-changed-slot": {
    file: TABLE_RUN,
    edits: [
      [
        "this.#home.receipt = receipt;",
        "(this.#shares.find((one) => dataOf(one).hasChanges()) ?? this.#home).receipt = receipt;",
      ],
    ],
    foundBy: DOUBLED,
    story: "receipts/repliesLost",
  },
  "publish-without-receipt": {
    file: TABLE_RUN,
    edits: [["changed.length > 0 || this.#afterCommit !== undefined", "changed.length > 0"]],
    foundBy: DOUBLED,
    story: "receipts/repliesLost",
  },
  "read-slot-outside-ring": {
    file: "node/shard/receipts/make-receipt.ts",
    edits: [["slot.finalIndex < slot.log.index", "false"]],
    foundBy: /^phantom read/,
    story: "receipts/readOfLostWrite",
  },
  "answer-absent-early": { ...answerEarly("absent"), foundBy: DOUBLED, story: "receipts/unconfirmedAbsence" },
  "answer-executed-early": { ...answerEarly("executed"), foundBy: /^lost write/, story: "receipts/unconfirmedReceipt" },
  "resend-overtaken-call": {
    file: "node/calls/lane.ts",
    edits: [["open.hasComeBack && open.isOvertaken", "false"]],
    foundBy: /^wrong order/,
    story: "receipts/repliesLost",
  },
  "overtake-in-own-slot-only": {
    file: "node/calls/slot-call.ts",
    edits: [[" && !mayLeaveSlot(earlier) && !mayLeaveSlot(later)", ""]],
    foundBy: /^wrong order/,
    story: "receipts/repliesLost",
  },
  "pass-on-unconfirmed": {
    file: "node/calls/replies/replies.ts",
    edits: [["if (hasTicket && ", "if (false && "]],
    foundBy: /^needless doubt/,
    story: "receipts/leaderLosesVoters",
  },
  "keep-older-link": {
    file: "node/peers/peer-server.ts",
    edits: [['older?.close("the peer has made a newer link");', ""]],
    foundBy: DOUBLED,
    story: "receipts/halfOpenLink",
  },
  "run-in-later-term": {
    file: "node/shard/slot-shard.ts",
    edits: [["term >= this.log.leadTerm && ", ""]],
    foundBy: DOUBLED,
    story: "receipts/lateOriginal",
  },
  "long-write-outlives-link": {
    file: "node/calls/forwarding/peer-lanes.ts",
    edits: [["lane.cancel();", "lane.cancel((open) => !open.isInSteps);"]],
    foundBy: DOUBLED,
    story: "receipts/longWriteLosesLink",
  },
  "believe-late-absence": {
    file: "node/calls/receipts/doubts.ts",
    edits: [["DRIFT_FACTOR * (nowMs - doubt.ticket.sinceMs) < completeMs", "true"]],
    foundBy: DOUBLED,
    story: "receipts/lateQuestion",
  },
  "prove-absence-after-snapshot": {
    file: RECEIPT_INDEX,
    edits: [["this.#copiedMs.set(log, this.#gapMs);", ""]],
    foundBy: DOUBLED,
    story: "receipts/copiedSuccessor",
  },
  "ignore-term-leap": {
    file: RECEIPT_CALLS,
    edits: [["executor.log.leadTerm - term >= MIN_TERM_LEAP", "false"]],
    foundBy: /^unproven outcome/,
    story: "receipts/acceptedLoss",
  },
  "trust-index-after-cut": {
    file: "node/shard/receipts/find-receipts.ts",
    edits: [
      ['readReply(body)) } : { kind: "absent" }', 'readReply(body)) } : { kind: "executed", reply: Buffer.alloc(0) }'],
    ],
    foundBy: /^error reply: .* was executed/,
    story: "receipts/receiptIsCut",
  },
  "pop-with-table-sender": {
    file: BLOCKING_CALL,
    edits: [["if (!lane.isOfClient) return super.findSender();", "return super.findSender();"]],
    foundBy: /^piled-up receipts/,
    story: "receipts/idleWorkers",
  },
  "never-renew-waiting-pop": {
    file: "node/calls/forwarding/asked-peer.ts",
    edits: [['this.link.send("unexecutedAsk", 0, {});', ""]],
    foundBy: /^closed connection/,
    story: "receipts/idleWorkers",
  },
  "repeat-pop-without-ticket": {
    file: BLOCKING_CALL,
    edits: [["!table.isSynchronous && !table.isConsistent && ", ""]],
    foundBy: /^lost write/,
    story: "receipts/previousLevel",
  },
  "trim-without-gap-mark": {
    file: RECEIPT_INDEX,
    edits: [["!this.#hasRecentGap || (await this.#mark.set())", "true"]],
    foundBy: DOUBLED,
    story: "receipts/trimmedLog",
  },
  "recover-without-receipts": {
    file: "node/binlog/recovery.ts",
    edits: [["this.#receipts?.note(log, readTicket(body));", ";"]],
    foundBy: DOUBLED,
    story: "receipts/leaderRestarts",
  },
};
