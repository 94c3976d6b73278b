/**
 * Compares the clients' replies with what the table holds in the end, and with what the workers and the subscriber have got.
 * 1. No request has run twice. A request that was refused has had no effect, and one that is done has had all of its effects.
 * 2. Each reply is the one that the request's only execution gave, and shows only data that has survived.
 * 3. A connection's requests have run in their order in each slot.
 */

import type { Decoded } from "../../../support/clients/reply-decoder.ts";
import type { Client } from "./clients.ts";
import type { ReceiptCluster } from "./cluster.ts";
import { PLACES, type Request, type StepKind, tokenOf, tokensIn } from "./requests.ts";

const WITHOUT_TOKEN: readonly StepKind[] = ["read", "removeAhead", "fill"];

/** @param contents what each key holds, or has delivered to a worker or the subscriber. */
export function judge(cluster: ReceiptCluster, contents: ReadonlyMap<string, Decoded>): void {
  const { world, keyOf } = cluster;
  const tokens = new Map([...contents].map(([key, content]) => [key, new Set(tokensIn(content))]));
  for (const [key, content] of contents) {
    const doubled = tokensIn(content).find((token, at, all) => all.indexOf(token) < at);
    if (doubled !== undefined) world.fail(`doubled write: ${key} has got ${doubled} twice`);
  }
  const losableJobs = new Map(cluster.workers.map(({ key, closedCount }) => [key, closedCount]));
  for (const request of cluster.requests) {
    const token = tokenOf(request.number);
    for (const [at, [kind, slot]] of request.steps.entries()) {
      const key = keyOf(PLACES[kind], slot);
      const isThere = tokens.get(key)?.has(token) === true;
      if (request.outcome === "refused" && isThere) world.fail(`false refusal: ${key} has got ${token}`);
      if (request.outcome !== "done") continue;
      // A message that waited at a failed leader is lost.
      if (!isThere && !WITHOUT_TOKEN.includes(kind) && kind !== "publish") {
        const losableCount = losableJobs.get(key) ?? 0;
        losableJobs.set(key, losableCount - 1);
        if (losableCount <= 0) world.fail(`lost write: ${key} lacks ${token}`);
      }
      const reply = request.replies[at];
      if (!isTrue(reply, { kind, token, content: contents.get(key) }))
        world.fail(
          `${FALSE_REPLIES[kind] ?? "false reply"}: ${kind} of ${token} in slot ${slot} got ${JSON.stringify(reply)?.slice(-80)}`,
        );
    }
  }
  for (const client of cluster.writers) checkOrder(cluster, client);
}

const FALSE_REPLIES: Partial<Record<StepKind, string>> = { read: "phantom read", removeAhead: "wrong order" };

function isTrue(
  reply: Decoded | undefined,
  { kind, token, content }: { readonly kind: StepKind; readonly token: string; readonly content: Decoded | undefined },
): boolean {
  switch (kind) {
    case "append":
      return reply === String(content).indexOf(token) + token.length;
    case "read":
      return typeof reply === "string" && String(content).startsWith(reply);
    case "add":
      return reply === 1;
    case "removeAhead":
      return reply === 0;
    case "pushLong":
      return Array.isArray(content) && reply === content.indexOf(token) + 1;
    case "addStreamJob":
      return typeof reply === "string" && /^\d+-\d+$/.test(reply);
    case "fill":
      return reply === "OK";
    case "publish":
    case "pushJob":
    case "pushMovedJob":
      return typeof reply === "number";
  }
}

/** Each reply from a slot's journal shows the journal's length. That must never shrink for one connection. */
function checkOrder({ world }: ReceiptCluster, client: Client): void {
  const lengths = new Map<number, number>();
  const isDone = ({ outcome }: Request) => outcome === "done";
  for (const { steps, replies, number } of client.requests.filter(isDone)) {
    for (const [at, [kind, slot]] of steps.entries()) {
      if (kind !== "append" && kind !== "read") continue;
      const after = kind === "read" ? String(replies[at]).length : Number(replies[at]);
      const before = kind === "read" ? after : after - tokenOf(number).length;
      if (before < (lengths.get(slot) ?? 0))
        world.fail(`wrong order: ${tokenOf(number)} has run before an earlier request in slot ${slot}`);
      lengths.set(slot, after);
    }
  }
}
