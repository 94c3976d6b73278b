/**
 * The page's addresses. All of a view's state is in the fragment, so a link reopens the same view:
 * `#/`, `#/tables?sort=bytes`, `#/tables/orders?slot=12&color=load`, `#/nodes/demo-nodes-0` and `#/events?kind=failover`.
 */

export type Params = Readonly<Record<string, string>>;

export type Route =
  | { readonly view: "overview" | "tables" | "events" | "missing"; readonly params: Params }
  | { readonly view: "table"; readonly table: string; readonly params: Params }
  | { readonly view: "node"; readonly node: string; readonly params: Params };

/** Parses a URL fragment, and never throws. Returns the view `missing` if the fragment names no view. */
export function parseRoute(fragment: string): Route {
  const [, path = "", query = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(fragment) ?? [];
  const params = Object.fromEntries(new URLSearchParams(query));
  if (path === "") return { view: "overview", params };
  if (path === "tables" || path === "events") return { view: path, params };
  const [, kind, name = ""] = /^(tables|nodes)\/([^/]+)$/.exec(path) ?? [];
  try {
    if (kind === "tables") return { view: "table", table: decodeURIComponent(name), params };
    if (kind === "nodes") return { view: "node", node: decodeURIComponent(name), params };
  } catch {
    // A name with invalid percent-encoding leads to the view `missing`.
  }
  return { view: "missing", params };
}

/** Formats a route as a URL fragment. Empty parameters are left out. */
export function printRoute(route: Route): string {
  const query = new URLSearchParams(Object.entries(route.params).filter(([, value]) => value !== "")).toString();
  return `#/${printPath(route)}${query === "" ? "" : `?${query}`}`;
}

function printPath(route: Route): string {
  if (route.view === "table") return `tables/${encodeURIComponent(route.table)}`;
  if (route.view === "node") return `nodes/${encodeURIComponent(route.node)}`;
  return route.view === "overview" ? "" : route.view;
}

export function nodeLink(node: string): string {
  return printRoute({ view: "node", node, params: {} });
}

export function tableLink(table: string, params: Params = {}): string {
  return printRoute({ view: "table", table, params });
}

export function eventsLink(params: Params): string {
  return printRoute({ view: "events", params });
}

/** Parses a URL parameter as a whole number below `limit`. Returns null for any other text. */
export function indexParam(text: string | undefined, limit: number): number | null {
  return text !== undefined && /^\d{1,9}$/.test(text) && Number(text) < limit ? Number(text) : null;
}
