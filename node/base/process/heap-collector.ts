/** Garbage collections on demand. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/**
 * Returns a function that garbage-collects the calling thread's heap.
 * A full collection blocks for 10 ms or more, and one of the young generation for about 1 ms.
 */
export function heapCollector(part: "whole" | "young" = "whole"): () => void {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as (options?: { readonly type: "minor" }) => void;
  return part === "whole" ? () => collect() : () => collect({ type: "minor" });
}
