/** Parses the variable `WITH`, which fixes choices that the seed would otherwise make at random. */

import { CONNECTION_KINDS, type ConnectionKindName } from "../clients/connection-kinds.ts";
import { ERRANDS, type ErrandName } from "../clients/errands.ts";
import { MODULE_WORKLOADS } from "../clients/module-workloads.ts";
import { WORKLOADS, type WorkloadName } from "../clients/workloads.ts";
import { FAULTS, type FaultName } from "../faults/faults.ts";
import { CLUSTER_FIELDS, type Field, TABLE_FIELDS } from "./fields.ts";
import type { Spec } from "./setup.ts";

export interface Forced {
  /** The fault of each step, in order. */
  readonly faults: readonly FaultName[];
  /** The field paths that the first steps edit, one for each step. */
  readonly edits: readonly string[];
  /** The errands (heavy writes) to run. They go to the first steps that can have an errand. */
  readonly errands: readonly ErrandName[];
  readonly workloads: readonly WorkloadName[];
  /** The connection kinds that every client gets. */
  readonly kinds: readonly ConnectionKindName[];
  /** Whether a standby must follow one of the tables. */
  readonly hasStandby: boolean;
  readonly hasCache: boolean;
  /** Whether the run must end with a fault-free step that checks that the leaders stop changing. */
  readonly hasRest: boolean;
  /** Forced field values by path: `cluster` for the PikaCluster, and `table` for the first PikaTable. */
  readonly cluster: Spec;
  readonly table: Spec;
}

/** `FIELD=any` forces the field to be set, but leaves its value to the random draw. */
export const ANY = "any";
const STANDBY = "standby";
const CACHE = "cache";
const REST = "rest";
/** A word in `WITH` that selects all JSON and Bloom filter workloads. */
const MODULES = "modules";
export const NOTHING_FORCED: Forced = parseForced("");

/**
 * Parses words such as `kill readonly stream leaders=Together backup=any edit:consistency`. @throws Error for an unknown word.
 */
export function parseForced(text: string): Forced {
  const words = text
    .split(/[\s,]+/)
    .filter((word) => word !== "")
    .flatMap((word) => (word === MODULES ? Object.keys(MODULE_WORKLOADS) : word));
  const namesIn = <T extends object>(rows: T) => words.filter((word) => Object.hasOwn(rows, word)) as (keyof T)[];
  const paths = [...TABLE_FIELDS, ...CLUSTER_FIELDS].map(({ path }) => path);
  const names = [
    ...[FAULTS, ERRANDS, WORKLOADS, CONNECTION_KINDS].flatMap((rows) => Object.keys(rows)),
    STANDBY,
    CACHE,
    REST,
    MODULES,
  ];
  const isKnown = (word: string) =>
    names.includes(word) || paths.some((path) => word === `edit:${path}` || word.startsWith(`${path}=`));
  const unknown = words.find((word) => !isKnown(word));
  if (unknown !== undefined) {
    const fields = `FIELD=VALUE, FIELD=${ANY} or edit:FIELD, with the fields ${paths.join(", ")}`;
    throw new Error(`WITH has the unknown word "${unknown}". Use ${names.join(", ")}; or ${fields}`);
  }
  return {
    faults: namesIn(FAULTS),
    edits: words.filter((word) => word.startsWith("edit:")).map((word) => word.slice("edit:".length)),
    errands: namesIn(ERRANDS),
    workloads: namesIn(WORKLOADS),
    kinds: namesIn(CONNECTION_KINDS),
    hasStandby: words.includes(STANDBY),
    hasCache: words.includes(CACHE),
    hasRest: words.includes(REST),
    cluster: valuesOf(words, CLUSTER_FIELDS),
    table: valuesOf(words, TABLE_FIELDS),
  };
}

function valuesOf(words: readonly string[], fields: readonly Field[]): Spec {
  const pairs = words.map((word) => word.split("=")).filter(([name]) => fields.some(({ path }) => path === name));
  // `featureLevel` is a string field, although its value consists of digits.
  const decode = (path: string, value: string): unknown =>
    /^(\d+|true|false)$/.test(value) && path !== "featureLevel" ? JSON.parse(value) : value;
  return Object.fromEntries(pairs.map(([path = "", value = ""]) => [path, decode(path, value)]));
}
