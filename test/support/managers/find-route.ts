/** Routes a call as the manager's server does, for tests that run a route without HTTP. */

import { TrieRouter } from "hono/router/trie-router";
import { present } from "../../../node/base/assert.ts";
import type { Call, Route } from "../../../operator/manager/api/routes/route.ts";
import { patternOf, ROUTES } from "../../../operator/manager/api/routes.ts";

const router = new TrieRouter<Route>();
for (const route of ROUTES) router.add(route.method, patternOf(route.path), route);

/** Returns the route of a method and a path without a query. Throws if there is none. */
export function findRoute(method: string, path: string): { readonly route: Route; readonly params: Call["params"] } {
  const [route, found] = present(router.match(method, path)[0][0], `a route for ${method} ${path}`);
  const params = Object.entries(found).map(([name, value]) => [name, decodeURIComponent(value)]);
  return { route, params: Object.fromEntries(params) };
}
