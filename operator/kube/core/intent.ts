/**
 * Compares an "intent", which is the desired fields of an object, with the live object. Pure.
 *
 * - The intent is satisfied if each of its fields has the same value in the live object.
 * - Extra live fields, such as server defaults and other writers' fields, are ignored.
 * - Selectors are the exception: an extra key is a difference, because it changes which objects are selected.
 * - Quantities are compared by value. An empty value matches an absent field.
 * - In a list with merge keys, such as `containers`, items are matched by key. These lists are recognized by field name or path.
 * - Any other list must match in order and length, because the API server treats it as atomic.
 *
 * test/kube/operator/intents.test.ts checks these rules against the API server's own schema.
 */

import { isSameQuantity } from "./quantity.ts";

/** Fields that identify an element of a list (`x-kubernetes-list-map-keys` of the built-in types). */
const LIST_KEYS: Readonly<Record<string, readonly string[]>> = {
  containers: ["name"],
  initContainers: ["name"],
  ephemeralContainers: ["name"],
  volumes: ["name"],
  env: ["name"],
  claims: ["name"],
  resourceClaims: ["name"],
  schedulingGates: ["name"],
  secrets: ["name"],
  zones: ["name"],
  volumeMounts: ["mountPath"],
  volumeDevices: ["devicePath"],
  hostAliases: ["ip"],
  ownerReferences: ["uid"],
  conditions: ["type"],
  topologySpreadConstraints: ["topologyKey", "whenUnsatisfiable"],
};
/**
 * The merge keys of `imagePullSecrets` in a pod spec. They do not apply to a ServiceAccount, whose `imagePullSecrets` list is
 * replaced as a whole.
 */
const PULL_SECRET_KEYS = ["name"];
const CONTAINER_PORT_KEYS = ["containerPort", "protocol"];
const SERVICE_PORT_KEYS = ["port", "protocol"];
/** A port without protocol is a TCP port. */
const KEY_DEFAULTS: Readonly<Record<string, unknown>> = { protocol: "TCP" };
/**
 * The names of fields that hold a label selector.
 * The API server replaces a selector as a whole, so an extra key in one counts as a difference.
 */
const SELECTORS: ReadonlySet<string> = new Set([
  "selector",
  "podSelector",
  "namespaceSelector",
  "labelSelector",
  "nodeSelector",
  "matchLabels",
]);
/**
 * The fields that map resource names to Kubernetes quantities, such as `1Gi`.
 * `QUANTITY_FIELDS` lists the fields that hold a single quantity.
 */
const QUANTITY_MAPS = new Set(["limits", "requests", "capacity", "hard", "overhead"]);
const QUANTITY_FIELDS = new Set(["sizeLimit", "storage", "divisor"]);
/** These fields are not compared, because the items of a list response lack them. The request's path implies them anyway. */
const NOT_COMPARED = new Set(["apiVersion", "kind"]);

type Fields = Readonly<Record<string, unknown>>;

/**
 * Compares the desired fields of an object (`intent`) with the live object.
 * Returns the path of the first field that differs, or undefined if all match.
 */
export function findDifference(intent: object, live: object): string | undefined {
  for (const [name, value] of Object.entries(intent)) {
    if (NOT_COMPARED.has(name)) continue;
    const found = differs(value, (live as Fields)[name], [name]);
    if (found) return found;
  }
  return undefined;
}

function differs(intent: unknown, live: unknown, path: readonly string[]): string | undefined {
  if (intent === undefined || intent === null) return undefined;
  if (live === undefined || live === null) return isEmpty(intent) ? undefined : path.join(".");
  if (Array.isArray(intent)) return Array.isArray(live) ? listDiffers(intent, live, path) : path.join(".");
  if (typeof intent === "object") {
    if (typeof live !== "object") return path.join(".");
    for (const [name, value] of Object.entries(intent)) {
      const found = differs(value, (live as Fields)[name], [...path, name]);
      if (found) return found;
    }
    return SELECTORS.has(path.at(-1) ?? "") ? findForeignKey(intent, live, path) : undefined;
  }
  if (intent === live) return undefined;
  if (isQuantity(path) && isSameQuantity(String(intent), String(live))) return undefined;
  return path.join(".");
}

function findForeignKey(intent: object, live: object, path: readonly string[]): string | undefined {
  // An empty string counts as present, because it is a valid label value.
  const isThere = (value: unknown): boolean =>
    typeof value === "object" ? !isEmpty(value ?? "") : value !== undefined;
  const foreign = Object.entries(live).find(([name, value]) => !Object.hasOwn(intent, name) && isThere(value));
  return foreign && [...path, foreign[0]].join(".");
}

function listDiffers(
  intent: readonly unknown[],
  live: readonly unknown[],
  path: readonly string[],
): string | undefined {
  const keys = keysOf(path);
  if (keys === undefined && intent.length !== live.length) return path.join(".");
  for (const [index, value] of intent.entries()) {
    const other = keys === undefined ? live[index] : live.find((candidate) => hasSameKeys(value, candidate, keys));
    if (keys !== undefined && other === undefined) return [...path, String(index)].join(".");
    const found = differs(value, other, [...path, String(index)]);
    if (found) return found;
  }
  return undefined;
}

function keysOf(path: readonly string[]): readonly string[] | undefined {
  const field = path.at(-1) ?? "";
  if (field === "imagePullSecrets") return path.length > 1 ? PULL_SECRET_KEYS : undefined;
  if (field === "ports") return portKeysOf(path.at(-3));
  // Use `hasOwn`, because `field` may be the name of an Object.prototype member, such as `valueOf`.
  return Object.hasOwn(LIST_KEYS, field) ? LIST_KEYS[field] : undefined;
}

/**
 * Returns the fields that identify an item of a `ports` list, which Kubernetes calls merge keys.
 * Returns undefined if this `ports` list has no merge keys.
 * @param list the list whose items have the `ports` field, such as `containers`. Undefined for a Service's `spec.ports`.
 */
function portKeysOf(list: string | undefined): readonly string[] | undefined {
  if (list === undefined) return SERVICE_PORT_KEYS;
  // A container's ports have merge keys.
  // Others, such as those of a NetworkPolicy rule, have none, and are compared as a whole list.
  // A port that someone adds to such a list is therefore a difference, and the operator removes it.
  return /containers$/i.test(list) ? CONTAINER_PORT_KEYS : undefined;
}

function hasSameKeys(a: unknown, b: unknown, keys: readonly string[]): boolean {
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b;
  return keys.every((key) => ((a as Fields)[key] ?? KEY_DEFAULTS[key]) === ((b as Fields)[key] ?? KEY_DEFAULTS[key]));
}

function isQuantity(path: readonly string[]): boolean {
  return QUANTITY_MAPS.has(path.at(-2) ?? "") || QUANTITY_FIELDS.has(path.at(-1) ?? "");
}

/** Whether this is a zero value, which the API server omits from its responses. */
function isEmpty(value: unknown): boolean {
  if (value === "" || value === 0 || value === false) return true;
  return typeof value === "object" && value !== null && Object.values(value).every((inner) => inner === undefined);
}

/** JSON with sorted keys and without undefined fields, so that equal values give equal text. */
export function canonicalJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map((item) => canonicalJson(item ?? null)).join(",")}]`;
  if (typeof value !== "object" || value === null) return JSON.stringify(value ?? null);
  const fields = Object.entries(value)
    .filter(([, inner]) => inner !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, inner]) => `${JSON.stringify(name)}:${canonicalJson(inner)}`);
  return `{${fields.join(",")}}`;
}
