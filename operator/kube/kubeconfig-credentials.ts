/**
 * Credentials from a kubeconfig. `@kubernetes/client-node` handles its certificates, tokens, token files, exec plugins and OIDC.
 * Only this file loads that library, because it takes 80 MB and an operator in a pod does not need it.
 */

import { readFileSync } from "node:fs";
import type { RequestOptions } from "node:https";
import { dirname } from "node:path";
import { type Cluster, KubeConfig } from "@kubernetes/client-node";
import { OperatingError } from "../../node/base/errors.ts";
import { chooseProxy, type ProxyEnvironment } from "../../node/base/network/proxy-choice.ts";
import { decodeText } from "../../node/base/text/encoding.ts";
import type { ApiEndpoint, Credentials } from "./credentials.ts";

export interface KubeconfigOptions {
  readonly file: string;
  /** The context to use; empty for the file's current context. */
  readonly context: string;
  /** The environment's proxy variables. If absent, only the kubeconfig's `proxy-url` applies. */
  readonly proxies?: ProxyEnvironment;
}

export class KubeconfigCredentials implements Credentials {
  readonly #options: KubeconfigOptions;
  #config: KubeConfig;

  /** @throws OperatingError `NoCredentials` if the kubeconfig lacks the requested context. */
  constructor(options: KubeconfigOptions) {
    this.#options = options;
    this.#config = load(options);
  }

  async current(): Promise<ApiEndpoint> {
    const cluster = this.#config.getCurrentCluster();
    if (!cluster) throw new OperatingError("NoCredentials", `${this.#options.file} names no cluster`);
    const options: RequestOptions = {};
    // Our transport connects to the proxy itself, so the proxy agent that the library creates is ignored.
    const proxy = this.#proxyTo(cluster);
    await this.#config.applyToHTTPSOptions(options);
    const headers: Record<string, string> = {};
    for (const [name, value] of Object.entries(options.headers ?? {})) headers[name.toLowerCase()] = String(value);
    if (options.auth) headers.authorization = `Basic ${Buffer.from(options.auth).toString("base64")}`;
    return {
      url: cluster.server.replace(/\/+$/, ""),
      ca: textOf(options.ca),
      certificate: textOf(options.cert),
      key: textOf(options.key),
      serverName: cluster.tlsServerName,
      isVerified: cluster.skipTLSVerify !== true,
      ...(proxy === undefined ? {} : { proxy }),
      headers,
    };
  }

  /** Returns the URL of the proxy for the API server, or undefined for a direct connection. @throws OperatingError `InvalidOption` */
  #proxyTo({ server, proxyUrl }: Pick<Cluster, "server" | "proxyUrl">): string | undefined {
    return chooseProxy(server, { proxyUrl, environment: this.#options.proxies ?? {} });
  }

  /** Reloads the kubeconfig, which may have been rewritten with rotated credentials. */
  refuse(): void {
    this.#config = load(this.#options);
  }
}

function load(options: KubeconfigOptions): KubeConfig {
  const config = new KubeConfig();
  config.loadFromString(decodeText(readFileSync(options.file), options.file));
  config.makePathsAbsolute(dirname(options.file));
  if (options.context !== "") config.setCurrentContext(options.context);
  if (!config.getCurrentCluster()) {
    const known = config.getContexts().map(({ name }) => name);
    const text = `${options.file} has no context "${config.getCurrentContext()}" with a cluster; its contexts are ${known.join(", ")}`;
    throw new OperatingError("NoCredentials", text);
  }
  return config;
}

function textOf(value: unknown): string | undefined {
  if (typeof value === "string") return value;
  return Buffer.isBuffer(value) ? value.toString("utf8") : undefined;
}
