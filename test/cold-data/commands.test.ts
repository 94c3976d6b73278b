/**
 * Runs every command of the command table on cold data, and checks how long it blocks the command thread of a leader and of a
 * follower. The replies and data must equal those of a node with a fast disk.
 * The suites that call `testSome` run only some of their cases, which TEST_SEED chooses.
 * To run all cases of one command: TEST_BUDGET=8 vitest run test/cold-data/commands -t ' LREM '
 */

import { isDeepStrictEqual } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { Argv } from "../../node/base/argv.ts";
import { sessionCommands } from "../../node/clients/commands/session-commands.ts";
import { CommandRegistry, dataCommands } from "../../node/commands/registry.ts";
import type { Command, Words } from "../support/clients/resp-client.ts";
import { testMemory } from "../support/limits/test-memory.ts";
import { budget, seedOr, USUAL_SEED } from "../support/random-budget.ts";
import {
  EXPIRED_FIELD_CASES,
  HEAVY_CASES,
  LIGHT_CASES,
  OTHER_SESSION_COMMANDS,
  PAYLOADS,
  READLESS_CASES,
} from "./cases.ts";
import { ColdNode, type Shape, USUAL_SHAPE } from "./cold-node.ts";
import { expand, expandEach, SCRIPTS, TTL_SECONDS } from "./data.ts";
import { findListedCalls } from "./exceptions.ts";
import { MAX_BLOCKED_MS } from "./remote-disk.ts";

const registry = new CommandRegistry([...dataCommands, ...sessionCommands]);
const ALL_CASES = [...HEAVY_CASES, ...LIGHT_CASES, ...READLESS_CASES];
/** The fewest reads that a heavy case must cause. Done synchronously, they would block several times as long as is allowed. */
const HEAVY_READS = 40;
/** Matches the names of commands whose results depend on the time or on randomness. */
const VARYING = /^(.RAND\w+|SPOP|HP?TTL|HP?EXPIRE|H[GS]ETEX|XADD|XREADGROUP|XPENDING|X(AUTO)?CLAIM)$/;
const PARTS = 8;
const FOUR_SLOTS = { ...USUAL_SHAPE, slots: 4 };
/** A node whose cache is about half the size of each large value. */
const SMALL_CACHE = { ...USUAL_SHAPE, cacheBytes: 256 * 1024 };

function rowOf(line: string) {
  const row = registry.resolve(Argv.of(...expand(line.replace("<chunk>", "1 chunk"), 1)));
  if (typeof row === "string") throw new Error(`${line}: ${row}`);
  return row;
}

async function wordsOf(line: string): Promise<Words> {
  const words = expand(line);
  const payload = PAYLOADS.find(({ name }) => line.includes(name));
  if (payload === undefined) return words;
  const reply = await (await ColdNode.open()).ask(payload.command);
  return words.flatMap((word) => (word === payload.name ? [reply].flat().slice(0, payload.count).map(String) : word));
}

interface CheckOptions {
  readonly shape?: Shape;
  readonly leastReads?: number;
}

/**
 * Runs the commands on a cold node, and checks how long they block. For a heavy case, the results must also equal those of a node
 * with a fast disk, unless they depend on the time or on randomness.
 */
async function check(commands: readonly Command[], options: CheckOptions): Promise<void> {
  const { shape = USUAL_SHAPE, leastReads = HEAVY_READS } = options;
  const { reply, dataHash } = await checkOn(await ColdNode.open(shape), commands, leastReads);
  if (leastReads < HEAVY_READS || commands.flat().some((word) => VARYING.test(String(word)))) return;
  const fast = await ColdNode.openFast(shape.slots);
  expect(isDeepStrictEqual(reply, await fast.ask(...commands)), "the same reply on a fast disk").toBe(true);
  if (dataHash !== undefined) expect(dataHash, "the leader's data").toBe(await fast.hashData(keysOf(commands)));
}

async function checkOn(cold: ColdNode, commands: readonly Command[], leastReads: number) {
  const { entryCount } = cold.node;
  const reply = await cold.ask(...commands);
  const { readCount, blockedMs } = cold.disk.takeUse();
  expect.soft(readCount, "reads").toBeGreaterThanOrEqual(leastReads);
  expect.soft(blockedMs, "the leader's wait").toBeLessThanOrEqual(MAX_BLOCKED_MS);
  if (cold.node.entryCount === entryCount) return { reply };
  const keys = leastReads < HEAVY_READS ? [] : keysOf(commands);
  const dataHash = await cold.hashData(keys);
  const follower = await cold.replay(keys);
  expect.soft(follower.blockedMs, "the follower's wait").toBeLessThanOrEqual(MAX_BLOCKED_MS);
  expect.soft(follower.dataHash, "the follower's data").toBe(dataHash);
  return { reply, dataHash };
}

/** Guesses which keys the commands write. Returns the first two and the last two words that look like key names. */
function keysOf(commands: readonly Command[]): Buffer[] {
  const words = commands
    .flat()
    .map(String)
    .filter((word) => /^[a-z][\w:-]{2,20}$/.test(word));
  return [...new Set([...words.slice(0, 2), ...words.slice(-2)])].map((word) => Buffer.from(word));
}

function preparationOf(line: string): Command[] {
  return line.includes("<sha>") ? [["SCRIPT", "LOAD", SCRIPTS.read]] : [];
}

async function checkAlone(line: string, shape = USUAL_SHAPE): Promise<void> {
  const leastReads = HEAVY_CASES.includes(line) ? HEAVY_READS : Number(LIGHT_CASES.includes(line));
  await check([...preparationOf(line), await wordsOf(line)], { shape, leastReads });
}

/** Declares one test for each line. Unlike `test.each`, this does not treat % and $ in a title as placeholders. */
function testEach(lines: readonly string[], run: (line: string) => Promise<void>): void {
  for (const line of lines) test(line, () => run(line));
}

function testSome(lines: readonly string[], run: (line: string) => Promise<void>): void {
  testEach(
    lines.filter((_, i) => (i + seedOr(USUAL_SEED)) % PARTS < budget(1)),
    run,
  );
}

test("every row of the command table has a case", () => {
  const covered = new Set(ALL_CASES.map((line) => rowOf(line).name));
  const isOther = (name: string) => OTHER_SESSION_COMMANDS.some((one) => one === name || name.startsWith(`${one}|`));
  const needed = [...dataCommands, ...sessionCommands.filter(({ name }) => !isOther(name))];
  expect(needed.map(({ name }) => name).filter((name) => !covered.has(name))).toEqual([]);
});

describe("alone:", () => {
  testEach([...LIGHT_CASES, ...READLESS_CASES], checkAlone);
  testSome(HEAVY_CASES, checkAlone);
});

describe("over four slots:", () => {
  const names = new Set(dataCommands.filter((row) => !row.hasOneKey).map((row) => row.name));
  const lines = ALL_CASES.filter((line) => names.has(rowOf(line).name));
  testSome(lines, (line) => checkAlone(line, FOUR_SLOTS));
});

describe("beyond the cache:", () => testEach(HEAVY_CASES, (line) => checkAlone(line, SMALL_CACHE)));

// A keyspace event can make a write read the key's old value, which these writes otherwise do not need.
describe("with keyspace events:", () => {
  const lines = LIGHT_CASES.filter((line) => rowOf(line).flags.includes("write"));
  const options = { leastReads: 1 };
  testSome(lines, async (line) => check(["CONFIG SET notify-keyspace-events KEAn", await wordsOf(line)], options));
});

describe("on fields that have expired but are still stored:", () =>
  testEach(EXPIRED_FIELD_CASES, async (line) => {
    const cold = await ColdNode.open();
    cold.node.plane.setActiveExpiry(false);
    cold.disk.clock.jumpWall(2000 * TTL_SECONDS);
    await checkOn(cold, [expand(line)], 1);
  }));

describe("in MULTI:", () => {
  const lines = HEAVY_CASES.filter((line) => !rowOf(line).flags.includes("nomulti"));
  testSome(lines, async (line) =>
    check([...preparationOf(line), "MULTI", "INCR last", await wordsOf(line), "EXEC"], {}),
  );
});

// MSET with 5,000 pairs is left out, because Lua unpacks at most 8,000 arguments.
describe("in a script:", () => {
  const lines = HEAVY_CASES.filter((line) => !/^(EVAL|FCALL|PKPATTERNMATCHDEL|MSET 5000|B[LRZ]POP)/.test(line));
  testSome(lines, async (line) => check([["EVAL", SCRIPTS.call, 0, ...(await wordsOf(line))]], {}));
});

// A script that has exclusive use of its table cannot undo a half-done write.
// Each write must therefore load all the data that it needs before it changes anything.
describe("in a script that holds its table:", () => {
  const lines = ALL_CASES.filter((line) => /^(RENAME|COPY|XADD|GETDEL|SMOVE|SUNIONSTORE|LREM|SPOP)/.test(line));
  testEach(lines, (line) => check([["EVAL", SCRIPTS.late, 0, ...expand(line)]], { shape: FOUR_SLOTS }));
});

test("a command in MULTI blocks if its values fit in no memory, and limits.md says so", async () => {
  const { maxReplyBytes } = testMemory;
  onTestFinished(() => void Object.assign(testMemory, { maxReplyBytes }));
  Object.assign(testMemory, { maxReplyBytes: 32 * 1024 });
  const cold = await ColdNode.open(SMALL_CACHE);
  expect(await cold.ask("MULTI", expand("LPOS list @4400"), "EXEC")).toEqual([4399]);
  const isBlocked = cold.disk.takeUse().blockedMs > MAX_BLOCKED_MS;
  expect(isBlocked ? ["read"] : []).toEqual(findListedCalls("A command that runs in one piece needs more"));
});

for (const [name, shape] of Object.entries({
  "one slot": USUAL_SHAPE,
  "four slots": FOUR_SLOTS,
  "a small cache": SMALL_CACHE,
})) {
  const lines = ["GET long:#", "APPEND long:# v", "HINCRBY hash @% 1"];
  describe(`a pipeline, with ${name}:`, () => testEach(lines, (line) => check(expandEach(line), { shape })));
  describe(`a long MULTI, with ${name}:`, () =>
    testEach(lines, (line) => check(["MULTI", ...expandEach(line), "EXEC"], { shape })));
}
