import type { ApiRequest } from "../../../operator/kube/transport.ts";

/** A question whether it would be done, of which nothing is left. */
export function isDryRun({ path, body }: ApiRequest): boolean {
  return path.includes("dryRun=All") || (body?.includes('"dryRun":["All"]') ?? false);
}
