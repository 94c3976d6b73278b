/**
 * Labels and annotations that an object inherits from its owner. The object lists their keys in an annotation, so that a
 * key can be removed later without touching what others have set:
 *   pika.io/inherited-keys: '{"labels":["team"],"annotations":[]}'
 * An object that inherits nothing has no such annotation. Pure.
 */

import { isFields, parseJson } from "../../../node/base/plain-data.ts";
import type { ObjectMeta } from "./api-object.ts";

const INHERITED_KEYS = "pika.io/inherited-keys";
const FIELDS = ["labels", "annotations"] as const;

type Field = (typeof FIELDS)[number];
type Entries = Readonly<Record<string, string>>;

export type Metadata = { readonly [F in Field]?: Entries | undefined };
/** The `metadata` of a merge patch. Null removes a key. */
export type MetadataPatch = { [F in Field]?: Record<string, string | null> };

/**
 * Returns the labels and annotations of `inherited` that `own` lacks.
 * If there are any, the result also has the annotation INHERITED_KEYS, which lists their keys.
 */
function addedTo(own: Metadata, inherited: Metadata): Record<Field, Entries> {
  const pick = (field: Field): Entries =>
    Object.fromEntries(Object.entries(inherited[field] ?? {}).filter(([key]) => !has(own[field], key)));
  const [labels, annotations] = [pick("labels"), pick("annotations")];
  const keys = { labels: Object.keys(labels).toSorted(), annotations: Object.keys(annotations).toSorted() };
  if (keys.labels.length + keys.annotations.length === 0) return { labels, annotations };
  return { labels, annotations: { ...annotations, [INHERITED_KEYS]: JSON.stringify(keys) } };
}

/** Returns `own` with the inherited labels and annotations added. If both have a key, the value in `own` wins. */
export function withInherited<T extends Metadata>(own: T, inherited: Metadata | undefined): T {
  const { labels, annotations } = addedTo(own, inherited ?? {});
  if (!has(annotations, INHERITED_KEYS)) return own;
  return { ...own, labels: { ...labels, ...own.labels }, annotations: { ...annotations, ...own.annotations } };
}

/**
 * Returns a patch that gives a live object the labels and annotations in `inherited`, and removes those that it no longer
 * inherits. Returns undefined if nothing has to change.
 * @param own the labels and annotations that the object has in its own right, for example from its pod template.
 * The patch leaves those keys alone.
 */
export function planInheritedPatch(live: ObjectMeta, own: Metadata, inherited: Metadata): MetadataPatch | undefined {
  const wanted = addedTo(own, inherited);
  const patch: MetadataPatch = {};
  for (const field of FIELDS) {
    const listed = [...listedKeys(live, field), ...(field === "annotations" ? [INHERITED_KEYS] : [])];
    const stale = listed.filter((key) => has(live[field], key) && !has(wanted[field], key) && !has(own[field], key));
    const changed = Object.entries(wanted[field]).filter(([key, value]) => live[field]?.[key] !== value);
    const entries = [...stale.map((key) => [key, null] as const), ...changed];
    if (entries.length > 0) patch[field] = Object.fromEntries(entries);
  }
  return Object.keys(patch).length > 0 ? patch : undefined;
}

/**
 * Returns the keys of the labels or annotations that the object has inherited, as recorded in `pika.io/inherited-keys`.
 * If that annotation is malformed, it returns none. `planInheritedPatch` then rewrites the annotation.
 */
function listedKeys({ annotations }: ObjectMeta, field: Field): string[] {
  const listed = parseJson(annotations?.[INHERITED_KEYS] ?? "{}");
  const keys = isFields(listed) ? listed[field] : undefined;
  return Array.isArray(keys) ? keys.filter((key) => typeof key === "string") : [];
}

function has(entries: Entries | undefined, key: string): boolean {
  return entries !== undefined && Object.hasOwn(entries, key);
}
