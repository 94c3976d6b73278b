import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, inject, test } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import { Pace } from "../../../node/base/time/pace.ts";
import { TimeAccount } from "../../../node/base/time/time-account.ts";
import type { Segment } from "../../../node/binlog/log-index.ts";
import { checkSegment } from "../../../node/binlog/segment-check.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { budget } from "../../support/random-budget.ts";
import { flipBit } from "../../support/storage/disk-stores.ts";
import { appendSet, TestLog } from "../../support/storage/test-log.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

test("checkSegment detects a flipped bit, in small records and in records larger than its read buffer", async () => {
  const random = new Prng(inject("seed"));
  const disk = new TestLog();
  const log = disk.open({ segmentBytes: 10_000_000 });
  for (const length of [600_000, ...Array.from({ length: 300 }, () => random.nextBelow(3000))])
    appendSet(log, 0, "x".repeat(length));
  log.writer.endTurn();
  const written = log.index.segments.at(-1) as Segment;
  const bytes = Buffer.alloc(written.sizeBytes);
  disk.files.open(written.path, "read").read(bytes, 0);
  const directory = makeFolder();
  const segment = { ...written, path: join(directory, "segment") };
  const check = () => checkSegment(segment, async () => {}, new Pace(new TimeAccount(new VirtualClock()), "check"));
  await expect(check()).resolves.toBeUndefined();
  writeFileSync(segment.path, bytes);
  await expect(check()).resolves.toBeUndefined();
  expect(bytes.length).toBeGreaterThan(600_000);
  for (const offset of [
    20,
    80,
    83,
    84,
    bytes.length - 1,
    ...Array.from({ length: budget(50) }, () => random.nextBelow(bytes.length)),
  ]) {
    const bit = random.nextBelow(8);
    flipBit(segment.path, offset, bit);
    await expect(check(), `offset ${offset}`).rejects.toMatchObject({ code: "BinlogCorrupt" });
    flipBit(segment.path, offset, bit);
  }
});
