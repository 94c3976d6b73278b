/**
 * Reads a pod's credentials: the service account token and the CA that the kubelet mounts.
 * Both can be rotated, so they are read again every minute, and immediately after the API server rejects the token.
 */

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { ApiEndpoint, Credentials } from "./credentials.ts";

export interface InClusterOptions {
  /** KUBERNETES_SERVICE_HOST and _PORT. */
  readonly host: string;
  readonly port: string;
  /** The directory that contains `token` and `ca.crt`. */
  readonly directory: string;
}

/**
 * How often the service account's token file is reread. The kubelet replaces a token when a fifth of its lifetime is left.
 * That is at least two minutes, so one minute is often enough.
 */
const READ_EVERY_MS = 60_000;

export class InClusterCredentials implements Credentials {
  readonly #options: InClusterOptions;
  readonly #clock: Clock;
  #endpoint: ApiEndpoint | undefined;
  #readAtMs = 0;

  constructor(options: InClusterOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /**
   * Returns the API server's address and the current credentials.
   * If rereading the files fails, the previous credentials stay in use.
   * @throws OperatingError `NoCredentials` if the files have never been readable.
   */
  async current(): Promise<ApiEndpoint> {
    const nowMs = this.#clock.monotonicMs();
    if (this.#endpoint && nowMs - this.#readAtMs < READ_EVERY_MS) return this.#endpoint;
    try {
      this.#endpoint = await this.#read();
      this.#readAtMs = nowMs;
    } catch (error) {
      if (!this.#endpoint) throw error;
    }
    return this.#endpoint;
  }

  refuse(): void {
    this.#readAtMs = Number.NEGATIVE_INFINITY;
  }

  async #read(): Promise<ApiEndpoint> {
    const { host, port, directory } = this.#options;
    try {
      const [token, ca] = await Promise.all(
        ["token", "ca.crt"].map((name) => readFile(join(directory, name), { encoding: "utf8" })),
      );
      return {
        url: `https://${host.includes(":") ? `[${host}]` : host}:${port}`,
        ca,
        certificate: undefined,
        key: undefined,
        serverName: undefined,
        isVerified: true,
        headers: { authorization: `Bearer ${(token ?? "").trim()}` },
      };
    } catch (error) {
      const text = `cannot read the service account in ${directory}: ${messageOf(error)}; is its token mounted?`;
      throw new OperatingError("NoCredentials", text, { cause: error });
    }
  }
}
