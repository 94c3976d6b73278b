/**
 * The TLS mode and certificate of the client port. TLS cannot be turned on without a usable certificate.
 * - Once TLS is on, the certificate files are polled. A renewed certificate applies to new connections.
 * - If the new files are invalid, the old certificate stays in use.
 * - The CAs for client certificates are polled separately, by the same rules.
 * - With client CAs configured, the TLS mode is always `required`.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { messageOf, OperatingError } from "../../base/errors.ts";
import { FollowedFile } from "../../base/files/followed-file.ts";
import type { Service } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/log.ts";
import { decodeText } from "../../base/text/encoding.ts";
import {
  createServerCredentials,
  readClientAuthorities,
  type TlsCredentials,
  type TlsSource,
} from "../../base/tls/credentials.ts";
import { findValidityFault } from "../../base/tls/validity.ts";
import type { NodeOptions } from "../../options/node-options.ts";
import type { Parameter } from "../admin/config.ts";
import { listOptionParameters } from "../admin/option-parameters.ts";

export type ClientTlsOptions = Pick<NodeOptions, "tlsMode" | "tlsDir"> & Partial<Pick<NodeOptions, "tlsClientCaFile">>;

export class ClientTls implements Service, TlsSource {
  mode: ClientTlsOptions["tlsMode"];
  /** The number of failed reloads of the certificate or the client CAs. */
  refusalCount = 0;
  /** Is called when the mode becomes `required`. */
  onRequired: (() => void) | undefined;
  /** Is called with the new CAs of client certificates, as PEM, when they change. */
  onClientCasChange: ((ca: string) => void) | undefined;
  readonly #directory: string;
  readonly #clientCaFile: string;
  readonly #deps: { readonly clock: Clock; readonly log: Logger };
  readonly #listeners = new Set<() => void>();
  #files: FollowedFile<string> | undefined;
  #clientCas: FollowedFile<string> | undefined;
  #current: TlsCredentials | undefined;

  constructor(
    { tlsMode, tlsDir, tlsClientCaFile = "" }: ClientTlsOptions,
    deps: { readonly clock: Clock; readonly log: Logger },
  ) {
    this.mode = tlsClientCaFile === "" ? tlsMode : "required";
    this.#clientCaFile = tlsClientCaFile;
    this.#directory = tlsDir;
    this.#deps = deps;
  }

  /**
   * The credentials in use. `material.ca` holds the CAs for client certificates, or "".
   * @throws OperatingError if TLS has never been turned on.
   */
  get current(): TlsCredentials {
    const current = this.#current;
    if (!current) throw new OperatingError("NotStarted", "the client port's TLS certificate is not loaded yet");
    return { ...current, material: { ...current.material, ca: this.#clientCas?.value ?? "" } };
  }

  /** The expiry time of the certificate in use, in ms since 1970. 0 if there is no certificate. */
  get untilMs(): number {
    return this.#current?.validity?.untilMs ?? 0;
  }

  onRenewed(run: () => void): () => void {
    this.#listeners.add(run);
    return () => this.#listeners.delete(run);
  }

  /**
   * If TLS is on, loads the certificate and any client CAs, and starts polling their files.
   * @throws OperatingError `MissingOption`, `CannotRead` or `BadCertificate`.
   */
  async start(): Promise<void> {
    if (this.#clientCaFile !== "") this.#clientCas = this.#readClientCas();
    if (this.mode !== "disabled") this.#follow();
    await this.#clientCas?.start();
  }

  async stop(): Promise<void> {
    await this.#files?.stop();
    await this.#clientCas?.stop();
  }

  /** Returns the CONFIG parameter `tls-mode`. */
  listParameters(): Parameter[] {
    const tlsMode = (mode: ClientTls["mode"]) => {
      this.mode = mode;
      if (mode === "required") this.onRequired?.();
    };
    return listOptionParameters<"tlsMode">({ tlsMode: this.mode }, { tlsMode }).map((parameter) => ({
      ...parameter,
      check: (value) => parameter.check?.(value) ?? this.#findBlocker(value),
    }));
  }

  #findBlocker(mode: string): string | undefined {
    if (this.#clientCaFile !== "" && mode !== "required") return "--tls-client-ca-file needs the mode required";
    if (mode === "disabled") return undefined;
    try {
      this.#follow();
      return undefined;
    } catch (error) {
      return messageOf(error);
    }
  }

  #follow(): void {
    if (this.#files !== undefined) return;
    if (this.#directory === "") {
      throw new OperatingError("MissingOption", "TLS for clients needs --tls-dir, with tls.crt and tls.key");
    }
    const { clock, log } = this.#deps;
    const onChange = () => {
      log.info({ until: new Date(this.untilMs).toISOString() }, "reloaded the client port's TLS certificate");
      for (const listener of [...this.#listeners]) listener();
    };
    const onFault = (error: string) => {
      this.refusalCount++;
      log.error({ error }, "cannot reload the client port's TLS certificate: keeping the old one");
    };
    this.#files = new FollowedFile({ read: () => this.#take(), onChange, onFault }, clock);
    void this.#files.start();
    // An expired or not yet valid certificate is only logged. The node still starts, because a renewal may arrive at any moment.
    const fault = this.#findUntimely(this.current);
    if (fault !== undefined) log.error({}, `${fault}: clients refuse it`);
  }

  #readClientCas(): FollowedFile<string> {
    const { clock, log } = this.#deps;
    const path = this.#clientCaFile;
    const remedy = "--tls-client-ca-file must name a file with the CAs of the clients";
    const onChange = (ca: string) => {
      log.info({}, "reloaded the CAs of client certificates");
      this.onClientCasChange?.(ca);
      for (const listener of [...this.#listeners]) listener();
    };
    const onFault = (error: string) => {
      this.refusalCount++;
      log.error({ error }, "cannot reload the CAs of client certificates: keeping the old ones");
    };
    let last: { readonly text: string; readonly authorities: string } | undefined;
    // A bundle may hold hundreds of CAs, so it is parsed only when it has changed.
    const read = () => {
      const text = readText(path, remedy);
      if (last?.text !== text) last = { text, authorities: readClientAuthorities(text, path) };
      return last.authorities;
    };
    return new FollowedFile({ read, onChange, onFault }, clock);
  }

  /**
   * Loads the certificate files if they have changed, and returns the certificate now in use.
   * Throws if the new files are unusable.
   */
  #take(): string {
    const names = { cert: join(this.#directory, "tls.crt"), key: join(this.#directory, "tls.key") };
    const [cert, key] = [readText(names.cert), readText(names.key)];
    const before = this.#current;
    if (before?.material.cert === cert && before.material.key === key) return cert;
    const next = createServerCredentials({ cert, key }, { ...names, ca: "" });
    const fault = this.#findUntimely(next);
    if (fault !== undefined && before !== undefined && this.#findUntimely(before) === undefined) {
      throw new OperatingError("BadCertificate", fault);
    }
    this.#current = next;
    return cert;
  }

  #findUntimely({ validity }: TlsCredentials): string | undefined {
    const fault = validity && findValidityFault(validity, this.#deps.clock.wallMs());
    return fault && `${join(this.#directory, "tls.crt")} ${fault}`;
  }
}

function readText(path: string, remedy = "--tls-dir must hold tls.crt and tls.key"): string {
  try {
    return decodeText(readFileSync(path), "the file");
  } catch (cause) {
    const text = `cannot read ${path}: ${messageOf(cause)}; ${remedy}`;
    throw new OperatingError("CannotRead", text, { cause });
  }
}
