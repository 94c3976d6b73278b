/**
 * The cluster's secret, by which nodes and managers prove themselves to each other: a file with one secret a line, two
 * during a rotation. The first is used, both are accepted. The file is read again while the process runs, so that a
 * rotation (docs/operations/security.md) restarts nothing; a file that is wrong later is reported once and left until it is right.
 */

import type { Clock } from "../clock.ts";
import { OperatingError } from "../errors.ts";
import { FollowedFile } from "../files/followed-file.ts";
import { readRequiredFile } from "../files/read-file.ts";
import type { Logger } from "../log.ts";
import { decodeText } from "../text/encoding.ts";
import { hmacSha256 } from "./mac.ts";

/** Secrets that may change: whoever proves or checks asks for them each time. */
export interface SecretSource {
  /** The one in use, and perhaps another that is accepted. Never empty. */
  readonly secrets: readonly string[];
}

const MAX_SECRETS = 2;

/** The secrets of a file. @throws OperatingError `InvalidOption` or `CannotRead`. */
export function readSecrets(file: string): readonly string[] {
  if (file === "") {
    throw new OperatingError("InvalidOption", "--secret-file is missing: the file with the cluster's secret");
  }
  const secrets = splitSecrets(decodeText(readRequiredFile(file, "the secret")));
  if (secrets.length >= 1 && secrets.length <= MAX_SECRETS) return secrets;
  const problem = `${file} has ${secrets.length} secrets; expected one, or two during a rotation`;
  throw new OperatingError("InvalidOption", problem);
}

/** The secrets of a file's text, a line each. */
export function splitSecrets(text: string): readonly string[] {
  return text
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
}

/** What may be shown of a secret, so that one sees who has it: 16 hex digits that lead to nobody's secret. */
export function secretIdOf(secret: string): string {
  return hmacSha256(secret, "pika-secret-id").slice(0, 16);
}

/** The secrets of something that is one, or has them. */
export function secretsOf(secret: string | SecretSource): readonly string[] {
  return typeof secret === "string" ? [secret] : secret.secrets;
}

export class SecretFile extends FollowedFile<readonly string[]> implements SecretSource {
  /** @throws OperatingError as `readSecrets`. */
  constructor(file: string, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    super(
      {
        read: () => readSecrets(file),
        onChange: (secrets) =>
          logger.info(
            { inUse: secretIdOf(secrets[0] ?? ""), count: secrets.length },
            "the cluster's secret has changed",
          ),
        onFault: (fault) => logger.warn({ fault }, "the cluster's secret cannot be read: the current one stays in use"),
      },
      clock,
    );
  }

  get secrets(): readonly string[] {
    return this.value;
  }
}
