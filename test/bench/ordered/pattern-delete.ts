/**
 * `make bench PART=pattern-delete` compares repeated PKPATTERNMATCHDEL with SCAN plus UNLINK, when a tenth of the keys match.
 *
 *   node test/bench/ordered/pattern-delete.ts [--keys 1000000] [--rounds 3]
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { RespClient } from "../../support/clients/resp-client.ts";
import { type Judged, printJudgement } from "../harness/judgement.ts";
import { describeMachine } from "../harness/report.ts";
import { pause } from "../harness/server-process.ts";
import { formatSpread, percentileOf, spreadOf } from "../harness/statistics.ts";
import { createCluster, flushAndSettle, nodeOf, TABLE_NAMES, type TableKind } from "./tables.ts";
import { fill, KEYS_PER_USER } from "./user-keys.ts";

const { values } = parseArgs({
  options: { keys: { type: "string", default: "1000000" }, rounds: { type: "string", default: "3" } },
});
const [keyCount, rounds] = [Number(values.keys), Number(values.rounds)];
assert(keyCount >= 1000 && rounds >= 1, "--keys must be at least 1000, and --rounds at least 1");
/**
 * The number of matching keys. A multiple of 100 plus one is the worst case, because the last two calls
 * both scan the whole table.
 */
const matchCount = 100 * Math.floor(keyCount / 1000) + 1;
const PATTERN = "old:*";
const BATCH_KEYS = 1000;
const PROBE_PAUSE_MS = 10;

/** Deletes all keys that match `PATTERN`, and returns their number. */
type Loop = (client: RespClient) => Promise<number>;

async function patternDelete(client: RespClient): Promise<number> {
  for (let total = 0; ;) {
    const count = Number(await client.ask("PKPATTERNMATCHDEL", PATTERN, "string"));
    if (count === 0) return total;
    total += count;
  }
}

async function scanAndUnlink(client: RespClient): Promise<number> {
  let [cursor, total] = ["0", 0];
  do {
    const [next, keys] = (await client.ask("SCAN", cursor, "MATCH", PATTERN, "COUNT", BATCH_KEYS)) as [
      string,
      string[],
    ];
    if (keys.length > 0) total += Number(await client.ask("UNLINK", ...keys));
    cursor = next;
  } while (cursor !== "0");
  return total;
}

async function writeMatches(client: RespClient): Promise<void> {
  for (let from = 0; from < matchCount; from += BATCH_KEYS) {
    const length = Math.min(BATCH_KEYS, matchCount - from);
    await client.ask("MSET", ...Array.from({ length }, (_, i) => [`old:${from + i}`, "x".repeat(100)]).flat());
  }
}

/** Sends GETs on a separate connection until the signal aborts. Returns their latencies in milliseconds. */
async function probe(port: number, signal: AbortSignal): Promise<number[]> {
  const client = await RespClient.connect(port);
  const times: number[] = [];
  do {
    const startMs = performance.now();
    await client.ask("GET", "probe");
    times.push(performance.now() - startMs);
    await pause(PROBE_PAUSE_MS);
  } while (!signal.aborted);
  client.close();
  return times;
}

/** Returns the duration of each deletion method in milliseconds, by method and then by round. */
async function measure(kind: TableKind, otherKeys: number, loops: readonly Loop[]): Promise<number[][]> {
  const cluster = createCluster(kind, String);
  const times = loops.map((): number[] => []);
  try {
    await cluster.start();
    const node = nodeOf(cluster);
    await fill(node.port, Math.round(otherKeys / KEYS_PER_USER));
    const client = await RespClient.connect(node.port);
    for (let round = 0; round < rounds; round++) {
      for (const [index, loop] of loops.entries()) {
        await writeMatches(client);
        await flushAndSettle(node);
        const stop = new AbortController();
        const probing = probe(node.port, stop.signal);
        const startMs = performance.now();
        assert.equal(await loop(client).finally(() => stop.abort()), matchCount);
        const elapsedMs = Math.round(performance.now() - startMs);
        times[index]?.push(elapsedMs);
        const tail = percentileOf(await probing, 99).toFixed(1);
        process.stderr.write(
          `${TABLE_NAMES[kind]}, ${otherKeys} other keys, ${loop.name}: ${elapsedMs} ms, GET p99 ${tail} ms\n`,
        );
      }
    }
    client.close();
  } finally {
    await cluster.stop();
  }
  return times;
}

function compare(what: string, own: readonly number[], base: readonly number[]): Judged {
  const ratio = spreadOf(own.map((ms, round) => ms / (base[round] as number)));
  const text = `${formatSpread(ratio, 2)}, ${spreadOf(own).median} against ${spreadOf(base).median} ms`;
  return { what, text, value: ratio.median, floor: 3, goal: 1.5, isCost: true };
}

const [scanned = [], plain = []] = await measure("plain", keyCount - matchCount, [scanAndUnlink, patternDelete]);
const [ordered = []] = await measure("hash", keyCount - matchCount, [patternDelete]);
const [alone = []] = await measure("hash", 0, [patternDelete]);
printJudgement([
  compare("PKPATTERNMATCHDEL against SCAN with UNLINK", plain, scanned),
  compare("with `orderedKeys`, against a table of only the matching keys", ordered, alone),
]);
process.stdout.write(`${describeMachine()}\n`);
