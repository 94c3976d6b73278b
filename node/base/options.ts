/**
 * Options of a process as one declarative table: name, kind, default, limits, help. From it come command-line
 * flags (`--cache-bytes`), environment names (`PIKA_CACHE_BYTES`), validation and the generated reference.
 * Precedence: flag, environment, configuration file, default. Only bin/ reads the environment and passes it in.
 */

import { resolve } from "node:path";
import { OperatingError } from "./errors.ts";
import { bareHost } from "./network/host-port.ts";
import { parseSize, suggestSize } from "./text/sizes.ts";

interface OptionBase {
  readonly help: string;
  /** Can be changed while the process runs. */
  readonly isLive?: boolean;
}

export type OptionSpec = OptionBase &
  /** With `isHost`, the text is a host name or an IP address, and brackets around an IPv6 address are removed. */
  (
    | { readonly kind: "text"; readonly default: string; readonly pattern?: RegExp; readonly isHost?: boolean }
    /** A given path is made absolute, and its `..` is read as by `cd`. It may be empty only if the default is. */
    | { readonly kind: "directory"; readonly default: string }
    | {
        readonly kind: "choice";
        readonly default: string;
        readonly choices: readonly string[];
        /** Replaces `default` while the list option `list` is empty. */
        readonly defaultWithout?: { readonly list: string; readonly choice: string };
        /** The choices that earlier releases had, each with its upgrade step. */
        readonly removed?: Readonly<Record<string, string>>;
      }
    | { readonly kind: "count"; readonly default: number; readonly min: number; readonly max: number }
    /** A size such as `1000`, `256Mi` or `1.5G` (text/sizes.ts). */
    | {
        readonly kind: "bytes";
        readonly default: number;
        readonly min: number;
        readonly max: number;
        /**
         * If true, an unset option is read as 0 and not as `default`. The process then derives the value from its measured
         * resources, with `default` as the upper bound.
         */
        readonly isMeasured?: boolean;
      }
    | { readonly kind: "flag"; readonly default: boolean }
    | { readonly kind: "list"; readonly default: readonly string[]; readonly choices?: readonly string[] }
  );

export type OptionTable = Readonly<Record<string, OptionSpec>>;

/** The option that every process has. */
export const LOG_LEVEL = {
  kind: "choice",
  default: "info",
  choices: ["debug", "info", "warn", "error", "silent"],
  help: "minimum log level",
} as const satisfies OptionSpec;

type OptionValue<S extends OptionSpec> = S extends { kind: "choice"; choices: readonly (infer C extends string)[] }
  ? C
  : S extends { kind: "count" | "bytes" }
    ? number
    : S extends { kind: "flag" }
      ? boolean
      : S extends { kind: "list" }
        ? readonly (S extends { choices: readonly (infer C extends string)[] } ? C : string)[]
        : string;

export type OptionValues<T extends OptionTable> = { readonly [K in keyof T]: OptionValue<T[K]> };

/** `cacheBytes` → `cache-bytes`, the command-line form. */
export function flagName(option: string): string {
  return option.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `cacheBytes` → `PIKA_CACHE_BYTES`. */
export function environmentName(option: string): string {
  return `PIKA_${flagName(option).replaceAll("-", "_").toUpperCase()}`;
}

/**
 * One source of settings, such as the flags or the environment.
 * `describe` returns an option's name in that source, for error messages.
 */
export interface OptionLayer {
  readonly describe: (option: string) => string;
  readonly values: Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;
}

/**
 * Reads each option from the first layer that sets it.
 * @throws OperatingError `InvalidOption` for an invalid value, or for an unknown option in any layer.
 * The message names the option as its layer does, and says what is allowed.
 */
export function readOptions<T extends OptionTable>(table: T, layers: readonly OptionLayer[]): OptionValues<T> {
  for (const layer of layers) {
    for (const name of Object.keys(layer.values)) {
      if (!Object.hasOwn(table, name)) {
        throw invalid(layer.describe(name), `is not an option; valid options are ${Object.keys(table).join(", ")}`);
      }
    }
  }
  const values: Record<string, unknown> = {};
  for (const [name, spec] of Object.entries(table)) {
    const layer = layers.find((candidate) => candidate.values[name] !== undefined && !isServiceLink(candidate, name));
    values[name] = layer ? readValue(spec, layer.values[name], layer.describe(name)) : absentValue(spec, values);
  }
  return values as OptionValues<T>;
}

/** @param earlier the values of the options that precede this one in the table. */
function absentValue(spec: OptionSpec, earlier: Readonly<Record<string, unknown>>): unknown {
  if (spec.kind === "choice" && spec.defaultWithout !== undefined) {
    const list = earlier[spec.defaultWithout.list];
    if (Array.isArray(list) && list.length === 0) return spec.defaultWithout.choice;
  }
  return spec.kind === "bytes" && spec.isMeasured === true ? 0 : spec.default;
}

/**
 * Whether the value is a Kubernetes service link, which must be ignored. Kubernetes sets these variables for the Services in a
 * pod's namespace. A Service named `pika` sets PIKA_PORT=tcp://10.0.0.1:9221, and `pika-http` sets PIKA_HTTP_PORT.
 */
function isServiceLink(layer: OptionLayer, name: string): boolean {
  const variable = environmentName(name);
  if (!variable.endsWith("_PORT") || layer.describe(name) !== variable) return false;
  return /^(tcp|udp|sctp):\/\//.test(String(layer.values[name]));
}

function readValue(spec: OptionSpec, value: unknown, where: string): unknown {
  switch (spec.kind) {
    case "text":
      if (typeof value === "string" && (spec.pattern?.test(value) ?? true))
        return spec.isHost ? bareHost(value) : value;
      throw invalid(where, `is ${show(value)}; allowed is a text${spec.pattern ? ` like ${spec.pattern.source}` : ""}`);
    case "directory":
      if (value !== "") return resolve(String(value));
      if (spec.default === "") return value;
      throw invalid(where, "is empty; name a directory, or write . for the current one");
    case "choice":
      if (typeof value === "string" && spec.choices.includes(value)) return value;
      if (typeof value === "string" && spec.removed && Object.hasOwn(spec.removed, value))
        throw invalid(where, `is ${show(value)}, which is no longer supported: ${spec.removed[value]}`);
      throw invalid(where, `is ${show(value)}; allowed are ${spec.choices.join(", ")}`);
    case "count":
    case "bytes":
      return readNumber(spec, value, where);
    case "flag":
      if (value === true || value === "true") return true;
      if (value === false || value === "false") return false;
      throw invalid(where, `is ${show(value)}; allowed are true and false`);
    case "list":
      return readList(spec, value, where);
  }
}

function readList({ choices }: OptionSpec & { kind: "list" }, value: unknown, where: string): readonly string[] {
  const items = Array.isArray(value)
    ? value.map(String)
    : String(value)
        .split(",")
        .map((part) => part.trim())
        .filter((part) => part !== "");
  if (choices === undefined || items.every((item) => choices.includes(item))) return items;
  throw invalid(where, `is ${show(value)}; allowed are ${choices.join(", ")}, separated by commas`);
}

function readNumber(spec: OptionSpec & { kind: "count" | "bytes" }, value: unknown, where: string): number {
  const text = String(value);
  const parsed = spec.kind === "bytes" ? parseSize(text) : /^-?\d{1,15}$/.test(text) ? Number(text) : undefined;
  if (parsed !== undefined && parsed >= spec.min && parsed <= spec.max) return parsed;
  const what = spec.kind === "bytes" ? "an amount of bytes such as 64Mi" : "a whole number";
  const lacksUnit = /^\d+$/.test(text) && Number(text) < spec.min;
  const advice = spec.kind === "bytes" && (parsed === undefined || lacksUnit) ? suggestSize(text) : undefined;
  const allowed = `allowed is ${what} from ${spec.min} to ${spec.max}`;
  throw invalid(where, `is ${show(value)}; ${allowed}${advice === undefined ? "" : `; ${advice}`}`);
}

function show(value: unknown): string {
  return JSON.stringify(value) ?? String(value);
}

function invalid(where: string, problem: string): OperatingError {
  return new OperatingError("InvalidOption", `${where} ${problem}`, { data: { where } });
}
