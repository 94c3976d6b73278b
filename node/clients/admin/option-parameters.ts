/**
 * Builds CONFIG parameters for the node options that can change at run time.
 * Their names, types and limits come from options/node-options.ts.
 */

import { configTextOf, type LiveOption, type NodeOptions, nodeOptions } from "../../options/node-options.ts";
import { between, type Parameter } from "./config.ts";

/**
 * Applies a new, validated value of an option. If the effective value can differ from the value that was set, `read` returns the
 * effective value for CONFIG GET.
 */
type Effect<Value> = ((value: Value) => void) | { readonly apply: (value: Value) => void; readonly read: () => string };
type Effects<Names extends LiveOption> = { readonly [Name in Names]: Effect<NodeOptions[Name]> };

/** Returns a CONFIG parameter for each entry of `effects`. The initial values come from `started`. */
export function listOptionParameters<Names extends LiveOption>(
  started: Pick<NodeOptions, Names>,
  effects: Effects<Names>,
): Parameter[] {
  return (Object.keys(effects) as Names[]).map((name) => {
    const { parse, ...syntax } = syntaxOf(name);
    const given: Effect<NodeOptions[Names]> = effects[name];
    const effect = typeof given === "function" ? { apply: given } : given;
    return {
      ...syntax,
      ...effect,
      name: nodeOptions[name].configName,
      value: configTextOf(name, started),
      apply: (text) => effect.apply(parse(text) as NodeOptions[Names]),
    };
  });
}

function syntaxOf(name: LiveOption): Pick<Parameter, "kind" | "check"> & { readonly parse: (text: string) => unknown } {
  const row = nodeOptions[name];
  if (row.kind !== "choice") {
    return { kind: row.kind === "bytes" ? "memory" : "number", check: between(row.min, row.max), parse: Number };
  }
  const words: readonly string[] = row.configWords === undefined ? row.choices : Object.keys(row.configWords);
  return {
    kind: "text",
    check: (text) =>
      words.includes(text) ? undefined : `argument(s) must be one of the following: ${words.join(", ")}`,
    parse: (text) => row.configWords?.[text] ?? text,
  };
}
