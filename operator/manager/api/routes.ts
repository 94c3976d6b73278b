/**
 * The API's route table: method, path, schemas and handler. The server, the OpenAPI document and the tests all read this table.
 * Any other path gets 404.
 */

import { BACKUP_ROUTES } from "./routes/backup-routes.ts";
import { INSIGHT_ROUTES } from "./routes/insight-routes.ts";
import { MEMBER_ROUTES } from "./routes/member-routes.ts";
import type { Route } from "./routes/route.ts";
import { STATE_ROUTES } from "./routes/state-routes.ts";
import { STEP_ROUTES } from "./routes/step-routes.ts";
import { VERIFY_ROUTES } from "./routes/verify-routes.ts";

export const ROUTES: readonly Route[] = [
  ...MEMBER_ROUTES,
  ...STATE_ROUTES,
  ...STEP_ROUTES,
  ...VERIFY_ROUTES,
  ...BACKUP_ROUTES,
  ...INSIGHT_ROUTES,
];

export type RouteMatch =
  | { readonly kind: "found"; readonly route: Route; readonly params: Readonly<Record<string, string>> }
  | { readonly kind: "wrongMethod"; readonly allowed: readonly string[] }
  | { readonly kind: "none" };

/** Finds the route of a method and a path (without query). */
export function matchRoute(method: string, path: string): RouteMatch {
  const segments = path.split("/");
  const allowed: string[] = [];
  // The first match wins, and literal paths come first: /v1/nodes/register does not mean a node named "register".
  for (const candidate of ROUTES) {
    const params = matchPath(candidate.path.split("/"), segments);
    if (params === undefined) continue;
    if (candidate.method === method) return { kind: "found", route: candidate, params };
    allowed.push(candidate.method);
  }
  return allowed.length > 0 ? { kind: "wrongMethod", allowed } : { kind: "none" };
}

function matchPath(pattern: readonly string[], segments: readonly string[]): Record<string, string> | undefined {
  if (pattern.length !== segments.length) return undefined;
  const params: Record<string, string> = {};
  for (const [i, part] of pattern.entries()) {
    const segment = segments[i] as string;
    if (part.startsWith("{")) {
      const value = decodeSegment(segment);
      if (value === undefined || value === "") return undefined;
      params[part.slice(1, -1)] = value;
    } else if (part !== segment) {
      return undefined;
    }
  }
  return params;
}

function decodeSegment(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment);
  } catch {
    return undefined;
  }
}
