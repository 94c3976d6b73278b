import { expect, it } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { LogWitness } from "../../../../node/replication/consensus/log-witness.ts";
import type { LogMark } from "../../../../node/wire/replication/consensus.ts";

const place = (offset: number) => ({ segment: 1, offset });
const mark = (start: number, recovered: number, durable: number) => ({
  start,
  recovered: place(recovered),
  durable: place(durable),
  isAware: false,
});

/**
 * Passes a peer's log reports to a `LogWitness`, with one link for each process of that peer.
 * Returns whether the link of the last report is trusted, and the messages that were sent on it.
 */
function witnessOf(...marks: LogMark[]) {
  const witness = new LogWitness({ recovered: place(0), durable: place(0) }, 1);
  const links = [0, 1, 2, 3].map(() => {
    const sent: string[] = [];
    const send = (name: string) => void sent.push(name);
    return { peer: "a" as NodeId, send, sendUrgent: send, isOpen: true, hasBulkRoom: true, sent };
  });
  const linkOf = (one: LogMark | undefined) => present(links[one?.start ?? 0], "a link");
  for (const one of marks) witness.take(linkOf(one), one);
  return { isTrusted: witness.trusts(linkOf(marks.at(-1))), sent: linkOf(marks.at(-1)).sent };
}

it("a restarted peer is trusted if it recovered all of the log that it had synced", () => {
  expect(witnessOf(mark(1, 0, 50), mark(1, 0, 90), mark(2, 90, 95))).toEqual({ isTrusted: true, sent: [] });
});

it("a restarted peer that lost synced entries is sent logLost, even if its earlier reports arrived out of order", () => {
  expect(witnessOf(mark(1, 0, 90), mark(1, 0, 50), mark(2, 60, 95))).toEqual({ isTrusted: false, sent: ["logLost"] });
});

it("a delayed report from a peer's previous process does not make the current process untrusted", () => {
  const marks = [mark(1, 0, 50), mark(2, 90, 95), mark(1, 0, 90), mark(2, 90, 99)];
  expect(witnessOf(...marks)).toEqual({ isTrusted: true, sent: [] });
});

it("a peer that lost synced entries is trusted again once it acknowledges the loss", () => {
  const restored = [mark(1, 0, 90), mark(2, 60, 65), mark(2, 60, 95)];
  expect(witnessOf(...restored).isTrusted).toBe(false);
  const aware = [mark(1, 0, 90), mark(2, 60, 65), { ...mark(2, 60, 70), isAware: true }];
  expect(witnessOf(...aware).isTrusted).toBe(true);
  expect(witnessOf(...aware, mark(3, 70, 75)).isTrusted).toBe(true);
});
