import type { ApiRequest } from "../../../operator/kube/transport.ts";

/** Whether the request is a server-side dry run, which changes nothing. */
export function isDryRun({ path, body }: ApiRequest): boolean {
  return path.includes("dryRun=All") || (body?.includes('"dryRun":["All"]') ?? false);
}
