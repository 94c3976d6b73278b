/** A table's `modules`: the Redis modules that it advertises to clients. Their commands work in every table regardless. Pure. */

export const TABLE_MODULES = ["json", "bloom"] as const;
export type TableModule = (typeof TABLE_MODULES)[number];

/** The stored form of a list: each module once, in a fixed order. Undefined for an empty list. */
export function storedModules(named: readonly TableModule[] = []): TableModule[] | undefined {
  return named.length === 0 ? undefined : TABLE_MODULES.filter((module) => named.includes(module));
}
