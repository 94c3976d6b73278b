import { expect, test, vi } from "vitest";
import { loadEntries, readEntries } from "../../../../node/shard/replica/load-entries.ts";
import type { ReplicaLog } from "../../../../node/shard/replica/replica-log.ts";
import { leadOldLog } from "../../../support/replication/old-log.ts";

test("loadEntries and readEntries get old entries without a blocking read, and recent ones without a wait", async () => {
  const { machine, readsSince } = await leadOldLog(10_000_000);
  const log = machine.replica(0);
  const { index } = log.last;
  expect(loadEntries(log, [0, index - 1, index, index + 1], {})).toBeUndefined();
  const indexes = [1, 100, 200];
  await loadEntries(log, indexes, {});
  expect(indexes.map((at) => log.positionAt(at)?.index)).toEqual(indexes);
  expect(readsSince().passes).toBeLessThan(0.01);
  const bodies = await readEntries(log, 2, 1_500_000);
  expect(readsSince().blockingCount).toBe(0);
  expect(Buffer.concat(bodies ?? []).equals(Buffer.concat(log.entriesFrom(2, 1_500_000) ?? []))).toBe(true);
});

test("the loader, which remembers a reader for seconds, is not given the entries that readEntries returns", async () => {
  const entriesFrom = vi.fn<ReplicaLog["entriesFrom"]>(() => [Buffer.alloc(1)]);
  await readEntries({ entriesFrom, firstIndex: 1, last: { term: 1, index: 1, crc: 0 } }, 1, 100);
  expect(entriesFrom.mock.calls[0]?.[2]?.reader).toEqual({});
});
