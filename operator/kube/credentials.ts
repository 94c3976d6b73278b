/** The interface that supplies the API server's address and the credentials for it. */

export interface ApiEndpoint {
  /** `https://host:port`, with a path where a proxy adds one; no slash at the end. */
  readonly url: string;
  /** The CA certificates in PEM; undefined to use the system's CAs. */
  readonly ca: string | undefined;
  /** The client certificate in PEM. It is set if and only if `key` is. */
  readonly certificate: string | undefined;
  readonly key: string | undefined;
  /** Name expected in the server's certificate, where it isn't the URL's. */
  readonly serverName: string | undefined;
  /** Whether the server's certificate is verified. False only if a kubeconfig has `insecure-skip-tls-verify`. */
  readonly isVerified: boolean;
  /** The URL of the HTTP proxy to the API server; absent for a direct connection. */
  readonly proxy?: string;
  /** `Authorization` and, where a kubeconfig asks for it, `Impersonate-User`. */
  readonly headers: Readonly<Record<string, string>>;
}

export interface Credentials {
  /** The current endpoint and credentials. Cheap enough to call for each request. */
  current(): Promise<ApiEndpoint>;
  /** Reports that the server rejected the credentials (401), so that the next `current` returns reloaded ones. */
  refuse(): void;
}
