/** The plugin's credential for the managers: the cluster secret if the user may read it, and otherwise the read-only token. */

import { splitSecrets } from "../../node/base/auth/cluster-secret.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { ManagerClientOptions } from "../manager/api/client.ts";
import { secretNames } from "../resources/child-names.ts";
import { CLUSTER_SECRET_KEY } from "../resources/configuration.ts";
import type { ClusterLink } from "./cluster-link.ts";

export type ManagerCredential = Pick<ManagerClientOptions, "secret" | "rereadSecret" | "tls" | "readOnlyCause">;

type Values = Readonly<Record<string, string>>;

/**
 * Reads the cluster secret, and falls back to the read-only token if RBAC forbids that.
 * @throws OperatingError `Forbidden` if neither can be read. Other errors of `readOwnSecret` are passed on.
 */
export async function readManagerCredential(link: ClusterLink): Promise<ManagerCredential> {
  const name = secretNames.cluster(link.name);
  const certificate = link.readOwnSecret(secretNames.certificate(link.name, "operator"));
  certificate.catch(() => {});
  try {
    return follow(link, name, { ...(await link.readOwnSecret(name)), "ca.crt": (await certificate)["ca.crt"] ?? "" });
  } catch (error) {
    if (codeOf(error) !== "Forbidden") throw error;
    return await readToken(link, messageOf(error));
  }
}

/**
 * Reads the read-only token, as the fallback for a user who may not read the cluster secret.
 * @param missing the error message from the attempt to read the cluster secret.
 */
async function readToken(link: ClusterLink, missing: string): Promise<ManagerCredential> {
  const name = secretNames.readOnlyToken(link.name);
  const refuse = (why: string) => new OperatingError("Forbidden", `${missing}\n${why}`);
  const values = await link.readSecret(name).catch((error: unknown) => {
    if (codeOf(error) !== "Forbidden") throw error;
    throw refuse(
      `for commands that only read, get secrets "${name}" is enough; see docs/operations/teams.md#read-only-access`,
    );
  });
  if (values === undefined) throw refuse(`the Secret ${name} does not exist: see the PikaCluster's events`);
  return { ...follow(link, name, values), readOnlyCause: missing };
}

/** Builds a credential that rereads its Secret after a rotation. */
function follow(link: ClusterLink, name: string, values: Values): ManagerCredential {
  const secretOf = (read: Values): string => splitSecrets(read[CLUSTER_SECRET_KEY] ?? "")[0] ?? "";
  return {
    secret: secretOf(values),
    rereadSecret: async () => secretOf(await link.readOwnSecret(name)),
    tls: { ca: values["ca.crt"] ?? "" },
  };
}
