/** Parses the shebang line of a script or a library, such as `#!lua flags=no-writes`. An error is returned as its reply text. */

import { Argv } from "../base/argv.ts";
import { untilZero } from "../lua/arguments.ts";
import { BAD_NAME, isGoodName, isScriptFlag, type ScriptFlag } from "../lua/script-flags.ts";
import { splitInline } from "../resp/inline.ts";

/**
 * Returns the flags in a script's shebang, or an error text.
 * Returns undefined for a script without a shebang, to which no flag checks apply.
 */
export function readScriptFlags(body: string): readonly ScriptFlag[] | undefined | string {
  if (!body.startsWith("#!")) return undefined;
  if (!untilZero(body).includes("\n")) return "ERR Invalid script shebang";
  const [engine, ...options] = wordsOf(body) ?? [];
  if (engine === undefined) return "ERR Invalid engine in script shebang";
  if (engine !== "#!lua") return `ERR Unexpected engine in script shebang: ${engine}`;
  const flags = new Set<ScriptFlag>();
  for (const option of options) {
    if (!option.startsWith("flags=")) return `ERR Unknown lua shebang option: ${option}`;
    for (const word of option === "flags=" ? [] : option.slice("flags=".length).split(",")) {
      if (!isScriptFlag(word)) return `ERR Unexpected flag in script shebang: ${word}`;
      flags.add(word);
    }
  }
  return [...flags];
}

export function readLibraryName(code: string): { readonly name: string } | string {
  if (!code.startsWith("#!")) return "ERR Missing library metadata";
  const [engine, ...options] = (untilZero(code).includes("\n") && wordsOf(code)) || [];
  if (engine === undefined) return "ERR Invalid library metadata";
  let name: string | undefined;
  for (const option of options) {
    if (!/^name=/i.test(option)) return `ERR Invalid metadata value given: ${option}`;
    if (name !== undefined) return "ERR Invalid metadata value, name argument was given multiple times";
    name = option.slice("name=".length);
  }
  if (name === undefined) return "ERR Library name was not given";
  if (!isGoodName(name)) return `ERR ${BAD_NAME}`;
  return engine.toLowerCase() === "#!lua" ? { name } : `ERR Engine '${engine.slice(2)}' not found`;
}

/** Removes the shebang before the source goes to Lua. Its newline stays, so that line numbers do not change. */
export function withoutShebang(body: string): string {
  return body.startsWith("#!") ? body.slice(body.indexOf("\n")) : body;
}

function wordsOf(body: string): string[] | undefined {
  const words = new Argv();
  if (!splitInline(Buffer.from(body.slice(0, body.indexOf("\n")), "latin1"), words)) return undefined;
  return Array.from({ length: words.count }, (_, i) => words.text(i));
}
