/**
 * Loaded into a process by `--import`. On SIGUSR2 it collects all garbage and prints `live bytes N` on standard error.
 * That figure varies far less than the resident size, so it shows small leaks.
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

process.on("SIGUSR2", () => {
  // Some buffers are freed only by the collection after the one that found them unused.
  collect();
  collect();
  const { heapUsed, external } = process.memoryUsage();
  process.stderr.write(`live bytes ${heapUsed + external}\n`);
});
