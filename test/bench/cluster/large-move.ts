/** One very large slot moves, and what the clients of other slots notice of it at each limit, early and late on its way. */

import { assert } from "../../../node/base/assert.ts";
import { DEFAULT_PLACEMENT } from "../../../node/meta/api/moves-api.ts";
import { type Judged, printJudgement } from "../harness/judgement.ts";
import { RespClient } from "../harness/resp-client.ts";
import { pause } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";
import {
  beginMove,
  MOVED_KEY,
  NO_LIMIT,
  onStage,
  probe,
  randomText,
  rowOf,
  type Shape,
  type Stage,
  setLimit,
  tableOf,
  until,
} from "./moves.ts";

const STRING_BYTES = 4_000_000;
/** The shares of the slot that are copied when the limits are tried. */
const STOPS = [0, 0.3, 0.6, 0.9];
const LIMITS = [10, DEFAULT_PLACEMENT.bandwidthMiBps];
const LOOK_MS = 20_000;
/** What was sent at the earlier limit is written by then. */
const SETTLE_MS = 2000;
const COLUMNS = ["from GB on", "limit MiB/s", "s", "MB/s", "bystander's p99 ms", "p99 ms", "longest ms", "RssAnon MiB"];
const METHOD = `The method is that of the section above. The values repeat, so they compress on disk, but not on the network.
A whole move at 10 MiB/s would take 80 minutes, so a single move is held at each limit for ${LOOK_MS / 1000} s at ${STOPS.length} points.`;

/** Its values compress well, so that both replicas fit a small disk. */
export async function benchLargeMove(sizeBytes: number): Promise<string> {
  const keyOf = (number: number) => `{${MOVED_KEY}}${number}`;
  const text = Array.from({ length: STRING_BYTES / 4000 }, () => randomText(400).repeat(10)).join("");
  const count = Math.ceil(sizeBytes / STRING_BYTES);
  const shape: Shape = {
    name: `${count} strings of ${STRING_BYTES / 1e6} MB`,
    count,
    batchCount: 4,
    write: (number) => (number === 0 ? ["SET", keyOf(0), text] : ["COPY", keyOf(0), keyOf(number)]),
    check: ["DBSIZE"],
  };
  return await onStage(shape, async (stage) => {
    const { other } = await stage.cluster.roles();
    const client = await RespClient.connect(other.port);
    const keyCount = await client.call(...shape.check);
    const report = await moveWithStops(stage);
    assert((await stage.cluster.roles()).leader === other, "the slot has moved");
    assert((await client.call(...shape.check)) === keyCount, "the slot has its keys");
    for (let number = count - 1; number >= 0; number -= 100)
      assert((await client.call("GET", keyOf(number))) === text, "each hundredth string is read back whole");
    client.close();
    return `The slot has ${shape.name}. ${METHOD}\n\n${report}`;
  });
}

async function moveWithStops(stage: Stage): Promise<string> {
  const { manager } = stage;
  const { bytes } = await manager.table("default");
  const rows: string[] = [];
  let hasBegun = false;
  const copiedBytes = async (): Promise<number> => {
    const { moves } = await manager.moves();
    const move = moves.find(({ slot, stage }) => slot === 0 && stage === "copying");
    return hasBegun ? (move?.copiedBytes ?? bytes) : 0;
  };
  const look = async (limit: string, work: () => Promise<void>): Promise<number> => {
    const fromBytes = await copiedBytes();
    const { seconds, bystanderP99Ms, p99Ms, longestMs, memoryMib } = await probe(stage, work);
    const rate = ((await copiedBytes()) - fromBytes) / 1e6 / seconds;
    rows.push(rowOf([fromBytes / 1e9, limit, seconds, rate, bystanderP99Ms, p99Ms, longestMs, memoryMib]));
    process.stdout.write(`${rows.at(-1)}\n`);
    return p99Ms;
  };
  const hurry = async (isReached: () => Promise<boolean>) => {
    await setLimit(manager, NO_LIMIT);
    await look("none", () => until(500, isReached));
  };
  const beforeMs = await look("before the move", () => pause(2 * LOOK_MS));
  await setLimit(manager, Math.min(...LIMITS));
  await beginMove(stage);
  hasBegun = true;
  const ratios = new Map(LIMITS.map((limit): [number, number[]] => [limit, []]));
  for (const share of STOPS) {
    if (share > 0) await hurry(async () => (await copiedBytes()) >= share * bytes);
    for (const [limit, found] of ratios) {
      await setLimit(manager, limit);
      await pause(SETTLE_MS);
      const p99Ms = await look(`${limit}`, () => pause(LOOK_MS));
      if ((await copiedBytes()) < bytes) found.push(p99Ms / beforeMs);
    }
  }
  await hurry(async () => !(await manager.table("default")).slots.migrating);
  const judged = [...ratios].map(([limit, found]): Judged => {
    const spread = spreadOf(found);
    const what = `${limit} MiB/s: p99 against before`;
    return { what, value: spread.median, text: formatSpread(spread, 1), floor: 3, goal: 1.5, isCost: true };
  });
  printJudgement(judged);
  return tableOf(COLUMNS, rows);
}
