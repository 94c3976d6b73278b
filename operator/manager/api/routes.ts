/**
 * The API's route table: method, path, schemas and handler. The server, the OpenAPI document and the tests all read this table.
 * The first match wins, so literal paths come first. Any other path gets 404.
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

/** Converts a route's path from the syntax of OpenAPI to that of hono: `{name}` becomes `:name`. */
export function patternOf(path: string): string {
  return path.replaceAll(/\{(\w+)\}/g, ":$1");
}
