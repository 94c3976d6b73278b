/** The interface that supplies the API server's address and the credentials for it. */

export interface ApiEndpoint {
  /** The API server's URL, `https://host:port`, without a trailing slash. Behind a proxy, it may have a path. */
  readonly url: string;
  /** The CA certificates in PEM; undefined to use the system's CAs. */
  readonly ca: string | undefined;
  /** The client certificate in PEM. It is set if and only if `key` is. */
  readonly certificate: string | undefined;
  readonly key: string | undefined;
  /** The name to expect in the server's certificate, if it differs from the URL's host. */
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
