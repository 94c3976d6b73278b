import { expect, it } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { LiveRecord } from "../../../../node/datatypes/record.ts";
import {
  type GroupContents,
  readStreamContents,
  type StreamContents,
  writeStreamContents,
} from "../../../../node/datatypes/stream/contents.ts";
import { makeId } from "../../../../node/datatypes/stream/id.ts";
import { checkStreams, StreamRunner } from "../../../support/commands/stream-runner.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { streamFamily } from "../../../support/random-commands/streams.ts";

const bytes = (text: string) => Buffer.from(text);
const id = (ms: number) => makeId(BigInt(ms), 0n);
const entry = (ms: number, fields = ["f", "v"]) => ({ id: id(ms), fields: fields.map(bytes) });
const PENDING = { id: id(1), consumerIndex: 0, deliveredMs: -5, deliveryCount: 2n };
const CONSUMER = { name: bytes("c"), seenMs: 2 ** 60 };
const GROUP: GroupContents = { name: bytes("g"), lastId: id(1), pending: [PENDING], consumers: [CONSUMER] };
const CONTENTS: StreamContents = {
  entries: [entry(1), entry(2)],
  length: 2,
  lastId: id(3),
  firstId: id(1),
  maxDeletedId: 0n,
  entriesAdded: 5n,
  groups: [GROUP],
};

function find({ tx }: StreamRunner, key: string): LiveRecord {
  const record = new LiveRecord();
  record.find(tx, bytes(key), 0, key.length);
  return record;
}

function write(runner: StreamRunner, contents: () => StreamContents): boolean {
  return runner.tx.runToEnd((tx) => finishSteps(writeStreamContents(tx, find(runner, "new"), contents())));
}

it.each(seeds({ first: 1, count: 2 }))(
  "a stream that is rebuilt from another stream's contents equals the original, seed %i",
  (seed) => {
    const random = new RandomSource(seed);
    const runner = new StreamRunner({ compareMisses: false });
    const full = (key: string) =>
      runner.runRaw(["xinfo", "stream", key, "full", "count", "0"]).replace(/radix.*last-gen/s, "");
    for (let i = 1; i <= 600; i++) {
      runner.nowMs += 3;
      runner.runRaw(streamFamily.generate(random));
      if (i % 100 !== 0) continue;
      runner.run("XGROUP CREATE a g 0 MKSTREAM");
      expect(write(runner, () => readStreamContents(runner.tx, find(runner, "a")))).toBe(true);
      expect(full("new")).toBe(full("a"));
      checkStreams(runner.tx);
    }
  },
);

it("rebuilding a stream estimates a group's missing entries-read, and clamps out-of-range times", () => {
  const runner = new StreamRunner({ compareMisses: false });
  const latestMs = Number.MAX_SAFE_INTEGER;
  write(runner, () => CONTENTS);
  runner.tx.begin();
  expect(readStreamContents(runner.tx, find(runner, "new")).groups).toEqual([
    {
      ...GROUP,
      entriesRead: 4n,
      pending: [{ ...PENDING, deliveredMs: 0 }],
      consumers: [{ ...CONSUMER, seenMs: latestMs, triedMs: latestMs, activeMs: latestMs }],
    },
  ]);
});

it.each<[string, Partial<StreamContents>]>([
  ["descending ids", { entries: [entry(2), entry(1)] }],
  ["a duplicate id", { entries: [entry(1), entry(1)] }],
  ["the id 0-0", { entries: [entry(0), entry(1)] }],
  ["an id above the stream's last id", { entries: [entry(1), entry(4)] }],
  ["a field without a value", { entries: [entry(1), entry(2, ["f"])] }],
  ["no fields", { entries: [entry(1), entry(2, [])] }],
  ["a wrong length", { length: 3 }],
  ["a duplicate group", { groups: [GROUP, GROUP] }],
  ["a duplicate consumer", { groups: [{ ...GROUP, consumers: [CONSUMER, CONSUMER] }] }],
  ["a duplicate pending id", { groups: [{ ...GROUP, pending: [PENDING, { ...PENDING, id: id(2) }, PENDING] }] }],
  ["a pending entry without its consumer", { groups: [{ ...GROUP, consumers: [] }] }],
])("rebuilding a stream refuses invalid contents and changes nothing: %s", (_, change) => {
  const runner = new StreamRunner({ compareMisses: false });
  runner.run("XADD new 9 f v");
  expect(write(runner, () => ({ ...CONTENTS, ...change }))).toBe(false);
  expect(runner.tx.lastChanges.size).toBe(0);
});
