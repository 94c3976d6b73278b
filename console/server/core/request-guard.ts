/**
 * Decides from a request's headers whether it comes from the console's own page (docs/decisions/0042-watching-a-cluster.md#the-console). Pure.
 * The Host header may have any port, because an SSH tunnel changes the port.
 * Checking the host name is enough to stop DNS rebinding.
 */

export interface RequestHead {
  readonly method: string;
  readonly path: string;
  readonly header: (name: string) => string | undefined;
}

const LOOPBACK_HOST = /^(127\.0\.0\.1|localhost|\[::1\])(:\d{1,5})?$/;

/** Returns the reason to refuse the request, or undefined if it is allowed. */
export function findForeignSign({ method, path, header }: RequestHead): string | undefined {
  const host = header("host")?.toLowerCase() ?? "";
  if (!LOOPBACK_HOST.test(host))
    return "the console answers only as 127.0.0.1 or localhost: open the link that it printed";
  const origin = header("origin");
  const site = header("sec-fetch-site") ?? "none";
  // Allow navigation to `/` from another site, such as a web terminal that shows the link. The HTML holds no cluster data.
  const isFollowedLink = method === "GET" && path === "/" && header("sec-fetch-dest") === "document";
  const isOwnSite = site === "same-origin" || site === "none" || isFollowedLink;
  if (isOwnSite && (origin === undefined || origin === `http://${host}`)) return undefined;
  return "requests from another origin are refused: use the console's own page";
}
