/**
 * `make test-long PART=differential`: compares random commands with redis-server, one seed after another, until COMMANDS commands
 * are compared. A round ends at its first difference.
 * With COMMANDS=1, only the round of the seed FIRST runs, and each of its commands is printed.
 * REDIS is 7.0, 7.4 or 8. With Redis 8, only strings, hashes and streams are compared. KEY_COUNT is Exact or Approximate.
 */

import { KEY_COUNTS } from "../../node/meta/tables/key-count.ts";
import { REDIS_VERSIONS } from "../support/random-commands/family.ts";
import { say } from "../support/say.ts";
import { Comparison, Difference, showCommand } from "./comparison.ts";
import { FAKETIME_LIBRARY } from "./shared-clock.ts";

const REPORT_EVERY = 100;
const MAX_DIFFERENCES = 20;

const wantedCount = Number(process.env.COMMANDS || 1_000_000);
const first = Number(process.env.FIRST || 1);
const version = REDIS_VERSIONS.find((one) => one === (process.env.REDIS || "7.0"));
const counting = KEY_COUNTS.find((one) => one === (process.env.KEY_COUNT || "Exact"));

if (version === undefined) throw new Error(`REDIS must be one of ${REDIS_VERSIONS.join(", ")}`);
if (counting === undefined) throw new Error(`KEY_COUNT must be one of ${KEY_COUNTS.join(", ")}`);
if (FAKETIME_LIBRARY === undefined) throw new Error("libfaketime is not installed: make test-tools");
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(1));
const comparison = await Comparison.start(version, counting);
if (wantedCount === 1) {
  comparison.onCommand = (connection, command, reply) =>
    say(`${connection}: ${showCommand(command)} → ${JSON.stringify(reply.slice(0, 100))}`);
}
let differenceCount = 0;
let seed = first;
const report = () => {
  const { commandCount, errorCount, keyCount } = comparison;
  const counts = `${commandCount} commands (${errorCount} answered with errors), ${keyCount} keys read whole`;
  say(`seeds ${first} to ${seed - 1}: ${counts}, ${differenceCount} differences`);
};
do {
  try {
    await comparison.run(seed);
  } catch (error) {
    if (!(error instanceof Difference)) throw error;
    differenceCount++;
    say(`seed ${seed}: ${error.message}`);
  }
  if ((++seed - first) % REPORT_EVERY === 0) report();
} while (wantedCount > 1 && comparison.commandCount < wantedCount && differenceCount < MAX_DIFFERENCES);
report();
if (counting === "Approximate") {
  const [led, followed] = comparison.blindBatchCounts;
  say(`blind writes in ${led} batches at the leader and ${followed} at the follower; ${comparison.eventCount} events`);
}
await comparison.stop();
process.exit(differenceCount > 0 ? 1 : 0);
