/**
 * Judges whether pods or claims fit all ResourceQuotas of a namespace once the objects that they replace are gone. Pure.
 * A dry run cannot tell: it still counts the old object, and Kubernetes names only one exceeded quota, chosen at random.
 * Source: Kubernetes, "Resource Quotas".
 */

import type { V1ResourceQuota } from "@kubernetes/client-node";
import type { KubeObject, Wire } from "../../kube/core/api-object.ts";
import { nanosOf } from "../../kube/core/quantity.ts";

export type Quota = KubeObject & Pick<Wire<V1ResourceQuota>, "spec" | "status">;

/** The amount that an object counts against a quota on the number of objects. */
export const ONE_OBJECT = 1_000_000_000n;

/** What one object counts against quotas. */
export interface Charge {
  /** In billionths of each unit, by the resource's name in a quota, such as `limits.memory`. */
  readonly amounts: ReadonlyMap<string, bigint>;
  /**
   * The object's values for each scope of its kind, such as its PriorityClass. A scope without values, such as `BestEffort`,
   * has one arbitrary value if it applies. The scopes of other kinds are absent.
   */
  readonly scopes: Readonly<Record<string, readonly string[]>>;
}

export interface Replacement {
  readonly added: Charge;
  /** Absent while the old object still counts. */
  readonly freed?: Charge;
}

/** Describes the first quota that the replacement would exceed. Returns undefined if it fits all of them. */
export function findExceededQuota(quotas: readonly Quota[], replacement: Replacement): string | undefined {
  const exceeded = listBounds(quotas, replacement.added).find((bound) => growthOf(bound, replacement) > bound.room);
  if (!exceeded) return undefined;
  const { quota, resource } = exceeded;
  const { hard, used } = quota.status ?? {};
  const figures = `${used?.[resource] ?? 0} of ${hard?.[resource]} are used`;
  return `exceeded quota: ${quota.metadata.name} has too little ${resource}, even without the old one (${figures})`;
}

/**
 * Returns how many of the old objects may be replaced at once, whichever of them are chosen and whichever returns first.
 * @param added the charge of each new object.
 */
export function countFitting(quotas: readonly Quota[], added: Charge, old: readonly Charge[]): number {
  const counts = listBounds(quotas, added).map((bound) => {
    const growths = old.map((freed) => growthOf(bound, { added, freed })).toSorted((a, b) => Number(b - a));
    let total = 0n;
    const index = growths.findIndex((growth) => {
      if (growth > 0n) total += growth;
      return total > bound.room;
    });
    return index < 0 ? old.length : index;
  });
  return Math.min(old.length, ...counts);
}

/** One resource of one quota. `room` is negative if the quota was lowered below its usage. */
interface Bound {
  readonly quota: Quota;
  readonly resource: string;
  readonly room: bigint;
}

/** Lists the bounds that admission checks for a new object, sorted so that a message stays the same. */
function listBounds(quotas: readonly Quota[], added: Charge): Bound[] {
  const sorted = quotas.toSorted((a, b) => ((a.metadata.name ?? "") < (b.metadata.name ?? "") ? -1 : 1));
  return sorted.flatMap((quota) =>
    Object.entries(quota.status?.hard ?? {}).flatMap(([resource, hard]) => {
      const room = (nanosOf(hard) ?? 0n) - (nanosOf(quota.status?.used?.[resource] ?? "0") ?? 0n);
      const bound = { quota, resource, room };
      return amountOf(bound, added) > 0n ? [bound] : [];
    }),
  );
}

function growthOf(bound: Bound, { added, freed }: Replacement): bigint {
  return amountOf(bound, added) - (freed ? amountOf(bound, freed) : 0n);
}

function amountOf({ quota, resource }: Bound, charge: Charge): bigint {
  return isInScope(quota, charge) ? (charge.amounts.get(resource) ?? 0n) : 0n;
}

function isInScope({ spec }: Quota, { scopes }: Charge): boolean {
  const named = (spec?.scopes ?? []).map((scopeName) => ({ scopeName, operator: "Exists", values: [] as string[] }));
  return [...named, ...(spec?.scopeSelector?.matchExpressions ?? [])].every(({ scopeName, operator, values = [] }) => {
    const own = scopes[scopeName];
    if (own === undefined) return false;
    switch (operator) {
      case "In":
        return own.some((value) => values.includes(value));
      case "NotIn":
        return own.length === 0 || own.some((value) => !values.includes(value));
      case "DoesNotExist":
        return own.length === 0;
      default:
        return own.length > 0;
    }
  });
}
