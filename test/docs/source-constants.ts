/** Reads constants from the source text, so that a test can see those that are not exported. */

import assert from "node:assert";
import { runInNewContext } from "node:vm";
import type { SourceFile } from "../support/tidy/source-files.ts";

type Source = Pick<SourceFile, "path" | "code" | "imports">;

const CONSTANT = /^(?:export )?const ([A-Z][A-Z\d_]+)(?::[^=]+)? = ([^;]+?)(?: as const[^;]*)?;$/gm;
const NAME = /(?<![.\w])[A-Z][A-Z\d_]+\b/g;

export class SourceConstants {
  readonly #files: readonly Source[];
  readonly #definitions: ReadonlyMap<string, { readonly path: string; readonly formula: string }[]>;

  constructor(files: readonly Source[]) {
    this.#files = files.map((file) => ({ ...file, code: file.code.replaceAll(/\s+/g, "") }));
    const definitions = files.flatMap(({ path, code }) =>
      [...code.matchAll(CONSTANT)].map(([, name = "", formula = ""]) => ({ name, path, formula })),
    );
    this.#definitions = Map.groupBy(definitions, ({ name }) => name);
  }

  /**
   * The value of a formula such as `2 * MAX_WATCHES` or `LIMITS.short.bytes`.
   * - Braces enclose a piece of source text in which `#` replaces a number, and evaluate to that number: `1 / {Math.floor(leftBytes / #)}`.
   * - If several files have a name or a quote, the formula begins with the end of the right file's path: `slow-log: MAX_BYTES`.
   *
   * @throws unless each name and each quote is found exactly once.
   */
  evaluate(source: string): unknown {
    const [, file = "", formula = ""] = /^(?:([a-z/-]+): )?(.*)$/.exec(source) ?? [];
    const ending = `/${file}.ts`;
    return this.#compute(
      formula.replaceAll(/\{([^}]*)\}/g, (_, quote: string) => this.#numberIn(quote, ending)),
      ending,
    );
  }

  #compute(formula: string, ending: string): unknown {
    const path = ending.slice(1);
    const { imports = [] } = this.#files.find((file) => file.path === path) ?? {};
    const values = (formula.match(NAME) ?? []).map((name) => {
      const target = imports.find(({ names }) => names.includes(name))?.target;
      const definition = onlyOne(name, this.#definitions.get(name) ?? [], target ? `/${target}` : ending);
      return [name, this.#compute(definition.formula, `/${definition.path}`)];
    });
    return runInNewContext(`(${formula})`, Object.fromEntries(values));
  }

  #numberIn(quote: string, ending: string): string {
    const parts = quote.replaceAll(" ", "").split("#");
    const pattern = new RegExp(parts.map((part) => part.replaceAll(/\W/g, "\\$&")).join("(\\d[\\d_.]*)"), "g");
    const found = this.#files.flatMap(({ path, code }) =>
      [...code.matchAll(pattern)].map(([, number = ""]) => ({ path, number })),
    );
    return onlyOne(quote, found, ending).number;
  }
}

/** Returns the only match, and throws if there is none or several. Matches in a file whose path has this ending hide all others. */
function onlyOne<Found extends { readonly path: string }>(what: string, found: Found[], ending: string): Found {
  const preferred = found.filter(({ path }) => `/${path}`.endsWith(ending));
  const [first, ...others] = preferred.length > 0 ? preferred : found;
  assert(first !== undefined, `the source has no ${what}`);
  assert(others.length === 0, `${what} is in ${found.map(({ path }) => path).join(" and ")}: name one file`);
  return first;
}
