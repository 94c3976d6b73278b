import * as fc from "fast-check";
import { expect, test } from "vitest";
import { packContainer, unpackHeader } from "../../../backup/archive/container.ts";
import {
  archivedTableSchema,
  entriesOfRun,
  packLog,
  packPart,
  unpackLog,
  unpackPart,
} from "../../../backup/archive/objects.ts";
import { ByteWriter } from "../../../node/base/bytes/byte-writer.ts";
import { anyBytes, anyU16, anyU32, anyU64 } from "../../support/replication/codec-suite.ts";

const key = "the/key";
const few = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 3 });
const anyPosition = fc.record({ term: anyU64, index: anyU64, crc: anyU32 });
const anyBase = fc.record({ timeMs: anyU64, index: anyU64, sizeBytes: anyU64, storedBytes: anyU64 });
const anyRun = fc.record({ slot: anyU16, previous: anyPosition, last: anyPosition, firstMs: anyU64, lastMs: anyU64 });
const anyLog = fc
  .record({
    windows: few(fc.record({ fromMs: anyU64, untilMs: anyU64 })),
    logBytes: anyU64,
    slots: few(fc.record({ position: anyPosition, timeMs: anyU64, sinceMs: anyU64, base: anyBase })),
    runs: few(fc.tuple(anyRun, few(anyBytes))),
  })
  .map(({ runs, ...rest }) => {
    const entries = runs.map(([, ofRun]) => ofRun);
    const bodies = entries.map((ofRun) =>
      Buffer.concat(ofRun.flatMap((entry) => [Buffer.of(0, 0, 0, entry.length), entry])),
    );
    const header = { ...rest, runs: runs.map(([run], at) => ({ ...run, sizeBytes: bodies[at]?.length ?? 0 })) };
    return { header, entries, body: Buffer.concat(bodies) };
  });
const anyPart = fc
  .tuple(fc.record({ slot: anyU16, timeMs: anyU64, part: anyU32 }), few(fc.record({ key: anyBytes, value: anyBytes })))
  .map(([place, entries]) => {
    const body = new ByteWriter();
    for (const bytes of entries.flatMap((entry) => [entry.key, entry.value])) body.bytes(bytes, 0, bytes.length);
    return { header: { ...place, entryCount: entries.length }, entries, body: body.written() };
  });

async function readLog(bytes: Buffer) {
  const { header, runs } = await unpackLog({ key, bytes });
  return { header, entries: runs.map((run) => [...entriesOfRun({ key, bytes: run })]) };
}

async function readPart(bytes: Buffer) {
  const { header, entries } = await unpackPart({ key, bytes });
  return { header, entries: [...entries] };
}

test("log objects and base copy parts round-trip through packing and unpacking", async () => {
  await fc.assert(
    fc.property(anyLog, anyPart, async (log, part) => {
      expect(await readLog(await packLog(log.header, log.body))).toEqual({ header: log.header, entries: log.entries });
      expect(await readPart(await packPart(part.header, part.body))).toEqual({
        header: part.header,
        entries: part.entries,
      });
    }),
  );
});

test("a log object's header may end before the previous upload, as every header below level 8 does", async () => {
  const fields = { windows: [], logBytes: 5, slots: [], runs: [] };
  const header = { ...fields, previousUpload: { timeMs: 1, storedMs: 2 } };
  const [old, current] = await Promise.all([packLog(fields, Buffer.alloc(0), 7), packLog(header, Buffer.alloc(0))]);
  expect((await unpackHeader("log", { key, bytes: old })).toString("hex")).toBe("0000000000000000050000");
  expect((await readLog(old)).header).toStrictEqual(fields);
  expect((await readLog(current)).header).toStrictEqual(header);
});

test("an object with mutated contents and a valid checksum is either parsed or refused as damaged", async () => {
  const anyEdit = fc.record({
    isOfBody: fc.boolean(),
    at: fc.nat(),
    cut: fc.nat(4),
    put: fc.uint8Array({ maxLength: 4 }),
  });
  await fc.assert(
    fc.property(anyLog, anyPart, anyEdit, async (log, part, { isOfBody, at, cut, put }) => {
      const edit = (bytes: Buffer) => {
        const start = at % (bytes.length + 1);
        return Buffer.concat([bytes.subarray(0, start), put, bytes.subarray(start + cut)]);
      };
      for (const [kind, bytes, body, read] of [
        ["log", await packLog(log.header, log.body), log.body, readLog],
        ["part", await packPart(part.header, part.body), part.body, readPart],
      ] as const) {
        const header = await unpackHeader(kind, { key, bytes });
        const changed = await packContainer(
          kind,
          isOfBody ? { header, body: edit(body) } : { header: edit(header), body },
        );
        await read(changed).catch((error: unknown) =>
          expect(error).toMatchObject({ code: "ArchiveDamaged", data: { key } }),
        );
      }
    }),
  );
});

test.each([
  ["belongs exactly to a Range table", { distribution: "Range" }],
  ["belongs exactly to a Range table", { bounds: [{ fromMs: 0, firstKeys: ["", "Zw==", "bg=="] }] }],
  [
    "has 2 keys, and the table has 3 slots",
    { distribution: "Range", bounds: [{ fromMs: 0, firstKeys: ["", "Zw=="] }] },
  ],
])("the schema of table.json rejects invalid range bounds: %s", (message, layout) => {
  const ids = { clusterId: "c".repeat(32), id: 1, name: "orders", hashSeed: "0".repeat(16) };
  const table = { ...ids, slots: 3, replicas: 1, consistency: "Asynchronous", leaders: "Spread", ...layout };
  expect(archivedTableSchema.safeParse(table).error?.issues).toMatchObject([{ path: ["bounds"], message }]);
});
