/**
 * Loads the internal TLS certificates from a directory with `ca.crt`, `tls.crt` and `tls.key` (PEM), such as a mounted Secret.
 * The files are polled, and new connections use renewed certificates.
 * Invariant: the current credentials were complete and consistent when they were read.
 * Half-updated or malformed files are refused. So is an expired certificate, if the current one is still valid.
 * A refusal is logged once, the current credentials stay in use, and polling continues.
 */

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, every, type RepeatingTimer } from "../clock.ts";
import { messageOf, OperatingError } from "../errors.ts";
import { REREAD_MS } from "../files/followed-file.ts";
import type { Service } from "../lifecycle.ts";
import type { Logger } from "../log.ts";
import type { Metrics } from "../metrics.ts";
import { decodeText } from "../text/encoding.ts";
import { formatTime } from "../text/format-time.ts";
import { createTlsCredentials, type TlsCredentials, type TlsMaterial, type TlsSource } from "./credentials.ts";
import { findValidityFault } from "./validity.ts";

export interface InnerTlsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
}

export class InnerTls implements Service, TlsSource {
  readonly #names: Required<TlsMaterial>;
  readonly #deps: InnerTlsDeps;
  readonly #listeners = new Set<() => void>();
  #timer: RepeatingTimer | undefined;
  #isStopped = false;
  #current: TlsCredentials | undefined;
  /** The file contents behind `#current`, as JSON, for detecting changes. */
  #taken = "";
  /** The reason why the files on disk were last refused, or empty if they were accepted. */
  #fault = "";
  #renewalCount = 0;
  #refusalCount = 0;

  constructor(directory: string, deps: InnerTlsDeps) {
    const path = (name: string) => join(directory, name);
    this.#names = { ca: path("ca.crt"), cert: path("tls.crt"), key: path("tls.key") };
    this.#deps = deps;
  }

  /**
   * The credentials from the latest valid certificate files.
   * @throws OperatingError `NotStarted` if `start` has not read the files yet.
   */
  get current(): TlsCredentials {
    if (this.#current !== undefined) return this.#current;
    throw new OperatingError("NotStarted", `${this.#names.cert} was not read yet`);
  }

  onRenewed(run: () => void): () => void {
    this.#listeners.add(run);
    return () => this.#listeners.delete(run);
  }

  /** Reads the files and begins to follow them. @throws OperatingError `CannotRead` or `BadCertificate`. */
  async start(): Promise<void> {
    const material = await this.#read();
    this.#current = createTlsCredentials(material, this.#names);
    this.#taken = JSON.stringify(material);
    const fault = this.#validityFault(this.#current);
    // A certificate outside its validity period is not fatal. It may be renewed at any moment, and a node can serve clients
    // without its peers.
    if (fault !== undefined) this.#deps.logger.error({}, `${fault}: other processes refuse it`);
    if (!this.#isStopped) this.#timer = every(this.#deps.clock, REREAD_MS, () => this.#reread());
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#timer?.stop();
  }

  observe(metrics: Metrics): void {
    metrics.observe(
      {
        name: "pika_inner_tls_certificate_expiry_seconds",
        help: "with --inner-tls-dir: time until this process's certificate expires; negative once it has expired",
      },
      () => ((this.#current?.validity?.untilMs ?? 0) - this.#deps.clock.wallMs()) / 1000,
    );
    metrics.observe(
      { name: "pika_inner_tls_renewals_total", help: "renewed certificates loaded from --inner-tls-dir" },
      () => this.#renewalCount,
    );
    metrics.observe(
      {
        name: "pika_inner_tls_refusals_total",
        help: "updates of --inner-tls-dir rejected as incomplete, malformed or expired; the previous certificates stay in use",
      },
      () => this.#refusalCount,
    );
  }

  async #reread(): Promise<void> {
    try {
      await this.#poll();
      this.#fault = "";
    } catch (error) {
      this.#refuse(messageOf(error));
    }
  }

  async #poll(): Promise<void> {
    const material = await this.#read();
    if (JSON.stringify(material) === this.#taken) return;
    const next = createTlsCredentials(material, this.#names);
    const fault = this.#validityFault(next);
    if (fault !== undefined && this.#validityFault(this.current) === undefined) {
      throw new OperatingError("BadCertificate", `${fault}: it must be issued again`);
    }
    this.#current = next;
    this.#taken = JSON.stringify(material);
    this.#renewalCount++;
    this.#deps.logger.info({ until: untilText(next) }, "the internal TLS certificates were renewed");
    for (const listener of [...this.#listeners]) listener();
  }

  /** Logs and counts that the new certificate files were rejected. The same error on later polls is not reported again. */
  #refuse(error: string): void {
    if (error === this.#fault) return;
    this.#fault = error;
    this.#refusalCount++;
    this.#deps.logger.error(
      { error, until: untilText(this.current) },
      "the internal TLS certificates cannot be renewed: the old ones stay in use",
    );
  }

  #validityFault({ validity }: TlsCredentials): string | undefined {
    const fault = validity && findValidityFault(validity, this.#deps.clock.wallMs());
    return fault && `${this.#names.cert} ${fault}`;
  }

  async #read(): Promise<Required<TlsMaterial>> {
    const { ca, cert, key } = this.#names;
    const [caText, certText, keyText] = await Promise.all([readText(ca), readText(cert), readText(key)]);
    return { ca: caText, cert: certText, key: keyText };
  }
}

async function readText(path: string): Promise<string> {
  try {
    return decodeText(await readFile(path), "the file");
  } catch (cause) {
    const text = `cannot read ${path}: ${messageOf(cause)}; --inner-tls-dir must hold ca.crt, tls.crt and tls.key`;
    throw new OperatingError("CannotRead", text, { cause });
  }
}

function untilText({ validity }: TlsCredentials): string | undefined {
  return validity && formatTime(validity.untilMs);
}
