/**
 * Runs random commands of one family on our implementation and on the local redis-server 7.0, and compares the replies byte by
 * byte. This is not a test, but a tool for writing a command family:
 *
 *   node test/support/redis/compare-with-redis.ts --family strings [--count 20000] [--seed 1] [--show 10] [--protocol 3]
 *
 * Each round of 200 commands starts with no data and has its own seed, which is printed with every difference.
 * `--seed THAT --count 200` repeats that round. The exit code is 1 if any reply differs.
 */

import { parseArgs } from "node:util";
import { present } from "../../../node/base/assert.ts";
import { dataCommands } from "../../../node/commands/registry.ts";
import { withoutLag } from "../../differential/same-reply.ts";
import { decodeReplies } from "../clients/reply-decoder.ts";
import { CommandRunner } from "../commands/run-command.ts";
import { bitmapFamily } from "../random-commands/bitmaps.ts";
import { type CommandFamily, RandomSource, type Tolerance } from "../random-commands/family.ts";
import { geoFamily } from "../random-commands/geo.ts";
import { hashFamily } from "../random-commands/hashes.ts";
import { hyperLogLogFamily } from "../random-commands/hyperloglogs.ts";
import { keyFamily } from "../random-commands/keys.ts";
import { lcsFamily } from "../random-commands/lcs.ts";
import { listFamily } from "../random-commands/lists.ts";
import { setFamily } from "../random-commands/sets.ts";
import { sortFamily } from "../random-commands/sort.ts";
import { sortedSetFamily } from "../random-commands/sorted-sets.ts";
import { streamFamily } from "../random-commands/streams.ts";
import { stringFamily } from "../random-commands/strings.ts";
import { RedisServer } from "./redis-server.ts";

/** The families that `--family` can name. Add each new family here. */
const FAMILIES: Readonly<Record<string, CommandFamily>> = {
  strings: stringFamily,
  keys: keyFamily,
  hashes: hashFamily,
  lists: listFamily,
  sets: setFamily,
  "sorted-sets": sortedSetFamily,
  bitmaps: bitmapFamily,
  hyperloglogs: hyperLogLogFamily,
  lcs: lcsFamily,
  geo: geoFamily,
  sort: sortFamily,
  streams: streamFamily,
};

const ROUND_COMMANDS = 200;
/** How much two replies that are times may differ, because the two servers do not run a command at the same moment. */
const TIME_SLACK_MS = 1500;
/** Times above this many seconds count as equal. Our nodes cap a time just below 2^53 ms, while Redis keeps larger ones. */
const NEVER_SECONDS = 9e12;
const SHOWN_BYTES = 200;

const { values } = parseArgs({
  options: {
    family: { type: "string", default: "strings" },
    count: { type: "string", default: "20000" },
    seed: { type: "string", default: "1" },
    protocol: { type: "string", default: "2" },
    show: { type: "string", default: "10" },
  },
});

/** The full names of the data commands that we implement. Any other generated command is sent to neither server. */
const known = new Set(dataCommands.map(({ name }) => name));
const containers = new Set([...known].filter((name) => name.includes("|")).map((name) => name.split("|")[0]));

function fullName(parts: readonly string[]): string {
  const name = present(parts[0], "a command's name").toLowerCase();
  return containers.has(name) ? `${name}|${parts[1]?.toLowerCase()}` : name;
}

interface Replies {
  readonly ours: string;
  readonly theirs: string;
}

function isSame(name: string, { ours, theirs }: Replies, tolerance: Tolerance): boolean {
  if (ours === theirs) return true;
  if (name === "xinfo|groups") return withoutLag(ours) === withoutLag(theirs);
  if (tolerance.kindOnly?.includes(name)) return ours[0] === theirs[0];
  if (tolerance.times?.includes(name) && ours[0] === ":" && theirs[0] === ":") {
    const [our, their] = [Number(ours.slice(1)), Number(theirs.slice(1))];
    return Math.abs(our - their) <= TIME_SLACK_MS || (our > NEVER_SECONDS && their > NEVER_SECONDS);
  }
  return tolerance.unordered?.includes(name) === true && sorted(ours) === sorted(theirs);
}

/** The reply with all its arrays sorted. */
function sorted(reply: string): string {
  const sortDeep = (value: unknown): unknown =>
    Array.isArray(value)
      ? value.map(sortDeep).toSorted((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1))
      : value;
  return JSON.stringify(sortDeep(decodeReplies(Buffer.from(reply, "latin1"))));
}

function shorten(text: string): string {
  const shown = JSON.stringify(text.length > SHOWN_BYTES ? `${text.slice(0, SHOWN_BYTES)}… (${text.length})` : text);
  return shown;
}

/** Runs one round, and returns a description of each difference. */
async function compareRound(redis: RedisServer, family: CommandFamily, seed: number): Promise<string[]> {
  const random = new RandomSource(seed);
  const runner = new CommandRunner(dataCommands, { compareMisses: false });
  // At feature level 2, commands have the same effects as in Redis 7.0.
  runner.level = 2;
  runner.protocol = values.protocol === "3" ? 3 : 2;
  const commands: (readonly string[])[] = [];
  while (commands.length < ROUND_COMMANDS) {
    const parts = family.generate(random);
    if (known.has(fullName(parts))) commands.push(parts);
  }
  await redis.exchange([["flushall"]]);
  const replies = await redis.exchange(commands.flatMap((parts) => [["time"], parts]));
  const differences: string[] = [];
  commands.forEach((parts, index) => {
    const [time] = decodeReplies(present(replies[2 * index], "a time")) as [[string, string]];
    runner.nowMs = Number(time[0]) * 1000 + Math.floor(Number(time[1]) / 1000);
    const name = fullName(parts);
    const own = containers.has(present(parts[0], "a name").toLowerCase()) ? [name, ...parts.slice(1)] : parts;
    const ours = callRaw(runner, own, name);
    const theirs = present(replies[2 * index + 1], "a reply").toString("latin1");
    if (isSame(name, { ours, theirs }, family.tolerance)) return;
    differences.push(
      `seed ${seed} command ${index}: ${parts.map(shorten).join(" ")}\n  ours   ${shorten(ours)}\n  theirs ${shorten(theirs)}`,
    );
  });
  return differences;
}

/**
 * Runs a command by its full name, such as `xinfo|groups`. The subcommand stays among the arguments, because the arity counts it.
 */
function callRaw(runner: CommandRunner, parts: readonly string[], name: string): string {
  return runner.callRaw(name, ...parts.slice(1));
}

const family = present(FAMILIES[values.family], `a family: ${Object.keys(FAMILIES).join(", ")}`);
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(1));
const redis = await RedisServer.start();
await redis.exchange([["hello", values.protocol]]);
let differing = 0;
let compared = 0;
try {
  for (let seed = Number(values.seed); compared < Number(values.count); seed++) {
    const differences = await compareRound(redis, family, seed);
    compared += ROUND_COMMANDS;
    for (const text of differences.slice(0, Math.max(0, Number(values.show) - differing))) {
      process.stdout.write(`${text}\n`);
    }
    differing += differences.length;
  }
} finally {
  await redis.stop();
}
process.stdout.write(`${compared} commands compared, ${differing} replies differ\n`);
process.exitCode = differing > 0 ? 1 : 0;
