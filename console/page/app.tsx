/** The page's root component. It checks for a session, and renders the view that the URL names and any open dialog. */

import { useEffect, useErrorBoundary, useRef } from "preact/hooks";
import type { EventsView, NodePageView, Overview, TableView } from "../api/views.ts";
import { ActionDialog, LateOutcomes } from "./actions/action-dialog.tsx";
import { asked } from "./actions/buttons.tsx";
import { ManifestDialog } from "./actions/manifest-dialog.tsx";
import { capitalize } from "./core/format.ts";
import type { Route } from "./core/route.ts";
import { EventsPage } from "./events/events.tsx";
import { NodePage } from "./node/node.tsx";
import { OverviewPage } from "./overview/overview.tsx";
import { TableList } from "./overview/table-list.tsx";
import { Empty } from "./parts/elements.tsx";
import { Icon } from "./parts/icon.tsx";
import { Loaded, Skeleton } from "./parts/loaded.tsx";
import { route } from "./state/location.ts";
import { frame } from "./state/polling.ts";
import { access } from "./state/server.ts";
import { ProposalDialog } from "./table/proposal-dialog.tsx";
import { TablePage } from "./table/table.tsx";
import { ConnectionBanner, TopBar } from "./top-bar.tsx";

const CLOSED = {
  usedLink: ["This link has expired", "A link to the console works only once, in the browser that opens it first."],
  noSession: ["Open the console from its link", "This browser has no session, or the console was started again since."],
  noServer: ["The console does not answer", "Its process has ended, or it is too busy to reply."],
} as const;

const PARENTS: Readonly<Partial<Record<Route["view"], { readonly label: string; readonly href: string }>>> = {
  table: { label: "Tables", href: "#/tables" },
  node: { label: "Nodes", href: "#/" },
};

function titleOf(shown: Route): string {
  if (shown.view === "table") return shown.table;
  if (shown.view === "node") return shown.node;
  return shown.view === "missing" ? "Not found" : capitalize(shown.view);
}

function AskedDialog({ subject }: { subject: NonNullable<typeof asked.value> }) {
  if ("action" in subject) return <ActionDialog action={subject.action} />;
  return "change" in subject ? (
    <ManifestDialog change={subject.change} />
  ) : (
    <ProposalDialog request={subject.request} />
  );
}

export function App() {
  const main = useRef<HTMLElement>(null);
  const now = route.value;
  const title = titleOf(now);
  const parent = PARENTS[now.view];
  const place = `${now.view} ${title}`;
  const cluster = frame.value?.cluster.name;
  const shownPlace = useRef(place);
  useEffect(() => {
    document.title = [title, cluster, "Pika"].filter(Boolean).join(" · ");
  }, [title, cluster]);
  // When the view changes, move the focus and scroll to the top, as a page load would. Keyboards and screen readers start there.
  useEffect(() => {
    if (shownPlace.current === place) return;
    shownPlace.current = place;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [place]);
  const [state, subject] = [access.value, asked.value];
  return (
    <>
      <button type="button" class="button skip" onClick={() => main.current?.focus()}>
        Skip to the content
      </button>
      <TopBar />
      <main ref={main} tabIndex={-1} class="stack">
        {state === "checking" && <Skeleton />}
        {state !== "checking" && state !== "granted" && <Closed texts={CLOSED[state]} />}
        {state === "granted" && (
          <>
            <ConnectionBanner />
            <LateOutcomes />
            <h1 class={parent ? "crumbs" : "unseen"}>
              {parent && <a href={parent.href}>{parent.label}</a>} {title}
            </h1>
            <View key={place} />
          </>
        )}
      </main>
      <footer class="page-foot muted">
        Pika console {frame.value?.cluster.consoleVersion} · <a href="/licenses.txt">Licenses</a>
      </footer>
      {state === "granted" && subject && <AskedDialog subject={subject} />}
    </>
  );
}

function View() {
  const [error] = useErrorBoundary((thrown) => reportError(thrown));
  const now = route.value;
  if (error || now.view === "missing") {
    return (
      <div class="card">
        <Empty title={error ? "This view has failed" : "There is no such page"}>
          {error && `Reload the page, and report this error if it comes back: ${error}. `}
          <a href="#/">Go to the overview</a>
        </Empty>
      </div>
    );
  }
  switch (now.view) {
    case "table":
      return (
        <Loaded<TableView> path={`/api/tables/${encodeURIComponent(now.table)}`}>
          {(view) => <TablePage view={view} />}
        </Loaded>
      );
    case "node":
      return (
        <Loaded<NodePageView> path={`/api/nodes/${encodeURIComponent(now.node)}`}>
          {(view) => <NodePage view={view} />}
        </Loaded>
      );
    case "tables":
      return <Loaded<Overview> path="/api/overview">{(view) => <TableList view={view} pageSize={50} />}</Loaded>;
    case "events":
      return <Loaded<EventsView> path="/api/events">{(view) => <EventsPage view={view} />}</Loaded>;
    case "overview":
      return <Loaded<Overview> path="/api/overview">{(view) => <OverviewPage view={view} />}</Loaded>;
  }
}

function Closed({ texts: [title, reason] }: { texts: readonly [string, string] }) {
  return (
    <div class="card closed">
      <span class="emblem level-unknown">
        <Icon name="lock" />
      </span>
      <h1>{title}</h1>
      <p class="muted">{reason}</p>
      <p>
        Press <kbd>Enter</kbd> in the console's terminal for a new link. If it has ended, run <code>pika console</code>{" "}
        or <code>kubectl pika console</code> again.
      </p>
    </div>
  );
}
