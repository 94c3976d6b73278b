/**
 * Decides from its headers whether a request comes from the console's own page (docs/decisions/0042-console.md). Pure.
 * Any port is accepted in Host, because an SSH tunnel changes it. DNS rebinding needs a foreign name, not a foreign port.
 */

export interface RequestHead {
  readonly method: string;
  readonly path: string;
  readonly header: (name: string) => string | undefined;
}

const LOOPBACK_HOST = /^(127\.0\.0\.1|localhost|\[::1\])(:\d{1,5})?$/;

/** Why the request is refused; undefined if it may pass. */
export function findForeignSign({ method, path, header }: RequestHead): string | undefined {
  const host = header("host")?.toLowerCase() ?? "";
  if (!LOOPBACK_HOST.test(host))
    return "the console answers only as 127.0.0.1 or localhost: open the link that it printed";
  const origin = header("origin");
  const site = header("sec-fetch-site") ?? "none";
  // The link may be clicked on another site, such as a terminal in the browser. The page itself holds no data.
  const isFollowedLink = method === "GET" && path === "/" && header("sec-fetch-dest") === "document";
  const isOwnSite = site === "same-origin" || site === "none" || isFollowedLink;
  if (isOwnSite && (origin === undefined || origin === `http://${host}`)) return undefined;
  return "requests from another origin are refused: use the console's own page";
}
