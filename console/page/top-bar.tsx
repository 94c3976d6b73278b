/** The bar above every view, and the banner that says when the figures below it are old. */

import { capitalize, formatClock } from "./core/format.ts";
import { Notice, Prose, Segments } from "./parts/elements.tsx";
import { Icon } from "./parts/icon.tsx";
import { route } from "./state/location.ts";
import { frame, isDisconnected } from "./state/polling.ts";
import { access } from "./state/server.ts";
import { THEMES, theme } from "./state/theme.ts";

const TABS = [
  { label: "Overview", href: "#/", views: ["overview", "node"] },
  { label: "Tables", href: "#/tables", views: ["tables", "table"] },
  { label: "Events", href: "#/events", views: ["events"] },
];

function connectionOf(): readonly [level: string, text: string] {
  if (isDisconnected.value) return ["error", "Disconnected"];
  if (frame.value === null) return ["unknown", "Connecting"];
  return frame.value.outage ? ["warning", "No managers"] : ["ok", "Live"];
}

export function TopBar() {
  const isOpen = access.value === "granted";
  const cluster = isOpen ? frame.value?.cluster : undefined;
  const [level, connection] = connectionOf();
  return (
    <header class="top-bar">
      <div>
        <a class="brand" href="#/">
          <img src="/icon.svg" alt="" width={24} height={24} />
          Pika
        </a>
        {isOpen && (
          <nav aria-label="Views">
            {TABS.map(({ label, href, views }) => (
              <a key={href} href={href} aria-current={views.includes(route.value.view) ? "page" : undefined}>
                {label}
              </a>
            ))}
          </nav>
        )}
        <p class="cluster">
          <b>{cluster?.name}</b> <span class="muted">{cluster?.place}</span>
        </p>
        {cluster?.isReadOnly && <span class="chip">read-only</span>}
        {isOpen && <span class={`connection level-${level}`}>{connection}</span>}
        <Segments
          label="Theme"
          value={theme.value}
          options={THEMES.map((value) => ({
            value,
            label: <Icon name={value} />,
            title: `${capitalize(value)} theme`,
          }))}
          onChange={(value) => {
            theme.value = value;
          }}
        />
      </div>
    </header>
  );
}

export function ConnectionBanner() {
  const last = frame.value;
  const since = (timeMs: number | null) =>
    timeMs === null ? "" : ` The figures below are from ${formatClock(timeMs)}.`;
  if (isDisconnected.value) {
    return (
      <Notice level="error">
        <b>The console is disconnected.</b>
        {since(last?.outage ? last.outage.lastAnswerMs : (last?.nowMs ?? null))} This page keeps trying. If{" "}
        <code>{last?.cluster.program ?? "pika"} console</code> has ended, run it again and open the new link.
      </Notice>
    );
  }
  if (!last?.outage) return null;
  return (
    <Notice level="warning">
      <b>The managers do not answer.</b>
      {since(last.outage.lastAnswerMs)} <Prose text={last.outage.remedy} />
      <p class="muted">
        <Prose text={last.outage.reason} />
      </p>
    </Notice>
  );
}
