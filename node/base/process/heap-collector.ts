/** Garbage collections on demand. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Collects the calling thread's heap at once. The whole holds the thread for ten milliseconds or more, the young objects for about one. */
export function heapCollector(part: "whole" | "young" = "whole"): () => void {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as (options?: { readonly type: "minor" }) => void;
  return part === "whole" ? () => collect() : () => collect({ type: "minor" });
}
