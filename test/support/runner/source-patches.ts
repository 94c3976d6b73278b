/** Plants bugs in the product's source while it is loaded, so that the product needs no hook for them. */

import { readFileSync } from "node:fs";
import { registerHooks } from "node:module";

export interface Patch {
  /** The path of the source file, relative to the repository's root. */
  readonly file: string;
  readonly edits: readonly (readonly [right: string, wrong: string])[];
}

/**
 * Applies the patches in memory, and returns the patched source texts by URL.
 * @throws unless each pattern is in its file exactly once.
 */
export function patchSources(name: string, patches: readonly Patch[]): ReadonlyMap<string, string> {
  const sources = new Map<string, string>();
  for (const { file, edits } of patches) {
    const url = new URL(`../../../${file}`, import.meta.url);
    let source = sources.get(url.href) ?? readFileSync(url, "utf8");
    for (const [right, wrong] of edits) {
      const parts = source.split(right);
      if (parts.length !== 2)
        throw new Error(`mutant ${name}: ${file} has "${right}" ${parts.length - 1} times, not once`);
      source = parts.join(wrong);
    }
    sources.set(url.href, source);
  }
  return sources;
}

/** Makes later imports of these URLs load the given texts instead of the files. */
export function replaceSources(sources: ReadonlyMap<string, string>): void {
  registerHooks({
    load: (url, context, next) => {
      const source = sources.get(url);
      return { ...next(url, context), ...(source !== undefined && { source }) };
    },
  });
}
