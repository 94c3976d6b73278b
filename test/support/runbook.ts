/** The blocks of commands that the manual prints, for tests that paste them into a shell. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./processes/program.ts";

/**
 * The one block of a page of docs/operations that has `words`.
 * @param names what the reader must put in place of the manual's examples, such as addresses. Each must occur.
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
