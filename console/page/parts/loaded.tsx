/** Polls a view and renders it. Shows a placeholder while the view loads, and an error if loading fails. */

import type { ComponentChildren } from "preact";
import type { Frame } from "../../api/views.ts";
import { frame, isDisconnected, usePolled } from "../state/polling.ts";
import { DISCONNECTED } from "../state/server.ts";
import { Empty, Notice, Prose } from "./elements.tsx";

export function Loaded<T extends Frame>(props: { path: string; children: (view: T) => ComponentChildren }) {
  const { view, refusal } = usePolled<T>(props.path);
  if (refusal && (view === null || refusal.code === "NotFound")) {
    return (
      <div class="card">
        <Empty title={refusal.code === "NotFound" ? "Not found" : "This view cannot be loaded"}>
          <Prose text={refusal.error} /> <a href="#/">Go to the overview</a>
        </Empty>
      </div>
    );
  }
  if (view === null) return <Skeleton />;
  const isStale = refusal !== null || isDisconnected.value || Boolean(frame.value?.outage);
  return (
    <>
      {refusal && refusal.code !== DISCONNECTED && (
        <Notice level="error">
          <b>This view is out of date.</b> <Prose text={refusal.error} />
        </Notice>
      )}
      <div class={isStale ? "stack stale" : "stack"}>{props.children(view)}</div>
      {view.limitations.map((text) => (
        <Notice key={text} level="info">
          <Prose text={text} />
        </Notice>
      ))}
    </>
  );
}

export function Skeleton() {
  return (
    <div class="skeleton" role="status">
      <div class="card muted">Loading…</div>
      <div class="card" />
      <div class="card" />
    </div>
  );
}
