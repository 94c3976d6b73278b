import { expect, it } from "vitest";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { LogWitness } from "../../../../node/replication/consensus/log-witness.ts";
import type { LogMark } from "../../../../node/wire/consensus.ts";

const place = (offset: number) => ({ segment: 1, offset });
const mark = (start: number, recovered: number, durable: number) => ({
  start,
  recovered: place(recovered),
  durable: place(durable),
  isAware: false,
});

function witnessOf(...marks: LogMark[]) {
  const sent: string[] = [];
  const peer = "a" as NodeId;
  const send = (name: string) => void sent.push(name);
  const witness = new LogWitness({ recovered: place(0), durable: place(0) }, 1);
  for (const one of marks) witness.take({ peer, send, sendUrgent: send, isOpen: true, hasBulkRoom: true }, one);
  return { isTrusted: witness.trusts(peer), sent };
}

it("trusts a process that has recovered all that the last one had synced", () => {
  expect(witnessOf(mark(1, 0, 50), mark(1, 0, 90), mark(2, 90, 95))).toEqual({ isTrusted: true, sent: [] });
});

it("tells a process that has recovered less, also if an older mark came late by the other link", () => {
  expect(witnessOf(mark(1, 0, 90), mark(1, 0, 50), mark(2, 60, 95))).toEqual({ isTrusted: false, sent: ["logLost"] });
});

it("distrusts the node through its restarts until it knows of its loss", () => {
  const restored = [mark(1, 0, 90), mark(2, 60, 95), mark(3, 95, 99)];
  expect(witnessOf(...restored).isTrusted).toBe(false);
  expect(witnessOf(...restored, { ...mark(3, 95, 99), isAware: true }).isTrusted).toBe(true);
});
