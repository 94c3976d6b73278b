/** Finds the address and the login of a local cluster's table, from the last applied manifests. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { OperatingError } from "../../../node/base/errors.ts";
import { isRunning } from "../../../node/base/process/process-mark.ts";
import { clientTlsOf } from "../../api/v1alpha1/cluster/client-tls.ts";
import { formatProblem, readManifest } from "../../api/v1alpha1/manifest.ts";
import { nameOfTable } from "../../api/v1alpha1/pika-table.ts";
import type { TableAccess, TableLogin } from "../cluster-finder.ts";
import { DEFAULT_HOST } from "../local/host.ts";
import { planPasswords } from "../local/logins.ts";
import { readFiles } from "../local/manifest-files.ts";
import type { StateDirectory } from "../local/state-directory.ts";
import { describeKeptPassword } from "../local/table-access.ts";
import { ANY_PASSWORD, chooseLogin, chooseTls } from "./table-login.ts";

/**
 * Returns the address and login for a table of a local cluster.
 * @throws OperatingError if the cluster is not running, if the table or user does not exist, or if the manifests lack the password.
 */
export function openLocalTable(state: StateDirectory, login: TableLogin): TableAccess {
  const record = state.readRecord();
  const isUp = (index: number) => record?.children.some((child) => child.name === `node-${index}` && isRunning(child));
  const node = record?.nodes.find((_, index) => isUp(index));
  if (!record || !node)
    throw new OperatingError(
      "NotRunning",
      `no node of this cluster is running: start it with ${state.commandFor("up")}`,
    );
  const manifest = readManifest(readFiles([state.manifestFile]));
  const spec = manifest.clusters[0]?.object.spec;
  if (!spec) throw new OperatingError("InvalidManifest", manifest.problems.map(formatProblem).join("\n"));
  const tables = manifest.tables.map(({ object }) => ({ ...object.spec, name: nameOfTable(object) }));
  const { table, user, ref } = chooseLogin(login, { tables, adminRef: spec.auth?.adminSecretRef });
  if (ref === undefined && record.keptPasswords?.includes(table))
    throw new OperatingError("InvalidManifest", describeKeptPassword(table));
  const planned = planPasswords(ref, manifest);
  if (typeof planned === "string") throw new OperatingError("InvalidManifest", planned);
  const read = (name: string) => {
    const file = join(state.tlsDirectory, name);
    return existsSync(file) ? readFileSync(file, "utf8") : "";
  };
  const requiresCertificate = spec.tls.clientCertificates !== undefined;
  const served =
    clientTlsOf({ spec }).mode === "Disabled"
      ? undefined
      : { cert: read("tls.crt"), ca: read("ca.crt"), requiresCertificate };
  const place = { side: login.side, label: node.name, host: record.host ?? DEFAULT_HOST, port: node.clientPort };
  const password = planned.password || ANY_PASSWORD;
  return { table, address: { ...place, ...chooseTls(login, served), user, password, database: undefined } };
}
