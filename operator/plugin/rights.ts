/** Asks Kubernetes for the user's RBAC rights, before a command starts something that it may be unable to finish. */

import { text } from "node:stream/consumers";
import { OperatingError } from "../../node/base/errors.ts";
import type { Kubectl } from "./kubectl.ts";
import { RIGHTS_MANUAL, readFailure } from "./kubectl-failure.ts";

export interface Right {
  readonly verb: string;
  readonly resource: string;
  readonly subresource?: string;
  readonly group?: string;
}

/** @throws OperatingError `Forbidden`, which names all of `rights` that the user lacks in the namespace. */
export async function demandRights(kubectl: Kubectl, rights: readonly Right[]): Promise<void> {
  const answers = await Promise.all(rights.map((right) => hasRight(kubectl, right)));
  const missing = rights.filter((_, index) => !answers[index]).map(formatRight);
  if (missing.length === 0) return;
  const what = `missing right: ${missing.join(", ")} in namespace ${kubectl.scope.namespace}`;
  throw new OperatingError("Forbidden", `${what}; see ${RIGHTS_MANUAL}`);
}

async function hasRight(kubectl: Kubectl, { verb, resource, subresource, group }: Right): Promise<boolean> {
  const what = [group ? `${resource}.${group}` : resource, ...(subresource ? [`--subresource=${subresource}`] : [])];
  const running = kubectl.start(["auth", "can-i", verb, ...what]);
  const [answer, { exitCode, stderr }] = await Promise.all([text(running.stdout).catch(() => ""), running.ended]);
  if (exitCode !== 0 && !answer.startsWith("no")) throw readFailure("auth can-i", stderr);
  return exitCode === 0;
}

function formatRight({ verb, resource, subresource, group }: Right): string {
  return `${verb} ${resource}${subresource ? `/${subresource}` : ""}${group ? ` (API group ${group})` : ""}`;
}
