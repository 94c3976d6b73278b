/**
 * Handles kubectl's own flags, such as `--context` and `--namespace`.
 * The plugin passes them to every kubectl process, and includes them in the commands that it suggests. Pure.
 */

import type { CommandWalk } from "../cli/completion/command-walk.ts";

export interface KubeScope {
  readonly kubeconfig?: string | undefined;
  readonly context?: string | undefined;
  readonly as?: string | undefined;
  readonly asGroup?: readonly string[] | undefined;
  readonly asUid?: string | undefined;
  readonly namespace?: string | undefined;
}

const FLAGS = {
  kubeconfig: "--kubeconfig",
  context: "--context",
  as: "--as",
  asGroup: "--as-group",
  asUid: "--as-uid",
  namespace: "--namespace",
} as const satisfies Record<keyof KubeScope, string>;

export const SCOPE_FLAGS: readonly string[] = Object.values(FLAGS);

/** Extracts kubectl's flags, such as `--context` and `--namespace`, from a command line. */
export function readScope({ values, given }: CommandWalk): KubeScope {
  const last = Object.entries(FLAGS).map(([name, flag]) => [name, values.get(flag)]);
  const asGroup = given.filter(([flag]) => flag === FLAGS.asGroup).map(([, group]) => group);
  return { ...Object.fromEntries(last), asGroup };
}

/** Returns a [flag, value] pair for each kubectl flag that is set. `--as-group` is repeated for each group. */
export function listScopeFlags(scope: KubeScope): (readonly [flag: string, value: string])[] {
  return Object.entries(FLAGS).flatMap(([name, flag]) =>
    [scope[name as keyof KubeScope]].flat().flatMap((value) => (value ? [[flag, value] as const] : [])),
  );
}

/** The scope's flags as a user would type them, without shell quoting. */
export function listScopeWords(scope: KubeScope): string[] {
  return listScopeFlags(scope).flatMap(([flag, value]) => [flag === FLAGS.namespace ? "-n" : flag, value]);
}
