import { expect, test } from "vitest";
import { type ReplicaId, replicaId } from "../../../../node/meta/ids.ts";
import { reportLostWrites } from "../../../../node/program/lost-writes-report.ts";
import { TERM_LEAP } from "../../../../operator/manager/consensus/core/majorities.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const OPTIONS = { hasPeers: () => true, followerLogBytes: 0, copyLogBytes: 0 };
const DIRECTORY = "/data/lost-writes";

type Shown = string | { readonly base64: string };

async function start(disk = new TestDisk(), id?: ReplicaId): Promise<TestDataPlane> {
  const node = new TestDataPlane(disk, OPTIONS);
  await node.plane.start();
  if (id !== undefined) await node.plane.replicas.create([{ table: TABLE, slot: 0, replica: id }]);
  return node;
}

async function lead(node: TestDataPlane, term: number, lines: readonly string[]): Promise<void> {
  await node.replica(0).becomeLeader(term);
  for (const line of lines) {
    const [name, ...rest] = line.split(" ") as [string, ...string[]];
    if (name === "SELECT") node.database = Number(rest[0]);
    else await node.run(0, name, ...rest);
    await node.endTurn();
  }
  node.database = 0;
  node.replica(0).becomeFollower(term);
}

async function copy(from: TestDataPlane, to: TestDataPlane): Promise<void> {
  const source = await from.replica(0).openSnapshot();
  try {
    const sink = await to.replica(0).installSnapshot(source);
    await sink.write(await source.next(2 ** 30));
    await sink.commit();
  } finally {
    await source.close();
  }
}

function readSaved({ disk: { files } }: TestDataPlane, kind: "commands" | "key"): Shown[][][] {
  const lines: { kind: string; commands: Shown[][] }[] = [];
  if (files.directories.has(DIRECTORY)) {
    reportLostWrites([DIRECTORY], { isJson: true, files, line: (text) => lines.push(JSON.parse(text)) });
  }
  return lines.filter((line) => line.kind === kind).map(({ commands }) => commands);
}

/** Returns a voter that has restarted. Its commit index is therefore below the last two writes that it acknowledged. */
async function restartedVoter(): Promise<TestDataPlane> {
  const before = await start(undefined, replicaId(1));
  await lead(before, 1, ["SET shared 1"]);
  await before.plane.save();
  await lead(before, 2, ["SET a 1", "SET b 2"]);
  const node = await start(await before.die());
  await node.replica(0).becomeConsistent();
  return node;
}

test("after a failover that accepts data loss, a voter saves its truncated entries even if they seem uncommitted", async () => {
  const node = await restartedVoter();
  node.replica(0).becomeFollower(1 + TERM_LEAP);
  expect(node.replica(0).commitIndex).toBe(1);
  await node.replica(0).cutBehind({ index: 1 });
  expect(readSaved(node, "commands")).toEqual([[["SET", "a", "1"]], [["SET", "b", "2"]]]);
  expect(node.plane.lostEntryCount).toBe(2);
});

test("entries that an ordinary election discards are not saved as lost writes", async () => {
  const node = await restartedVoter();
  node.replica(0).becomeFollower(3);
  expect(await node.replica(0).cutBehind({ index: 1 })).toEqual({ kind: "cut", lostCount: 0, path: undefined });
  expect(node.replica(0).last.index).toBe(1);
  expect(node.plane.lostEntryCount).toBe(0);
});

test.each([
  [true, 1, 0],
  [true, TERM_LEAP, 2],
  [false, 1, 2],
])(
  "a former leader's tail is lost writes only without set members, or after a leap (members: %s, the term rises by %i)",
  async (hasSetMembers, rise, lostCount) => {
    const node = await start(undefined, replicaId(1));
    await lead(node, 1, ["SET shared 1", "SET a 1", "SET b 2"]);
    node.replica(0).hasSetMembers = hasSetMembers;
    node.replica(0).becomeFollower(1 + rise);
    expect(await node.replica(0).cutBehind({ index: 1 })).toMatchObject({ kind: "cut", lostCount });
    expect(readSaved(node, "commands")).toHaveLength(lostCount);
  },
);

test("installing a snapshot saves as lost writes only the entries that the snapshot's source lacks", async () => {
  const node = await restartedVoter();
  const survivor = await start(undefined, replicaId(2));
  survivor.replica(0).appendFromLeader(
    node
      .replica(0)
      .entriesFrom(1, 2 ** 20)
      ?.slice(0, 2) ?? [],
  );
  await survivor.endTurn();
  await lead(survivor, 2 + TERM_LEAP, ["SET c 3"]);
  node.replica(0).becomeFollower(2 + TERM_LEAP);
  await copy(survivor, node);
  expect(readSaved(node, "commands")).toEqual([[["SET", "b", "2"]]]);
});

const LARGE = "x".repeat(3000);
const EVERY_TYPE = [
  ...["SET text v PXAT 9000000000000", "SADD set a b", "ZADD zset 1 a", "XADD stream 1-1 f v", "HSET hash f v g w"],
  ...["HPEXPIREAT hash 9000000000000 FIELDS 1 f", `SETRANGE sparse 5000000 end`],
  ...Array.from({ length: 20 }, (_, i) => `RPUSH list ${i}${LARGE}`),
  ...["SELECT 3", "SET other v", `SET pad ${LARGE.repeat(4)}`],
];

/** Returns two nodes. The first has writes that the second lacks, and has trimmed them from its log after flushing them. */
async function trimmedTail(): Promise<[TestDataPlane, TestDataPlane]> {
  const [old, next] = [await start(undefined, replicaId(1)), await start(undefined, replicaId(2))];
  await lead(old, 1, ["SET shared 1"]);
  await copy(old, next);
  await lead(old, 2, EVERY_TYPE);
  await old.plane.save();
  await old.plane.logTrimmer.trim();
  expect(old.replica(0).firstIndex).toBeGreaterThan(old.replica(0).last.index);
  await lead(next, 3, ["SET newer 1"]);
  return [old, next];
}

test("if lost writes are no longer in the log, all keys are saved in a form that can rebuild the replica", async () => {
  const [old, next] = await trimmedTail();
  const digest = await old.replica(0).digest();
  await copy(next, old);
  const rebuilt = await new TestDataPlane(new TestDisk()).lead(1);
  for (const commands of readSaved(old, "key")) {
    rebuilt.database = commands.length > 1 ? Number(commands[0]?.[1]) : 0;
    const parts = commands
      .at(-1)
      ?.map((part) => (typeof part === "string" ? part : Buffer.from(part.base64, "base64")));
    expect(await rebuilt.run(0, ...(parts as string[]))).toBe("+OK\r\n");
  }
  await rebuilt.endTurn();
  expect(await rebuilt.replica(0).digest()).toBe(digest);
  expect(old.plane.lostEntryCount).toBe(EVERY_TYPE.length - 1);
});

test("a replica that cannot save its lost writes keeps its data and leaves no partial file", async () => {
  const [old, next] = await trimmedTail();
  const digest = await old.replica(0).digest();
  old.disk.files.freeBytes = 1000;
  await expect(copy(next, old)).rejects.toMatchObject({ code: "NoRoomForLostWrites" });
  old.disk.files.freeBytes = Number.POSITIVE_INFINITY;
  old.disk.files.failWriteWith = "EIO";
  await expect(copy(next, old)).rejects.toMatchObject({ code: "EIO" });
  expect([old.disk.files.list(DIRECTORY), old.plane.lostEntryCount]).toEqual([[], 0]);
  expect(await old.replica(0).digest()).toBe(digest);
});

test.each([
  ["is empty", 0],
  ["has had more terms than it remembers", 20],
])("the data that a snapshot replaces is saved as lost writes if the source %s", async (_, termCount) => {
  const [old, next] = [await start(undefined, replicaId(1)), await start(undefined, replicaId(2))];
  await lead(old, 1, ["SET only here"]);
  for (let term = 2; term < 2 + termCount; term++) await lead(next, term, [`SET term ${term}`]);
  await copy(next, old);
  expect(readSaved(old, termCount === 0 ? "commands" : "key")).toEqual([[["SET", "only", "here"]]]);
});
