/**
 * The cluster secret, with which nodes and managers authenticate each other. Its file has one secret per line, and two lines
 * during a rotation. A process sends proofs with the first secret, and accepts both.
 * The file is polled, so a rotation (docs/operations/security.md) needs no restart.
 * If the file becomes invalid, that is logged once and the current secrets stay in use.
 */

import type { Clock } from "../clock.ts";
import { OperatingError } from "../errors.ts";
import { FollowedFile } from "../files/followed-file.ts";
import { readRequiredFile } from "../files/read-file.ts";
import type { Logger } from "../log.ts";
import { decodeText } from "../text/encoding.ts";
import { hmacSha256 } from "./mac.ts";

/** Provides secrets that can change at run time. Read `secrets` again for each proof or check. */
export interface SecretSource {
  /** The secret in use, optionally followed by a second one that is also accepted. Never empty. */
  readonly secrets: readonly string[];
}

const MAX_SECRETS = 2;

/** The secrets of a file. @throws OperatingError `InvalidOption`, `CannotRead` or `BadEncoding`. */
export function readSecrets(file: string): readonly string[] {
  if (file === "") {
    throw new OperatingError("InvalidOption", "--secret-file is missing: the file with the cluster's secret");
  }
  const secrets = splitSecrets(decodeText(readRequiredFile(file, "the secret"), file));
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

/**
 * Returns a fingerprint of 16 hex digits that is safe to display.
 * It shows which secret a process uses without revealing the secret.
 */
export function secretIdOf(secret: string): string {
  return hmacSha256(secret, "pika-secret-id").slice(0, 16);
}

/** Returns the current secrets of a source, or a fixed secret as a list of one. */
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
