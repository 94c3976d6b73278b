/** Creates a client of the managers' API from credential files: the cluster secret, and certificates if the cluster uses TLS. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { readSecrets } from "../node/base/auth/cluster-secret.ts";
import type { Clock } from "../node/base/clock.ts";
import { codeOf, messageOf } from "../node/base/errors.ts";
import { readRequiredFile } from "../node/base/files/read-file.ts";
import { decodeText } from "../node/base/text/encoding.ts";
import type { TlsMaterial } from "../node/base/tls/credentials.ts";
import type { ManagerAccess } from "./cli/cluster-flags.ts";
import { ManagerClient, type ManagerClientOptions } from "./manager/api/client.ts";

/** Creates a client of the managers' API for CLI commands. */
export function connectManagers(access: ManagerAccess, clock: Clock, { refusesOldCluster = true } = {}): ManagerClient {
  const secrets = readCredential(access);
  const tls = readTls(access);
  const options = { managers: access.urls, ...secrets, ...(tls && { tls }) };
  return new ManagerClient({ ...options, caller: "cli", refusesOldCluster }, clock);
}

type Credential = Pick<ManagerClientOptions, "secret" | "rereadSecret" | "readOnlyCause">;

function readCredential({ secretFile, readOnlyTokenFile }: ManagerAccess): Credential {
  const follow = (file: string): Credential => {
    const read = () => readSecrets(file)[0] ?? "";
    return { secret: read(), rereadSecret: async () => read() };
  };
  try {
    return follow(secretFile);
  } catch (error) {
    if (codeOf(error) !== "CannotRead" || readOnlyTokenFile === undefined || !existsSync(readOnlyTokenFile))
      throw error;
    return { ...follow(readOnlyTokenFile), readOnlyCause: messageOf(error) };
  }
}

function readTls({ innerTlsDir, caFile }: ManagerAccess): TlsMaterial | undefined {
  const read = (file: string) => decodeText(readRequiredFile(file, "a certificate"), file);
  if (innerTlsDir === undefined) return caFile === undefined ? undefined : { ca: read(caFile) };
  const path = (name: string) => join(innerTlsDir, name);
  return { ca: read(caFile ?? path("ca.crt")), cert: read(path("tls.crt")), key: read(path("tls.key")) };
}
