/** Where a release will be published. The charts, install.yaml, index.yaml and the krew manifest contain these addresses. */

import { PackagingError } from "./checkout.ts";

export interface Destination {
  /** The image's name without a tag, such as `ghcr.io/owner/name`. The charts go to `charts/` below it. */
  readonly repository: string;
  /** The directory that will serve the release's files, without a final slash. */
  readonly url: string;
}

const HOST = /^(localhost(:\d+)?|[a-z0-9-]+((\.[a-z0-9-]+)+(:\d+)?|:\d+))$/;
const PATH_PART = /^[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*$/;

/** @param url "" for the GitHub release of the repository that `ghcr.io/owner/name` belongs to. */
export function parseDestination(repository: string, url: string, version: string): Destination {
  const [host = "", ...path] = repository.split("/");
  if (!HOST.test(host) || path.length === 0 || !path.every((part) => PATH_PART.test(part))) {
    const rule = "REPOSITORY must be a registry and a name, in lower case and without a tag";
    throw new PackagingError(`${rule}, such as REPOSITORY=ghcr.io/owner/name. It is "${repository}"`);
  }
  const isOnGitHub = url === "" && host === "ghcr.io" && path.length === 2;
  const files = isOnGitHub ? `https://github.com/${path.join("/")}/releases/download/v${version}` : url;
  return { repository, url: parseDownloadUrl(files) };
}

export function parseDownloadUrl(url: string): string {
  if (!/^https?:\/\/\S+$/.test(url) || !URL.canParse(url))
    throw new PackagingError("say where you will publish the files, such as URL=https://downloads.example.com/pika");
  return url.replace(/\/+$/, "");
}
