/** Extracts shell code blocks from the manual, for tests that run them. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./processes/program.ts";

/**
 * Returns the shell block that contains `words` in a page of docs/operations. Exactly one block must match.
 * @param names maps example values in the block, such as addresses, to their replacements. Each example must occur in the block.
 */
export function readBlock(page: string, words: string, names: Readonly<Record<string, string>> = {}): string {
  const text = readFileSync(join(ROOT, "docs/operations", page), "utf8");
  const blocks = [...text.matchAll(/```sh\n([^`]*)```/g)].map(([, block = ""]) => block);
  const [block, ...others] = blocks.filter((one) => one.includes(words));
  if (block === undefined || others.length > 0) throw new Error(`${page} must have one block with ${words}`);
  return Object.entries(names).reduce((result, [example, name]) => {
    if (!result.includes(example)) throw new Error(`the block of ${page} with ${words} lacks ${example}`);
    return result.replaceAll(example, name);
  }, block);
}
