/** Turns kubectl's stderr into one error. A missing permission is described in the terms of an RBAC Role. Pure. */

import { OperatingError } from "../../node/base/errors.ts";

const FORBIDDEN =
  /(?:"([^"]+)" is forbidden: )?User "([^"]*)" cannot (\w+) resource "([^"]+)" in API group "([^"]*)"(?: in the namespace "([^"]+)")?/;
const MAX_SHOWN_LINES = 3;

export const RIGHTS_MANUAL = "docs/operations/kubectl-plugin.md#rights";

/**
 * Returns an error with the code `Forbidden`, `NotFound`, `AlreadyExists` or `KubectlFailed`.
 * @param verb the kubectl verb that failed.
 */
export function readFailure(verb: string, stderr: string): OperatingError {
  const [, name, user, action, resource, group, namespace] = FORBIDDEN.exec(stderr.replaceAll('\\"', '"')) ?? [];
  if (user !== undefined) {
    const what = `${action} ${resource}${group ? ` (API group ${group})` : ""}${name ? ` "${name}"` : ""}`;
    const where = namespace ? `in namespace ${namespace}` : "in all namespaces";
    const text = `missing right: ${what} ${where}, for user ${user}; see ${RIGHTS_MANUAL}`;
    return new OperatingError("Forbidden", text);
  }
  // Skip kubectl's own log lines, such as `E1227 09:30:00.123456 …`, which repeat the final message.
  const all = stderr.split("\n").filter((line) => line.trim() !== "");
  const plain = all.filter((line) => !/^[EWI]\d{4} /.test(line));
  const lastLines = (plain.length > 0 ? plain : all).slice(-MAX_SHOWN_LINES).join(" ");
  const reason = /^Error from server \((NotFound|AlreadyExists)\)/m.exec(stderr)?.[1];
  const text = lastLines.replace(/^(error|Error from server( \(\w+\))?): /, "") || "it failed without a message";
  return new OperatingError(reason ?? "KubectlFailed", `kubectl ${verb}: ${text}`);
}
