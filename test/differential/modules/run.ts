/**
 * `make test-long PART=differential-modules`: compares random JSON and BF commands with Kvrocks.
 * The variable SEEDS sets the number of rounds, and FIRST sets the first seed.
 */

import { say } from "../../support/say.ts";
import { Difference } from "../comparison.ts";
import { ModuleComparison } from "./comparison.ts";

const MAX_DIFFERENCES = 20;

const seedCount = Number(process.env.SEEDS || 100);
const first = Number(process.env.FIRST || 1);
if (!Number.isSafeInteger(seedCount) || seedCount < 1 || !Number.isSafeInteger(first)) {
  throw new Error("SEEDS must be a positive whole number, and FIRST a whole number");
}
const columns = (...cells: readonly (string | number)[]) => cells.map((cell) => `${cell}`.padStart(15)).join("");

const comparison = await ModuleComparison.start();
for (const signal of ["SIGINT", "SIGTERM"])
  process.once(signal, () => void comparison.stop().then(() => process.exit(1)));
let differenceCount = 0;
let seed = first;
comparison.onDifference = ({ message }) => {
  differenceCount++;
  say(`seed ${seed}: ${message}`);
};
try {
  for (; seed < first + seedCount && differenceCount < MAX_DIFFERENCES; seed++) {
    await comparison.run(seed).catch((error) => {
      if (!(error instanceof Difference)) throw error;
      comparison.onDifference(error);
    });
  }
} finally {
  await comparison.stop();
}
say(columns("command", "sent", "compared", "with a result"));
for (const [name, { sent, compared, withResult }] of comparison.counts) say(columns(name, sent, compared, withResult));
say(columns("all", comparison.total("sent"), comparison.total("compared"), comparison.total("withResult")));
for (const [{ kvrocks, isExempt }, count] of comparison.uses) {
  say(`${columns(count)} ${isExempt ? "not compared" : "converted"}: Kvrocks ${kvrocks}`);
}
say(`seeds ${first} to ${seed - 1}: ${differenceCount} differences`);
process.exit(differenceCount > 0 ? 1 : 0);
